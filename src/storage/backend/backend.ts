import type { KeyText } from '../../base/bytes.js';
import { GrpcCode, InternalError, type RpcStatus } from '../../protocol/proto/errors.js';
import type { DeferredRows } from './sorted-rows.js';

/**
 * The buckets of etcd's database (etcd: server/storage/schema/bucket.go), in byte order of their
 * names.
 */
export const BUCKETS = [
  'alarm',
  'auth',
  'authRoles',
  'authUsers',
  'cluster',
  'key',
  'lease',
  'members',
  'members_removed',
  'meta',
] as const;

export type Bucket = (typeof BUCKETS)[number];

/**
 * Longest key in bytes. This is LMDB's limit for pages of 4,096 bytes; bbolt allows 32,768.
 * Revisions and ids always fit, but the names of users and roles must be checked.
 */
export const MAX_KEY_BYTES = 1978;

/** See {@link Backend.readTogether}. A longer row gains little from sharing a CRC with others. */
export const MAX_BORROWED_BYTES = 2048;

/** Whether the backend can store a key of this length. */
export function isStorableKey(key: Uint8Array | KeyText): boolean {
  return key.length > 0 && key.length <= MAX_KEY_BYTES;
}

/** @throws RangeError for a key that {@link isStorableKey} rejects */
export function requireStorableKey(key: Uint8Array | KeyText): void {
  if (!isStorableKey(key)) {
    throw new RangeError(`a backend key must have 1 to ${MAX_KEY_BYTES} bytes, not ${key.length}`);
  }
}

/** Builds a record with one value for each bucket. */
export function mapBuckets<T>(make: (bucket: Bucket) => T): Record<Bucket, T> {
  return Object.fromEntries(BUCKETS.map((bucket) => [bucket, make(bucket)])) as Record<Bucket, T>;
}

/**
 * Thrown if the database cannot be opened: permission is denied, the file is damaged or belongs to
 * another program, or the native module is missing.
 */
export class BackendOpenError extends Error {
  readonly path: string;
  readonly reason: string;

  constructor(path: string, reason: string, options?: ErrorOptions) {
    super(`cannot open the backend ${path}: ${reason}`, options);
    this.name = 'BackendOpenError';
    this.path = path;
    this.reason = reason;
  }
}

/**
 * Thrown if the stored data is not what was written. An open backend then fails like after a failed
 * commit, and answers no more reads.
 */
export class BackendDamageError extends InternalError {
  override readonly name: string = 'BackendDamageError';

  /** The client can try another member. It may not be allowed to see the damaged key. */
  get status(): RpcStatus {
    return { code: GrpcCode.Unavailable, message: 'etcdserver: the database is damaged' };
  }
}

/** Returns the damage that is an error or one of its causes; undefined if there is none. */
export function damageIn(error: unknown): BackendDamageError | undefined {
  if (error instanceof BackendDamageError) return error;
  return error instanceof Error ? damageIn(error.cause) : undefined;
}

/** A key and its value. The receiver may keep the buffers but must not change their bytes. */
export type Row = readonly [key: Buffer, value: Buffer];

/**
 * Receives a row without copying it. The key is `source[keyAt, valueAt)` and the value
 * `source[valueAt, end)`. The buffer is reused after the call, so copy what you keep.
 */
export type RowVisitor = (source: Buffer, keyAt: number, valueAt: number, end: number) => void;

/** Consecutive rows of one bucket. */
export interface RowBatch {
  readonly bucket: Bucket;
  readonly rows: readonly Row[];
}

/**
 * The contents of a backend as a stream. Within each bucket the keys ascend from batch to batch;
 * batches of different buckets may come in any order. Keep a batch small (a few megabytes).
 */
export type RowSource = AsyncIterable<RowBatch> | Iterable<RowBatch>;

/** A read-only view of the backend that later writes do not change. The caller must close it. */
export interface BackendSnapshot {
  get(bucket: Bucket, key: Uint8Array): Buffer | undefined;
  /**
   * Returns the rows with start <= key < end in ascending order, at most `limit` of them. Without
   * `end` the range goes to the end of the bucket. Bounds may have up to {@link MAX_KEY_BYTES}
   * bytes. The iteration may continue over many turns of the event loop.
   */
  range(bucket: Bucket, start: Uint8Array, end?: Uint8Array, limit?: number): Iterable<Row>;
  /**
   * Calls `visit` for all rows of a bucket in ascending order, without creating objects. Each step of
   * the iteration visits some rows.
   * Returns undefined if the backend does not support this.
   *
   * @param lengthsOnly whether `visit` needs only the length of each value, `end - valueAt`. The
   *   bytes of the value may then be missing, and damaged rows may go unnoticed.
   */
  visit?(bucket: Bucket, visit: RowVisitor, lengthsOnly: boolean): Iterable<void> | undefined;
  /** Whether `continueCrc` may be used on the rows that {@link visit} shows with their values. */
  readonly hasChecksums?: boolean;
  /**
   * Returns the backend's own file with these contents, unverified. Returns undefined if the rows
   * should be sent instead. The snapshot must stay open while the copy is read.
   */
  copy?(): FileCopy | undefined;
  close(): void;
}

export interface FileCopy {
  readonly bytes: number;
  blocks(): Iterable<Buffer>;
}

