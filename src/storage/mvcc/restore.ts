import type { KeyText } from '../../base/bytes.js';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { finish, type Steps } from '../../base/steps.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { PlainKeyValue } from '../../protocol/proto/hot/key-value.js';
import type { Backend, BackendSnapshot } from '../backend/backend.js';
import { readCompactionMarks } from './compaction-marks.js';
import { RestoredRows } from './restored-rows.js';
import { isTombstoneKey, mainRevisionOf, subRevisionOf } from './revision-key.js';
import { MvccState } from './state.js';

/** Number of rows read in one turn of the event loop. */
const CHUNK_ROWS = 2000;
/** A turn also ends after this many bytes of values. */
const CHUNK_BYTES = 8 * 1024 * 1024;
const LOWEST_KEY = Buffer.alloc(1);
/** Milliseconds between two progress messages in the log. */
const PROGRESS_MILLIS = 2000;

/** The state restored from a backend. */
export interface RestoredState {
  readonly state: MvccState;
  /** The lease of each key that has one. */
  readonly leases: ReadonlyMap<KeyText, bigint>;
  /** The revision of a compaction that was scheduled but not finished. It must be queued again. */
  readonly unfinishedCompaction: number | undefined;
}

/**
 * Rebuilds the index from the rows of the bucket `key`, which must be added in the order of their
 * revisions.
 */
export class StateRestorer {
  /** Total length of the values so far. */
  bytes = 0;
  readonly #state: MvccState;
  readonly #leases = new Map<KeyText, bigint>();
  readonly #logger: Logger;
  readonly #plain = new PlainKeyValue();
  /** Rows that are not in the index yet. */
  #added = new RestoredRows();
  /** Main revision of the last row. An empty store is at revision 1. */
  #lastRevision = 1;
  #rows = 0;

  constructor(backend: Backend, logger: Logger) {
    this.#state = new MvccState(backend);
    this.#logger = logger;
  }

  /** Number of rows restored so far. */
  get rows(): number {
    return this.#rows;
  }

  /** @throws DecodeError if the value is not a KeyValue; the message names the row */
  add(rowKey: Buffer, value: Buffer): void {
    this.#add(rowKey, 0, rowKey.length, value, 0, value.length);
  }

  /** Like {@link add}, for a row that is not copied; see `RowVisitor`. */
  readonly visit = (source: Buffer, keyAt: number, valueAt: number, end: number): void => {
    this.#add(source, keyAt, valueAt, source, valueAt, end);
  };

  #add(
    row: Buffer,
    rowAt: number,
    rowEnd: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void {
    if (this.#added.isOverfull) finish(this.settle());
    const added = this.#added;
    const main = mainRevisionOf(row, rowAt);
    const sub = subRevisionOf(row, rowAt);
    const isTombstone = isTombstoneKey(row, rowAt, rowEnd);
    const plain = this.#plain;
    if (plain.read(bytes, start, end)) {
      const { keyStart, keyEnd, createRevision, version } = plain;
      added.add(bytes, keyStart, keyEnd, main, sub, isTombstone, createRevision, version);
    } else {
      const { key, createRevision, version, lease } = decode(bytes.subarray(start, end), main, sub);
      added.add(key, 0, key.length, main, sub, isTombstone, createRevision, version);
      if (!isTombstone && lease !== 0n) added.addLease(lease);
    }
    this.#lastRevision = main;
    this.#rows++;
    this.bytes += end - start;
  }

  /**
   * Whether {@link settle} should be called before more rows are added. Without that call, `add`
   * may block for a long time.
   */
  get isFull(): boolean {
    return this.#added.isFull;
  }

  /** Adds the rows read so far to the index, in short steps. */
  *settle(): Steps<void> {
    const added = this.#added;
    this.#added = new RestoredRows();
    yield* added.index(this.#state.index, this.#leases, ({ main, sub }) => {
      this.#logger.warn('ignored the tombstone of a key that is deleted already', { main, sub });
    });
  }

  /**
   * Returns the restored state. Call it once, when the backend contains these rows and their
   * compaction marks.
   */
  finish(): RestoredState {
    finish(this.settle());
    const state = this.#state;
    const { finished = -1, scheduled = -1 } = readCompactionMarks(state.backend);
    state.compactRevision = finished;
    // A compaction may have deleted the row of the current revision, so the last row alone is not
    // enough.
    state.currentRevision = Math.max(this.#lastRevision, finished, scheduled);
    const unfinishedCompaction = scheduled > finished ? scheduled : undefined;
    return { state, leases: this.#leases, unfinishedCompaction };
  }
}

/**
 * Rebuilds the index from a backend. Nobody may write to the backend in the meantime.
 *
 * @throws DecodeError if a row is not a KeyValue
 */
export async function restoreState(
  backend: Backend,
  clock: Clock,
  logger: Logger,
): Promise<RestoredState> {
  const restorer = new StateRestorer(backend, logger);
  const snapshot = await backend.snapshot();
  try {
    let told = clock.monotonicMillis();
    for (const _ of restoreSteps(readSteps(snapshot, restorer), restorer)) {
      const now = clock.monotonicMillis();
      if (now - told >= PROGRESS_MILLIS) {
        told = now;
        logger.info('restoring the key index', { revisions: restorer.rows });
      }
      await new Promise<void>((resolve) => clock.defer(resolve));
    }
    return restorer.finish();
  } finally {
    snapshot.close();
  }
}

/** Builds the index while the steps of `reading` add rows to the restorer. */
export function* restoreSteps(reading: Iterable<void>, restorer: StateRestorer): Steps<void> {
  let read = 0;
  let bytes = 0;
  for (const _ of reading) {
    if (restorer.isFull) yield* restorer.settle();
    if (restorer.rows - read < CHUNK_ROWS && restorer.bytes - bytes < CHUNK_BYTES) continue;
    bytes = restorer.bytes;
    read = restorer.rows;
    yield;
  }
  yield* restorer.settle();
}

function* readSteps(snapshot: BackendSnapshot, restorer: StateRestorer): Steps<void> {
  const pages = snapshot.visit?.('key', restorer.visit, false);
  if (pages !== undefined) {
    yield* pages;
    return;
  }
  for (const [key, value] of snapshot.range('key', LOWEST_KEY)) {
    restorer.add(key, value);
    yield;
  }
}

/** @throws DecodeError that names the row */
function decode(bytes: Buffer, main: number, sub: number): KeyValue {
  try {
    return KeyValue.decode(bytes);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    const told = `the row of revision ${main}/${sub} in the bucket key can't be read: ${error.reason}`;
    throw new DecodeError(told, error.offset);
  }
}
