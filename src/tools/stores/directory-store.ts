import { dirname, join } from 'node:path';
import { mapInParallel, sha256Of } from '../../base/chunks.js';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { newPartPath } from '../../base/platform/files/temporary-names.js';
import { removeIfPresent, WholeFile } from '../../base/platform/files/whole-file.js';
import type { Clock } from '../../base/platform/time/clock.js';
import {
  ABANDONED_MILLIS,
  type ClaimFiles,
  Claims,
  publishedFiles,
  type StoreEntry,
} from './claims.js';
import { backupOf, snapshotFiles } from './file-names.js';
import {
  type BackupStore,
  type Claim,
  type FileRefusal,
  PARALLEL_REQUESTS,
  type StoredFile,
  StoreError,
  type UnpublishedFile,
} from './store.js';

/** Matches the unfinished files of release 0.2.0 and earlier, whose names have no process id. */
const UNPUBLISHED = /^\..+\.[0-9a-f]{16}\.part(?:\.part)?$/;
/** Matches the files of a backup. Whatever is wrong with other files does not concern the store. */
const OF_BACKUP = /^\.?\d{4}-\d\d-\d\dT[\d.-]+Z\./;
/** The most times that one listing reads the directory; see {@link DirectoryStore.entries}. */
const MAX_LISTINGS = 4;
/** The first read of a file is small, because most files of a store are small. */
const FIRST_READ_BYTES = 32 * 1024;
const READ_BYTES = 1024 * 1024;

export interface DirectoryStoreOptions {
  readonly fs: Fs;
  readonly clock: Pick<Clock, 'wallMillis'>;
  readonly path: string;
}

/**
 * Stores backups in a directory. Several processes can use it at the same time, even over a network
 * file system, because each writes under its own temporary name.
 */
export class DirectoryStore implements BackupStore, ClaimFiles {
  readonly directory: string;
  readonly #options: DirectoryStoreOptions;
  readonly #claims = new Claims(this);

  constructor(options: DirectoryStoreOptions) {
    this.#options = options;
    this.directory = options.path;
  }

  /**
   * Creates the directory if it is missing. Does not create its parent, because a missing parent
   * may mean that a disk is not mounted. Removes files that killed processes left in the directory.
   */
  async prepare(): Promise<void> {
    const { fs, path } = this.#options;
    await withStoreError('mkdir', path, async () => {
      if ((await fs.stat(path)) !== undefined) return;
      await fs.makeDirectory(path, { mode: 0o700 });
      await fs.syncDirectory(dirname(path));
    });
    await fs.removeLeftovers?.(path);
    const entries = await this.entries();
    for (const { name, ageMillis = 0 } of entries) {
      if (UNPUBLISHED.test(name) && ageMillis > ABANDONED_MILLIS) {
        // Ignore a failure: the file may belong to another user.
        await this.remove(name).catch(() => {});
      }
    }
    await this.#claims.removeAbandoned(entries);
  }

  claim(backup: string): Promise<Claim | undefined> {
    return this.#claims.claim(backup);
  }

  removeBackup(backup: string): Promise<void> {
    return this.#claims.removeBackup(backup);
  }

