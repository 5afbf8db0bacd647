import { crc32c } from '../../base/crc32c.js';
import { continueCrc } from '../backend/row-checksum.js';
import { isTombstoneKey, mainRevisionOf } from './revision-key.js';

/** The hash of the bucket `key`, as the HashKV RPC returns it. */
export interface KeyValueHash {
  /** CRC-32C as an unsigned number. */
  readonly hash: number;
  /** The compacted revision when the hash was computed, or -1 if there was none. */
  readonly compactRevision: number;
  /** The revision up to which rows are included. */
  readonly revision: number;
}

/** Decides whether to hash the given row. Called for rows at or below the compacted revision. */
export type KeepRow = (key: Buffer, value: Buffer) => boolean;

const SEED = crc32c(Buffer.from('key', 'latin1'));

/**
 * Hashes rows of the bucket `key` exactly as etcd does, so that members can compare their data
 * (etcd: server/storage/mvcc/hash.go). Add the rows in key order.
 */
export class KeyValueHasher {
  readonly #compactRevision: number;
  readonly #revision: number;
  readonly #keep: KeepRow | undefined;
  #crc = SEED;

  /**
   * @param keep decides which of the rows at or below the compacted revision are hashed. Undefined
   *   if no key exists at `revision`: then, as in etcd, all such rows still in the database are
   *   hashed, so members whose compactions have removed different numbers of rows can get different
   *   hashes.
   */
  constructor(compactRevision: number, revision: number, keep: KeepRow | undefined) {
    this.#compactRevision = compactRevision;
    this.#revision = revision;
    this.#keep = keep;
  }

  add(key: Buffer, value: Buffer): void {
    const main = mainRevisionOf(key);
    if (main > this.#revision || (main <= this.#compactRevision && !this.#isKept(key, value)))
      return;
    this.#crc = crc32c(value, crc32c(key, this.#crc));
  }

  /** Like {@link add}, for a visited row of a snapshot that has checksums; see `RowVisitor`. */
  addPlaced(source: Buffer, keyAt: number, valueAt: number, end: number): void {
    const main = mainRevisionOf(source, keyAt);
    if (main > this.#revision) return;
    const isOld = main <= this.#compactRevision;
    if (isOld && !this.#isKept(source.subarray(keyAt, valueAt), source.subarray(valueAt, end)))
      return;
    this.#crc = continueCrc(this.#crc, source, keyAt, valueAt, end);
  }

  /** Whether a row at or below the compacted revision is hashed. */
  #isKept(key: Buffer, value: Buffer): boolean {
    if (this.#keep !== undefined && !this.#keep(key, value)) return false;
    // Do not hash a tombstone at exactly the compacted revision, because older versions of etcd
    // delete it and newer versions keep it.
    return mainRevisionOf(key) !== this.#compactRevision || !isTombstoneKey(key);
  }

  get result(): KeyValueHash {
    return {
      hash: this.#crc,
      compactRevision: this.#compactRevision,
      revision: this.#revision,
    };
  }
}

/** Number of compaction hashes kept, the same as in etcd. */
const STORED_HASHES = 10;

/** The hashes computed during compactions. Only the hashes with the highest revisions are kept. */
export class CompactionHashes {
  #hashes: KeyValueHash[] = [];

  store(hash: KeyValueHash): void {
    this.#hashes = [...this.#hashes, hash]
      .sort((a, b) => a.revision - b.revision)
      .slice(-STORED_HASHES);
  }

  /** Removes all hashes, because the contents they belong to were replaced. */
  clear(): void {
    this.#hashes = [];
  }

  of(revision: number): KeyValueHash | undefined {
    return this.#hashes.find((hash) => hash.revision === revision);
  }

  /** All stored hashes in ascending order of their revisions. */
  get all(): readonly KeyValueHash[] {
    return this.#hashes;
  }
}
