import { join } from 'node:path';
import type { FileHandle } from '../../../base/platform/files/fs.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import type { BackupStore } from '../../stores/store.js';
import { planWith } from '../rebuilding/recovery-plan.js';
import { type UnpackSettings, unpackPlan } from '../restore/recovered-snapshot.js';
import type { Chain } from '../segments/chain.js';

export interface BackupAccess extends UnpackSettings {
  readonly store: BackupStore;
  /** Creates an empty, private directory, which the caller removes. */
  readonly temporaryDirectory: () => Promise<string>;
}

/** An unpacked full backup, opened as a database and as a plain file. */
interface UnpackedBackup {
  readonly database: BboltFile;
  readonly file: FileHandle;
}

/**
 * The full backup of a chain, which is fetched when it is first needed. All `ChainRows` of that backup
 * share it, so neither a wider range of keys nor a damaged file of changes fetches it again.
 */
export class BackupFile {
  readonly #chain: Chain;
  readonly #access: BackupAccess;
  /** The signal of each user, which tells that it is closing. */
  readonly #users = new Set<AbortSignal>();
  readonly #closing = new AbortController();
  #opening: Promise<UnpackedBackup> | undefined;

  constructor(chain: Chain, access: BackupAccess) {
    this.#chain = chain;
    this.#access = access;
  }

  /** Whether it has been fetched, or is being fetched. */
  get isFetched(): boolean {
    return this.#opening !== undefined;
  }

  /** Adds a user. A fetch is aborted once the signals of all users are. */
  join(user: AbortSignal): void {
    this.#users.add(user);
    user.addEventListener('abort', () => {
      if ([...this.#users].every(({ aborted }) => aborted)) this.#closing.abort();
    });
  }

  /** The next call repeats a fetch that has failed. */
  open(): Promise<UnpackedBackup> {
    this.#opening ??= this.#unpack().catch((error: unknown) => {
      this.#opening = undefined;
      throw error;
    });
    return this.#opening;
  }

  /** Closes the file after its last user. */
  async leave(user: AbortSignal): Promise<void> {
    this.#users.delete(user);
    if (this.#users.size > 0) return;
    const opening = this.#opening;
    this.#opening = undefined;
    // If unpacking has failed, the reads that needed the backup have reported that.
    const unpacked = await opening?.catch(() => undefined);
    await Promise.all([unpacked?.database.close(), unpacked?.file.close()]);
  }

  async #unpack(): Promise<UnpackedBackup> {
    const directory = await this.#access.temporaryDirectory();
    const plan = planWith(this.#chain, this.#chain.manifest.revision);
    try {
      const options = { ...this.#access, directory, signal: this.#closing.signal };
      return await openUnpacked(await unpackPlan(this.#access.store, plan, options));
    } finally {
      // The unpacked file is unlinked at once, so that a killed process leaves nothing decrypted
      // behind. It stays readable while it is open.
      for (const name of await nodeFs.readDirectory(directory))
        await nodeFs.remove(join(directory, name));
    }
  }
}

async function openUnpacked(path: string): Promise<UnpackedBackup> {
  const file = await nodeFs.open(path, { read: true });
  try {
    return { database: await BboltFile.open(nodeFs, path), file };
  } catch (error) {
    await file.close();
    throw error;
  }
}