  locate(name: string): string {
    return join(this.#options.path, name);
  }

  async list(): Promise<readonly StoredFile[]> {
    return publishedFiles(await this.entries());
  }

  entries(): Promise<readonly StoreEntry[]> {
    const { fs, path } = this.#options;
    return withStoreError('open', path, async () => {
      const files: StoreEntry[] = [];
      const seen = new Set<string>();
      // A file that vanishes during the listing may be a segment that was just merged into a new
      // file, which the listing lacks. So the directory is then read again.
      for (let left = MAX_LISTINGS, hasVanished = true; hasVanished && left > 0; left--) {
        hasVanished = false;
        const names = (await fs.readDirectory(path)).filter((name) => !seen.has(name));
        await mapInParallel(names, PARALLEL_REQUESTS, async (name) => {
          seen.add(name);
          try {
            const stat = await fs.stat(this.locate(name));
            hasVanished ||= stat === undefined;
            if (stat === undefined || stat.isDirectory) return;
            const ageMillis = name.startsWith('.') ? await this.#ageOf(name) : undefined;
            files.push({ name, bytes: stat.size, ageMillis });
          } catch (error) {
            if (isSystemError(error) && !OF_BACKUP.test(name)) return;
            if (!isErrno(error, 'ESTALE')) throw error;
            // Another client of an NFS share has replaced or removed the file. If it stays stale,
            // it is listed all the same, so that whoever needs it fails and takes no older state.
            seen.delete(name);
            hasVanished = true;
            if (left === 1) files.push({ name, bytes: 0, ageMillis: undefined });
          }
        });
      }
      return files;
    });
  }

  async #ageOf(name: string): Promise<number | undefined> {
    const { fs, clock } = this.#options;
    const changed = await fs.changedMillis?.(this.locate(name));
    return changed === undefined ? undefined : clock.wallMillis() - changed;
  }

  createExclusively(name: string): Promise<boolean> {
    const { fs, path } = this.#options;
    return withStoreError('open', this.locate(name), async () => {
      try {
        const file = await fs.open(this.locate(name), { write: true, exclusive: true });
        await file.close();
      } catch (error) {
        if (isErrno(error, 'EEXIST')) return false;
        throw error;
      }
      await fs.syncDirectory(path).catch(async (error: unknown) => {
        await fs.remove(this.locate(name));
        throw error;
      });
      return true;
    });
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    const path = this.locate(name);
    const file = await withStoreError('open', path, () =>
      this.#options.fs.open(path, { read: true }),
    );
    try {
      for (let at = 0, length = FIRST_READ_BYTES; ; at += length, length = READ_BYTES) {
        const chunk = await withStoreError('read', path, () => file.read(at, length));
        if (chunk.length > 0) yield chunk;
        if (chunk.length < length) return;
      }
    } finally {
      await file.close();
    }
  }

  async create(name: string): Promise<UnpublishedFile> {
    const path = this.locate(name);
    // A follower writes a small file every few seconds. A name of our own spares these the search for
    // leftovers, which `prepare` makes, and the lock that a snapshot gets.
    const isSnapshot = snapshotFiles(backupOf(name) ?? '').includes(name);
    const naming = isSnapshot ? {} : { partPath: newPartPath(path) };
    const file = await withStoreError('open', path, () =>
      WholeFile.create(this.#options.fs, path, { ...naming, leavesRoom: true }),
    );
    return {
      write: (chunk) => withStoreError('write', path, () => file.write([chunk])),
      publish: () => withStoreError('write', path, () => file.publish()),
      discard: () => file.discard(),
    };
  }

  /**
   * Makes a hard link, after checking the file against its SHA-256. Both names refer to the same
   * bytes on disk, so without the check, damage would pass from one backup to all later ones.
   */
  async duplicate(
    { name, sha256 }: { readonly name: string; readonly sha256: string },
    to: string,
  ): Promise<boolean> {
    const { fs, path } = this.#options;
    try {
      if ((await sha256Of(this.read(name))) !== sha256) return false;
      await fs.link(this.locate(name), this.locate(to));
      await fs.syncDirectory(path);
      return true;
    } catch (error) {
      if (error instanceof StoreError || isSystemError(error)) return false;
      throw error;
    }
  }

  async remove(name: string): Promise<void> {
    const path = this.locate(name);
    await withStoreError('remove', path, () => removeIfPresent(this.#options.fs, path));
  }
}

/** Runs `work` and turns a system error into a StoreError that names the file. */
async function withStoreError<T>(
  operation: string,
  path: string,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (!isSystemError(error)) throw error;
    throw new StoreError(fileErrorText(operation, path, error), error, refusalOf(error));
  }
}

function refusalOf(error: unknown): FileRefusal | undefined {
  if (isErrno(error, 'ENOENT')) return 'missing';
  if (isErrno(error, 'EPERM')) return 'locked';
  return isErrno(error, 'EACCES', 'EIO', 'ESTALE') ? 'unreadable' : undefined;
}
