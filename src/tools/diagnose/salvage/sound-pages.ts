import type { Fs } from '../../../base/platform/files/fs.js';
import { checkRow } from '../../../member/bootstrap/take-over-rows.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import {
  type Backend,
  type Bucket,
  isStorableKey,
  type Row,
} from '../../../storage/backend/backend.js';
import {
  encodeMainRevision,
  isTombstoneKey,
  mainRevisionOf,
} from '../../../storage/mvcc/revision-key.js';
import { findBucket, isDatabaseDamage, openDatabase } from '../../files/database/database.js';
import { scanLeaves } from '../../files/database/scan-keys.js';
import type { RevisionRange } from '../../replay/examination/compare-with-log.js';
import { attempt, resultOf, rowsOf } from '../../replay/examination/examine-database.js';

/** A deletion that is further than this from the last readable put has a damaged revision. */
const MAX_FINAL_DELETIONS = 1_000_000;

/** A database file and the way to read it. */
export interface DatabaseView {
  readonly fs: Fs;
  readonly path: string;
}

export interface CopiedKeys {
  /** Revisions of which rows may be missing, or may be ones that a compaction had removed. */
  readonly lost: readonly RevisionRange[];
  /** Whether the tree has lost rows or has outdated ones, in an unknown place. */
  readonly isPlaceUnknown: boolean;
  /** The highest revision of a put. */
  readonly revision: number;
}

/**
 * Copies the readable rows of the bucket `key`. The tree is read from both ends up to the damage.
 * The rows in between are searched on all pages of the file, also on free ones, and in `older`.
 * @param older a sound database with an earlier state
 */
export async function copySoundKeys(
  damaged: DatabaseView & { readonly isLmdb: boolean },
  older: DatabaseView | undefined,
  backend: Backend,
): Promise<CopiedKeys> {
  const copy = new KeyCopy(backend);
  const forward = await copy.walk(damaged, false, () => true);
  if (forward.isWhole) return copy.finish(false);
  const low = forward.last;
  const isAbove = (key: Buffer) => low === undefined || key.compare(low) > 0;
  const backward = await copy.walk(damaged, true, isAbove);
  if (backward.hasMet) return copy.finish(true);
  const high = backward.last;
  copy.lose(low, high);
  const isBetween = (key: Buffer) => isAbove(key) && (high === undefined || key.compare(high) < 0);
  for await (const page of scanLeaves(
    damaged.fs,
    damaged.path,
    damaged.isLmdb ? 'lmdb' : 'bbolt',
  )) {
    for (const row of 'rows' in page ? page.rows : []) {
      if (isSoundKeyRow(row) && isBetween(row[0])) copy.put(row);
    }
    await backend.backpressure();
  }
  if (older !== undefined) {
    for await (const rows of keyRows(older, false)) {
      for (const row of rows) if (isBetween(row[0])) copy.put(row);
      await backend.backpressure();
    }
  }
  return copy.finish(false);
}

/** Returns the rows of small buckets, or undefined if one of them is damaged. */
export async function soundBuckets(
  { fs, path }: DatabaseView,
  buckets: readonly Bucket[],
): Promise<ReadonlyMap<Bucket, readonly Row[]> | undefined> {
  const read = await attempt(async () => {
    const database = await openDatabase(fs, path);
    try {
      const found = new Map<Bucket, readonly Row[]>();
      for (const bucket of buckets) {
        // A bucket whose name is damaged cannot be found.
        if ((await findBucket(database, bucket)) === undefined) return undefined;
        const rows = await rowsOf(database, bucket);
        if (!rows.every(([key]) => isStorableKey(key))) return undefined;
        for (const [key, value] of rows) checkRow(path, bucket, elementOf([key, value]));
        found.set(bucket, rows);
      }
      return found;
    } finally {
      await database.close();
    }
  });
  return resultOf(read);
}

function elementOf([key, value]: Row): Parameters<typeof checkRow>[2] {
  return { key, value, isBucket: false, offset: 0 };
}

function isSoundKeyRow(row: Row): boolean {
  const [key, value] = row;
  try {
    checkRow('', 'key', elementOf(row));
  } catch (error) {
    if (isDatabaseDamage(error)) return false;
    throw error;
  }
  // A restore that bumps the revision leaves a row with an empty value.
  if (value.length === 0) return true;
  const keyValue = KeyValue.decode(value);
  return (
    keyValue.key.length > 0 && (isTombstoneKey(key) || keyValue.modRevision === mainRevisionOf(key))
  );
}

async function* keyRows(
  { fs, path }: DatabaseView,
  reverse: boolean,
): AsyncGenerator<readonly Row[]> {
  const database = await openDatabase(fs, path);
  try {
    const bucket = await findBucket(database, 'key');
    if (bucket === undefined) throw new SyntaxError(`${path} has no bucket "key"`);
    yield* bucket.rows({ reverse });
  } finally {
    await database.close();
  }
}

interface Walk {
  /** Whether the walk has read the whole tree, or has reached a row that it should not take. */
  isWhole: boolean;
  hasMet: boolean;
  /** The key of the last row that was taken. */
  last: Buffer | undefined;
}

class KeyCopy {
  readonly #backend: Backend;
  readonly #lost: RevisionRange[] = [];
  #revision = 0;

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /** Copies rows from one end of the tree until it is damaged, or until `takes` refuses a row. */
  async walk(view: DatabaseView, reverse: boolean, takes: (key: Buffer) => boolean): Promise<Walk> {
    const walk: Walk = { isWhole: false, hasMet: false, last: undefined };
    let hasSkipped = false;
    await attempt(async () => {
      for await (const rows of keyRows(view, reverse)) {
        for (const row of rows) {
          if (!isSoundKeyRow(row)) {
            hasSkipped = true;
            continue;
          }
          walk.hasMet = !takes(row[0]);
          if (walk.hasMet) return;
          if (hasSkipped) this.lose(reverse ? row[0] : walk.last, reverse ? walk.last : row[0]);
          hasSkipped = false;
          this.put(row);
          walk.last = row[0];
        }
        await this.#backend.backpressure();
      }
      walk.isWhole = !hasSkipped;
    });
    return walk;
  }

  put([key, value]: Row): void {
    this.#backend.put('key', key, value);
    if (!isTombstoneKey(key)) this.#revision = Math.max(this.#revision, mainRevisionOf(key));
  }

  /** Notes that rows between two others are lost. Undefined stands for an end of the bucket. */
  lose(after: Buffer | undefined, before: Buffer | undefined): void {
    const from = after === undefined ? 1 : mainRevisionOf(after);
    const to = before === undefined ? Number.POSITIVE_INFINITY : mainRevisionOf(before);
    this.#lost.push({ from, to });
  }

  finish(isPlaceUnknown: boolean): CopiedKeys {
    const limit = this.#revision + MAX_FINAL_DELETIONS;
    const wild = [...this.#backend.range('key', encodeMainRevision(limit))];
    for (const [key] of wild) this.#backend.delete('key', key);
    if (wild.length > 0) this.#lost.push({ from: this.#revision, to: Number.POSITIVE_INFINITY });
    return { lost: this.#lost, isPlaceUnknown, revision: this.#revision };
  }
}