/** Reads and verifies the rows of a file. The caller must close it. */
export interface RowReader extends Pick<BackendSnapshot, 'get' | 'close'> {
  /** Like {@link BackendSnapshot.visit} for the bucket `key`. */
  visitKeys(visit: RowVisitor): Iterable<void>;
}

/** Uses the files that {@link BackendSnapshot.copy} returned on other members. */
export interface BackendCopies {
  /**
   * Checks the pages and verifies all buckets but `key`, which the caller must visit.
   *
   * @throws BackendOpenError, BackendDamageError
   */
  open(path: string): Promise<RowReader>;
  /** Like {@link Backend.replaceWith}, but renames a verified, synced file in the same directory. */
  replaceWith(path: string, adopt: () => void): Promise<void>;
}

/** The sizes that a bbolt file with the same rows would have. The LMDB file may be larger. */
export interface BackendSize {
  /** Size including free pages. The quota limits this size. */
  readonly allocated: number;
  /** `allocated` without the free pages. */
  readonly inUse: number;
}

/**
 * The state of one member: named buckets of sorted key-value pairs.
 *
 * Reads see a write at once; the next commit makes it durable. Commits are batched
 * (`batchIntervalMillis`, `batchLimit`), because durability of a request comes from the WAL, not
 * from the backend.
 *
 * A batch is atomic. Writes of one turn of the event loop are never split between two batches,
 * unless that turn itself calls `commit`, `snapshot`, `defragment` or `close`. Use `hold` to keep
 * writes of several turns in one batch.
 *
 * Reads and writes are synchronous and never wait for a commit. Methods that return a promise may
 * wait for the disk.
 */
export interface Backend {
  get(bucket: Bucket, key: Uint8Array): Buffer | undefined;
  /**
   * Returns the result of `read`, which calls {@link get} many times. Their rows are verified
   * together afterwards, which is faster. `read` may therefore use only the lengths of the values.
   * It must have no effects, because it is called again to find a damaged row. The next call may
   * overwrite the values of up to {@link MAX_BORROWED_BYTES}.
   */
  readTogether<Result>(read: () => Result): Result;
  /**
   * Like {@link BackendSnapshot.range}, over committed and pending rows, but valid only during this
   * turn of the event loop. Writing while iterating is allowed; the iteration may or may not return
   * rows that are written ahead of its position.
   */
  range(bucket: Bucket, start: Uint8Array, end?: Uint8Array, limit?: number): Iterable<Row>;
  /**
   * Writes a row. The backend may keep `value` without a copy, so the caller must not change its
   * bytes afterwards.
   *
   * @throws RangeError if `key` is empty or longer than {@link MAX_KEY_BYTES}
   */
  put(bucket: Bucket, key: Uint8Array | KeyText, value: Uint8Array): void;
  /**
   * Writes rows that are created only when they are read or committed. Their keys must be greater
   * than all keys that the bucket contains or has contained.
   */
  append(bucket: Bucket, rows: DeferredRows<Buffer>): void;
  delete(bucket: Bucket, key: Uint8Array): void;
  /**
   * Sets a function that is called before each commit to write the rows that must be in the same
   * batch (consistent index, term, ConfState). The function may call `put` and `delete`.
   */
  setPreCommitHook(hook: () => void): void;
  /**
   * Commits everything written before the call, and possibly later writes. Resolves when they are
   * durable. If a commit fails, this call and all later ones reject; the member must then stop.
   */
  commit(): Promise<void>;
  /**
   * Keeps the writes of this turn of the event loop and of all following turns in one batch until
   * {@link release}. Calls of `commit`, `snapshot` and `close` wait until then.
   */
  hold(): void;
  release(): void;
  /**
   * Returns undefined as long as the disk keeps up with the writes. Otherwise too many writes are
   * waiting for a commit, and the producer must await the promise before it writes more.
   */
  backpressure(): Promise<void> | undefined;
  /**
   * Opens a consistent view that contains everything written before the call, including the writes
   * of the pre-commit hook, and nothing written later.
   */
  snapshot(): Promise<BackendSnapshot>;
  size(): BackendSize;
  /**
   * Rewrites the database without its free pages. Commits wait until the rewrite is done, but reads
   * and writes continue.
   */
  defragment(): Promise<void>;
  /**
   * Durably replaces all contents with the rows of `source`. After a crash the backend has either
   * the old or the new contents, never a mixture.
   *
   * While the source is being read, the old contents stay readable and writable. The switch then
   * happens in one turn of the event loop:
   * - Uncommitted writes to the old contents are dropped. Waiting `commit` calls resolve, waiting
   *   `snapshot` calls reject, and open snapshots stay valid.
   * - `adopt` is called. It must reload everything that the caller derived from the old contents;
   *   otherwise the next pre-commit hook would write old values into the new contents.
   *
   * If the source throws or the new contents cannot be written, the old contents stay and the error
   * is passed on. If a later step fails, such as `adopt`, the backend stops committing.
   */
  replaceWith(source: RowSource, adopt?: () => void): Promise<void>;
  /** Undefined if the backend has no file. */
  readonly copies?: BackendCopies;
  /** Commits pending writes and closes the backend. */
  close(): Promise<void>;
}
