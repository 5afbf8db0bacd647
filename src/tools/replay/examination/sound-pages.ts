import { join } from 'node:path';
import { keyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { checkRow } from '../../../member/bootstrap/take-over-rows.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import {
  type Backend,
  type Bucket,
  isStorableKey,
  type Row,
} from '../../../storage/backend/backend.js';
import { writeBuckets } from '../../../storage/bbolt/stream-file.js';
import {
  isRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
} from '../../../storage/mvcc/revision-key.js';
import {
  type Database,
  type DatabaseDamage,
  type DatabaseView,
  findBucket,
  isDatabaseDamage,
  isLmdbFile,
  rowsOf,
} from '../../../storage/offline/database.js';
import { openDatabase, withDatabase } from '../../files/database/database.js';
import { scanLeaves } from '../../files/database/scan-keys.js';
import { openScratchBackend } from '../state/replayed-file.js';
import { attempt, resultOf } from './examine-database.js';

/*
 * Reads what is left of a database whose pages are partly damaged. The ordinary readers stop at the
 * first damage. These functions skip it, say where rows are missing, and search the file's other
 * pages for them. `salvage` uses them, and so do commands that are asked to read a damaged file.
 */

/**
 * The row of a put has its revision twice, in its key and in its value, so damage to the revision
 * is noticed. The row of a deletion has it only in its key. As a substitute for that check, a
 * deletion is taken to be damaged if its revision is more than this much higher than that of the
 * last readable put.
 */
export const MAX_FINAL_DELETIONS = 1_000_000;
/** At most this many gaps are kept apart. The last one is widened to include all further ones. */
const MAX_GAPS = 100;

type Report = (damage: { file: string; offset: number | undefined; reason: string }) => void;

/** Missing rows, given by the keys of the readable rows before and after them. */
type Gap = readonly [after: Buffer, before: Buffer];

/** These are before and after the key of any row. */
const START = Buffer.alloc(1);
const END = Buffer.alloc(1, 0xff);

/** Pages or rows that cannot be read. */
interface GapPart {
  readonly kind: 'gap';
  /** The first fault. */
  readonly damage?: DatabaseDamage | undefined;
  /** Set if the gap is a single put, which still tells its revision. */
  readonly revision?: number | undefined;
}

/** A part of the bucket `key` in a tree that may be damaged. */
export type TreePart =
  /** The rows are valid until the next part is requested. */
  | { readonly kind: 'rows'; readonly rows: readonly Row[] }
  | GapPart
  /**
   * Damage that ends the walk. It may come after the last row, when LMDB's counts of rows do not
   * match.
   */
  | { readonly kind: 'failure'; readonly damage: DatabaseDamage };

/** Yields the sound rows of a tree and the gaps between them, in their order. */
export async function* treeParts({ fs, path }: DatabaseView): AsyncGenerator<TreePart> {
  const skipped: GapPart[] = [];
  const onDamage = (damage: DatabaseDamage): void => {
    const [earlier] = skipped;
    const revision = earlier === undefined && 'revision' in damage ? damage.revision : undefined;
    skipped[0] = { kind: 'gap', damage: earlier?.damage ?? damage, revision };
  };
  let database: Database | undefined;
  try {
    database = await openDatabase(fs, path);
    const bucket = await findBucket(database, 'key');
    if (bucket === undefined) yield { kind: 'gap' };
    for await (const rows of bucket?.rows({ reuses: true, blocks: true, onDamage }) ?? []) {
      yield* skipped.splice(0);
      if (rows.every(isSoundKeyRow)) yield { kind: 'rows', rows };
      else {
        for (const row of rows)
          yield isSoundKeyRow(row) ? { kind: 'rows', rows: [row] } : { kind: 'gap' };
      }
    }
    yield* skipped;
  } catch (damage) {
    if (!isDatabaseDamage(damage)) throw damage;
    yield* skipped;
    yield { kind: 'failure', damage };
  } finally {
    await database?.close();
  }
}

/**
 * Searches all pages of a file, also free ones, and puts the wanted rows into `found`. A commit
 * writes changed pages to new places, so free pages have old copies of rows. They also have rows
 * that a compaction has removed.
 */
export async function scanForRows(
  { fs, path: file }: DatabaseView,
  kind: Database['kind'],
  isWanted: (row: Row) => boolean,
  found: Backend,
  { report, onLeaf }: { report?: Report; onLeaf?: (rows: readonly Row[]) => void },
): Promise<void> {
  for await (const leaf of scanLeaves(fs, file, kind)) {
    const tell = (problem: string) =>
      report?.({ file, offset: undefined, reason: `page ${leaf.page}: ${problem}` });
    if ('problem' in leaf) tell(leaf.problem);
    else onLeaf?.(leaf.rows);
    for (const row of 'rows' in leaf ? leaf.rows : []) {
      const [key, value] = row;
      if (!isRevisionKey(key) || !isWanted(row)) continue;
      if (isSoundKeyRow(row)) found.put('key', keyText(key), Buffer.from(value));
      else tell(`the row ${key.toString('hex')} is not a KeyValue`);
    }
    await found.backpressure();
  }
  await found.commit();
}

