import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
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
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { openDatabase } from '../../files/database/database.js';
import { type RequestedWrite, requestedWrites } from '../../replay/outcomes/requested-writes.js';

/** The values that were written longest ago are forgotten beyond these limits. */
const MAX_BYTES = 32 * 1024 * 1024;
const MAX_KEYS = 20_000;
/** At most this many changes of a revision are compared with its request. */
const MAX_CHANGES = 1000;

/**
 * Finds the value that a put replaces: among the earlier entries, or in the database if the
 * request names its revision, as those of Kubernetes do. Whatever is not certain stays unknown.
 */
export class EarlierValues {
  readonly #fs: Fs;
  readonly #databasePath: string | undefined;
  /** Few values are asked for again, and a string is much cheaper to make than a buffer of its own. */
  readonly #values = new Map<
    KeyText,
    { value: KeyText; lease: bigint; revision: number | undefined }
  >();
  #bytes = 0;
  #database: Database | undefined;

  constructor(fs: Fs, databasePath: string | undefined) {
    this.#fs = fs;
    this.#databasePath = databasePath;
  }

  /** Returns the value after the requests taken so far. */
  latest(key: Buffer): Buffer | undefined {
    const known = this.#values.get(keyText(key));
    return known && keyBytes(known.value);
  }

  /** Returns the value that a revision gave to a key. */
  async at(key: Buffer, revision: number): Promise<Buffer | undefined> {
    const known = this.#values.get(keyText(key));
    if (known?.revision === revision) return keyBytes(known.value);
    if (!Number.isSafeInteger(revision) || revision < 1) return undefined;
    return this.#read(async (database) => {
      const row = await (await findBucket(database, 'key'))?.get(encodeRevisionKey(revision, 0));
      const stored = row && KeyValue.decode(row);
      return stored?.modRevision === revision && stored.key.equals(key) ? stored.value : undefined;
    });
  }

  /**
   * Decides between the alternative writes of a request, as far as the database has the
   * revision that it made. The WAL alone often cannot, because the compared keys are older than it.
   */
  async madeWrites(writes: RequestedWrite[], { revision }: Outcome): Promise<RequestedWrite[]> {
    if (revision === undefined || !writes.some(({ isAlternative }) => isAlternative)) return writes;
    const stored = await this.#read((database) => changesAt(database, revision, writes.length));
    if (stored === undefined) return writes;
    // No key changes twice in a revision, so each change proves one write: a certain one, if any.
    const left = new Set(stored.changes);
    const takesChanges = ({ write }: RequestedWrite): boolean =>
      [...left].filter((change) => isMadeBy(change, write) && left.delete(change)).length > 0;
    const certain = writes.filter(({ isAlternative }) => !isAlternative);
    for (const each of certain) takesChanges(each);
    const made = new Set([
      ...certain,
      ...writes.filter((each) => each.isAlternative && takesChanges(each)),
    ]);
    const isProved = stored.isWhole && left.size === 0;
    return writes.flatMap((each) => {
      if (made.has(each)) return { ...each, isAlternative: false };
      return isProved ? [] : each;
    });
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

  /** Returns undefined if there is no database, or it cannot tell. */
  async #read<T>(work: (database: Database) => Promise<T | undefined>): Promise<T | undefined> {
    if (this.#databasePath === undefined) return undefined;
    try {
      this.#database ??= await openDatabase(this.#fs, this.#databasePath);
      return await work(this.#database);
    } catch (error) {
      // The page is damaged, or a running member has reused it.
      if (isUnusable(error)) return undefined;
      throw error;
    }
  }

  #keep(write: KeyWrite, revision: number | undefined): void {
    if (write.kind !== 'put' || write.value === undefined || write.lease === undefined) return;
    const value = keyText(write.value);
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

/** A change in the database. A deletion has no value. */
interface StoredChange {
  readonly key: KeyText;
  readonly value: Buffer | undefined;
}

/**
 * Returns the changes of a revision. Of a compacted one, only those are left that no later one has
 * replaced; they are looked for among the first `count`.
 */
async function changesAt(
  database: Database,
  revision: number,
  count: number,
): Promise<{ readonly changes: readonly StoredChange[]; readonly isWhole: boolean }> {
  const { bucket, compactRevision } = await openKeyspace(database);
  const isCompacted = revision <= compactRevision;
  const changes: StoredChange[] = [];
  for (let sub = 0; sub < Math.min(MAX_CHANGES, isCompacted ? count : Infinity); sub++) {
    const put = await bucket?.get(encodeRevisionKey(revision, sub));
    const row = put ?? (await bucket?.get(encodeRevisionKey(revision, sub, true)));
    if (row === undefined && !isCompacted) return { changes, isWhole: sub > 0 };
    if (row === undefined) continue;
    const { key, value } = KeyValue.decode(row);
    changes.push({ key: keyText(key), value: put && value });
  }
  return { changes, isWhole: false };
}

function isMadeBy({ key, value }: StoredChange, write: KeyWrite): boolean {
  if (write.kind === 'delete') return value === undefined && isWithin(key, write.range);
  return value !== undefined && key === keyText(write.key) && write.value?.equals(value) !== false;
}
