import { type KeyText, keyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { isOneKey, isWithin } from '../../../base/range-bounds.js';
import type { LoggedRequest } from '../../../member/replay/outcomes/logged-request.js';
import type { Outcome } from '../../../member/replay/outcomes/outcome.js';
import { isOpaque } from '../../../member/replay/outcomes/outcome-pass.js';
import { isUnusable } from '../../../member/replay/outcomes/stored-facts.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { type KeyWrite, keysOf } from '../../../protocol/proto/requests/writes.js';
import { encodeRevisionKey } from '../../../storage/mvcc/revision-key.js';
import { type Database, findBucket } from '../../../storage/offline/database.js';
import { openDatabase } from '../../files/database/database.js';
import { requestedWrites } from './requested-writes.js';

/** The values that were written longest ago are forgotten beyond these limits. */
const MAX_BYTES = 32 * 1024 * 1024;
const MAX_KEYS = 20_000;

/**
 * Finds the value that a put replaces: among the earlier entries, or in the database if the
 * request names its revision, as those of Kubernetes do. Whatever is not certain stays unknown.
 */
export class EarlierValues {
  readonly #fs: Fs;
  readonly #databasePath: string | undefined;
  readonly #values = new Map<
    KeyText,
    { value: Buffer; lease: bigint; revision: number | undefined }
  >();
  #bytes = 0;
  #database: Database | undefined;

  constructor(fs: Fs, databasePath: string | undefined) {
    this.#fs = fs;
    this.#databasePath = databasePath;
  }

  /** Returns the value after the requests taken so far. */
  latest(key: Buffer): Buffer | undefined {
    return this.#values.get(keyText(key))?.value;
  }

  /** Returns the value that a revision gave to a key. */
  async at(key: Buffer, revision: number): Promise<Buffer | undefined> {
    const known = this.#values.get(keyText(key));
    if (known?.revision === revision) return known.value;
    if (this.#databasePath === undefined || !Number.isSafeInteger(revision) || revision < 1)
      return undefined;
    try {
      this.#database ??= await openDatabase(this.#fs, this.#databasePath);
      const row = await (await findBucket(this.#database, 'key'))?.get(
        encodeRevisionKey(revision, 0),
      );
      const stored = row && KeyValue.decode(row);
      return stored?.modRevision === revision && stored.key.equals(key) ? stored.value : undefined;
    } catch (error) {
      // The page is damaged, or a running member has reused it, so the value is unknown.
      if (isUnusable(error)) return undefined;
      throw error;
    }
  }

  take(logged: LoggedRequest, outcome: Outcome): void {
    if (outcome.changesKeys === false) return;
    if (isOpaque(logged)) this.forgetAll();
    if (logged.kind === 'leaseRevoke') {
      for (const [key, { lease }] of this.#values)
        if (lease === logged.request.ID) this.#forget(key);
    }
    for (const { write, isAlternative } of requestedWrites(logged, outcome)) {
      this.#forgetKeysOf(write);
      if (outcome.kind === 'applied' && !isAlternative) this.#keep(write, outcome.revision);
    }
  }

  /** Call this where entries are missing. */
  forgetAll(): void {
    this.#values.clear();
    this.#bytes = 0;
  }

  /** Closes the database. A later look-up opens it again, and so sees a running member's new rows. */
  async close(): Promise<void> {
    await this.#database?.close();
    this.#database = undefined;
  }

  #keep(write: KeyWrite, revision: number | undefined): void {
    if (write.kind !== 'put' || write.value === undefined || write.lease === undefined) return;
    // A slice of Node's shared pool would keep the whole pool alive.
    const value = Buffer.allocUnsafeSlow(write.value.length);
    write.value.copy(value);
    this.#values.set(keyText(write.key), { value, lease: write.lease, revision });
    this.#bytes += write.key.length + value.length;
    if (this.#bytes <= MAX_BYTES && this.#values.size <= MAX_KEYS) return;
    // Finding the oldest key of a Map gets slow after many deletions, so many go at once.
    for (const key of [...this.#values.keys()].slice(0, Math.ceil(this.#values.size / 4)))
      this.#forget(key);
  }

  #forgetKeysOf(write: KeyWrite): void {
    const range = keysOf(write);
    for (const key of isOneKey(range) ? [range.start] : this.#values.keys()) {
      if (isWithin(key, range)) this.#forget(key);
    }
  }

  #forget(key: KeyText): void {
    const known = this.#values.get(key);
    if (known === undefined) return;
    this.#bytes -= key.length + known.value.length;
    this.#values.delete(key);
  }
}