/**
 * Returns the highest revision of a put among the rows. Deletions are ignored, because damage to
 * their revisions cannot be noticed (see {@link MAX_FINAL_DELETIONS}).
 */
export function lastPutIn(rows: Iterable<Row>): number {
  let revision = 0;
  for (const [key] of rows) {
    if (!isTombstoneKey(key)) revision = Math.max(revision, mainRevisionOf(key));
  }
  return revision;
}

/**
 * Copies the readable revisions of a damaged database to a new one, and returns its path. The rows
 * of damaged pages come from all pages of the file, also free ones.
 * @param report called at least once: for the first fault, and for what cannot be read
 */
export async function salvageDatabase(
  fs: Fs,
  file: string,
  directory: string,
  report: Report,
): Promise<string> {
  const damaged = { fs, path: file };
  let isReported = false;
  const tell: Report = (damage) => {
    isReported = true;
    report(damage);
  };
  const gaps: Gap[] = [];
  let lastPut = 0;
  const damage = await walk(damaged, {
    rows: (rows) => {
      lastPut = Math.max(lastPut, lastPutIn(rows));
    },
    gap: ([after, before]) => {
      gaps.push([(gaps.length === MAX_GAPS ? gaps.pop()?.[0] : undefined) ?? after, before]);
    },
  });
  if (damage !== undefined) tell({ file, offset: damage.offset, reason: damage.reason });
  const path = join(directory, 'db');
  const patches = await openScratchBackend(fs, directory);
  try {
    const kind = (await isLmdbFile(fs, file)) ? 'lmdb' : 'bbolt';
    const isLost = ([key]: Row) => gaps.some((gap) => isIn(gap, key));
    if (gaps.length > 0) await scanForRows(damaged, kind, isLost, patches, { report: tell });
    const limit = Math.max(lastPut, lastPutIn(patches.range('key', START))) + MAX_FINAL_DELETIONS;
    const meta = (await soundBuckets(damaged, ['meta']))?.get('meta') ?? [];
    const compactionMarks = meta.filter(([, value]) => isRevisionKey(value));
    await writeBuckets(fs, path, async (add) => {
      const rows = (all: readonly Row[]): Promise<void> =>
        add(
          'key',
          all.filter(([key]) => mainRevisionOf(key) < limit),
        );
      const gap = async (gap: Gap): Promise<void> => {
        for (const row of found.range('key', ...gap)) if (isIn(gap, row[0])) await rows([row]);
      };
      await rows([]);
      const found = await patches.snapshot();
      await walk(damaged, { rows, gap }).finally(() => found.close());
      await add('meta', compactionMarks);
    });
  } finally {
    await patches.close();
  }
  if (!isReported) report({ file, offset: undefined, reason: 'a row cannot be read' });
  return path;
}

function isIn([after, before]: Gap, key: Buffer): boolean {
  return after.compare(key) < 0 && before.compare(key) > 0;
}

interface TreeVisitor {
  rows(rows: readonly Row[]): Promise<void> | void;
  gap(gap: Gap): Promise<void> | void;
}

/** Like {@link treeParts}, with the edges of each gap. Returns the first damage. */
async function walk(view: DatabaseView, visitor: TreeVisitor): Promise<DatabaseDamage | undefined> {
  let damage: DatabaseDamage | undefined;
  let [last, isInGap] = [START, false];
  for await (const part of treeParts(view)) {
    if (part.kind !== 'rows') {
      damage ??= part.damage;
      isInGap = true;
      continue;
    }
    const [first, final] = [part.rows[0], part.rows.at(-1)];
    if (first === undefined || final === undefined) continue;
    if (isInGap) await visitor.gap([last, Buffer.from(first[0])]);
    [last, isInGap] = [Buffer.from(final[0]), false];
    await visitor.rows(part.rows);
  }
  if (isInGap) await visitor.gap([last, END]);
  return damage;
}

/** Returns the rows of small buckets, or undefined if one of them is damaged. */
export async function soundBuckets(
  { fs, path }: DatabaseView,
  buckets: readonly Bucket[],
): Promise<ReadonlyMap<Bucket, readonly Row[]> | undefined> {
  const read = await attempt(() =>
    withDatabase(fs, path, async (database) => {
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
    }),
  );
  return resultOf(read);
}

function elementOf([key, value]: Row): Parameters<typeof checkRow>[2] {
  return { key, value, isBucket: false, offset: 0 };
}

/** Whether a row of the bucket `key` decodes, and, if it is a put, repeats its own revision. */
export function isSoundKeyRow(row: Row): boolean {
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
