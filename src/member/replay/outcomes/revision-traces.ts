import { type KeyText, keyText } from '../../../base/bytes.js';
import { crc32c } from '../../../base/crc32c.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import { forEachWrite } from '../../../protocol/proto/requests/writes.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { type Database, openDatabaseFile } from '../../../storage/offline/database.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import type { Write } from './executions.js';
import { demandedRevision, MAX_KEYS } from './known-keys.js';
import { type LoggedRequest, operationOf } from './logged-request.js';
import { isUnusable, type StoredFacts } from './stored-facts.js';

/** Maximum number of puts that are kept. Later requests count as able to make any revision. */
const MAX_PUTS = 8_000_000;

/** Bits that say what else a request can have made, besides the rows of its listed writes. */
const ANY_PUT = 1;
const ANY_DELETION = 2;
/** The request writes only if a key has a mod revision that the client has read. */
const IS_UPDATE = 4;

/**
 * Tells which requests can have made a revision, by comparing one of the revision's rows in the
 * database with the writes of each request. If revision 50 put /a with the value x, only a request
 * with such a put can have made it. A revision without rows, such as a compacted one, can have been
 * made by any request. Requests are named by their positions (see `LogPositions`).
 */
export class RevisionTraces {
  readonly #firstRevision: number;
  /** For each revision, the fingerprint of one of its puts, or 0. */
  readonly #storedPuts: Uint32Array;
  readonly #storedDeletions = new Map<number, KeyText>();
  /**
   * The fingerprints of all puts in the log's order. `#putEnds` has where those of each position
   * end.
   */
  readonly #puts = new Fingerprints();
  readonly #putEnds: Uint32Array;
  readonly #flags: Uint8Array;
  readonly #deletions = new Map<number, RangeBounds[]>();

  constructor(positions: number, firstRevision: number, lastRevision: number) {
    this.#firstRevision = firstRevision;
    this.#storedPuts = new Uint32Array(Math.max(0, lastRevision - firstRevision + 1));
    this.#putEnds = new Uint32Array(positions + 1);
    this.#flags = new Uint8Array(positions + 1);
  }

  /**
   * Reads the database's rows. Call this after {@link takeRequest} has got all requests. A row
   * never changes, so the member may be running.
   */
  async readRows(fs: Fs, facts: StoredFacts): Promise<void> {
    const { path, revision: last, trusted } = facts;
    let database: Database | undefined;
    try {
      database = await openDatabaseFile(fs, path);
      const { bucket, userKeyOf } = await openKeyspace(database);
      // The revisions of a damaged page stay without rows.
      const scan = { reverse: true, reuses: true, blocks: true, onDamage: () => {} };
      for await (const rows of bucket?.rows(scan) ?? []) {
        for (const row of rows) {
          const key = userKeyOf(row);
          const revision = mainRevisionOf(row[0]);
          if (revision < this.#firstRevision) return;
          if (revision > last || this.hasRow(revision)) continue;
          if (!isTombstoneKey(row[0])) {
            const checksum = fingerprint(key, valueBytesOf(row[1]));
            const counts = trusted !== 'logged-rows' || this.#puts.has(checksum);
            if (counts) this.#storedPuts[revision - this.#firstRevision] = checksum;
          } else if (this.#storedDeletions.size < MAX_KEYS) {
            this.#storedDeletions.set(revision, keyText(key));
          }
        }
      }
    } catch (error) {
      // Revisions without rows prove nothing, so more outcomes stay unknown.
      if (!isUnusable(error)) throw error;
    } finally {
      await database?.close();
    }
  }

  /** Call this for each position in turn. */
  takeRequest(position: number, logged: LoggedRequest): void {
    let flags = logged.kind === 'leaseRevoke' ? ANY_DELETION : 0;
    const ranges: RangeBounds[] = [];
    forEachWrite(operationOf(logged), (write) => {
      if (write.kind === 'delete') ranges.push(write.range);
      else if (write.value === undefined || this.#puts.size === MAX_PUTS) flags |= ANY_PUT;
      else this.#puts.add(fingerprint(write.key, write.value));
    });
    if (logged.kind === 'txn' && logged.request.compare.some((each) => demandedRevision(each))) {
      flags |= IS_UPDATE;
    }
    if (this.#deletions.size >= MAX_KEYS && ranges.length > 0) flags |= ANY_DELETION;
    else if (ranges.length > 0) this.#deletions.set(position, ranges);
    this.#flags[position] = flags;
    this.#putEnds[position] = this.#puts.size;
  }

  hasRow(revision: number): boolean {
    return this.#storedPut(revision) !== 0 || this.#storedDeletions.has(revision);
  }

  /** Returns a key that a revision deleted, if one is known. */
  deletedAt(revision: number): KeyText | undefined {
    return this.#storedDeletions.get(revision);
  }

  canMake(position: number, revision: number): boolean {
    const flags = this.#flags[position] as number;
    const put = this.#storedPut(revision);
    if (put !== 0) {
      const end = this.#putEnds[position] as number;
      for (let at = this.#putEnds[position - 1] as number; at < end; at++) {
        if (this.#puts.all[at] === put) return true;
      }
      return (flags & ANY_PUT) !== 0;
    }
    const key = this.#storedDeletions.get(revision);
    if (key === undefined || (flags & ANY_DELETION) !== 0) return true;
    return this.#deletions.get(position)?.some((range) => isWithin(key, range)) === true;
  }

  /** Like {@link canMake}, for one branch of a request. */
  canWritesMake(writes: readonly Write[], revision: number): boolean {
    const stored = this.#storedPut(revision);
    const key = this.#storedDeletions.get(revision);
    if (stored === 0 && key === undefined) return true;
    return writes.some((write) => {
      if (write.kind !== 'put') {
        return key !== undefined && (write.kind === 'revoke' || isWithin(key, write.range));
      }
      const { put } = write;
      return (
        stored !== 0 && (put.value === undefined || fingerprint(put.key, put.value) === stored)
      );
    });
  }

  /** Whether a request is an update after a read, and has the very bytes of a revision's row. */
  isUpdateOf(position: number, revision: number): boolean {
    const isUpdate = this.#flags[position] === IS_UPDATE;
    return isUpdate && this.#storedPut(revision) !== 0 && this.canMake(position, revision);
  }

  #storedPut(revision: number): number {
    const at = revision - this.#firstRevision;
    return at >= 0 && at < this.#storedPuts.length ? (this.#storedPuts[at] as number) : 0;
  }
}

/** A list of 32-bit hashes that takes little memory. */
export class Fingerprints {
  all = new Uint32Array(1024);
  size = 0;
  #sorted: Uint32Array | undefined;

  add(checksum: number): void {
    if (this.size === this.all.length) {
      const longer = new Uint32Array(2 * this.size);
      longer.set(this.all);
      this.all = longer;
    }
    this.all[this.size++] = checksum;
  }

  /**
   * Searches a sorted copy, which the first call makes. So call this only after the last {@link
   * add}.
   */
  has(checksum: number): boolean {
    this.#sorted ??= this.all.slice(0, this.size).sort();
    let [low, high] = [0, this.size];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#sorted[middle] as number) < checksum) low = middle + 1;
      else high = middle;
    }
    return this.#sorted[low] === checksum;
  }
}

/**
 * Returns a checksum of a put that is never 0. A collision is harmless: it only leaves one more
 * request that can have made a revision.
 */
function fingerprint(key: Buffer, value: Buffer): number {
  return crc32c(value, crc32c(key)) || 1;
}
