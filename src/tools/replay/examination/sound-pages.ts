import { join } from 'node:path';
import { type KeyText, keyText } from '../../../base/bytes.js';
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
  encodeMainRevision,
  isRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
} from '../../../storage/mvcc/revision-key.js';
import {
  type Database,
  findBucket,
  isDatabaseDamage,
  isLmdbFile,
  openDatabase,
  readDatabase,
  rowsOf,
} from '../../files/database/database.js';
import { openKeyspace } from '../../files/database/keyspace.js';
import { scanLeaves } from '../../files/database/scan-keys.js';
import type { Bounds } from '../outcomes/outcome.js';
import { type DatabaseView, openScratchBackend } from '../state/replayed-file.js';
import { RowComparison } from '../state/row-comparison.js';
import { attempt, resultOf } from './examine-database.js';

/** A deletion that is further than this from the last readable put has a damaged revision. */
const MAX_FINAL_DELETIONS = 1_000_000;
/** Further gaps count as a part of the last one. */
const MAX_GAPS = 100;

type Report = (damage: { file: string; offset: number | undefined; reason: string }) => void;

/** Another database of the cluster, which may be damaged too. */
export interface Donor extends DatabaseView {
  /** Whether it has the same compaction, and so the same rows as far as it goes. */
  readonly isAlike?: boolean;
  /** Whether it also ends with the same entry. */
  readonly isLevel?: boolean;
}

export interface SoundCopy extends DatabaseView {
  /** Revisions of which rows may be missing, or may be ones that a compaction had removed. */
  readonly lost: readonly Bounds[];
  /** The donors that had all rows of a damaged part. */
  readonly used: readonly Donor[];
  /** Whether the tree has lost rows or has outdated ones, in an unknown place. */
  readonly isPlaceUnknown: boolean;
  /** The highest revision of a put. */
  readonly revision: number;
}

/** The rows between two others. */
type Gap = readonly [after: Buffer, before: Buffer];

/** These are before and after the key of any row. */
const START = Buffer.alloc(1);
const END = Buffer.alloc(1, 0xff);

export interface SoundCopyOptions {
  readonly isLmdb: boolean;
  readonly donors: readonly Donor[];
  /** The copy's other buckets. */
  readonly buckets: ReadonlyMap<Bucket, readonly Row[]>;
  /** A temporary directory for the copy. */
  readonly directory: string;
  readonly report?: Report;
}

/**
 * Copies the readable rows of the bucket `key` to a new database. The rows of damaged pages come
 * from the donors, and else from all pages of the file, also free ones.
 */
export async function copySoundKeys(
  damaged: DatabaseView,
  options: SoundCopyOptions,
): Promise<SoundCopy> {
  const { fs, path: file } = damaged;
  const { directory, buckets, report } = options;
  let revision = 0;
  const notePuts = (rows: Iterable<Row>): undefined => {
    for (const [key] of rows) {
      if (!isTombstoneKey(key)) revision = Math.max(revision, mainRevisionOf(key));
    }
  };
  const { gaps, damage, isPlaceUnknown } = await walk(damaged, { rows: notePuts });
  if (isDatabaseDamage(damage)) report?.({ file, offset: damage.offset, reason: damage.reason });
  const patches = await openScratchBackend(fs, directory);
  try {
    const { open, used } = await findLostRows(damaged, gaps, patches, options);
    const path = join(directory, 'db');
    notePuts(patches.range('key', START));
    let hasWildRows = false;
    await writeBuckets(fs, path, async (add) => {
      const rows = (all: readonly Row[]): Promise<void> => {
        const kept = all.filter(([key]) => mainRevisionOf(key) < revision + MAX_FINAL_DELETIONS);
        hasWildRows ||= kept.length < all.length;
        return add('key', kept);
      };
      const gap = async (gap: Gap): Promise<void> => {
        for (const row of found.range('key', ...gap)) if (isIn(gap, row[0])) await rows([row]);
      };
      await rows([]);
      await patches.commit();
      const found = await patches.snapshot();
      await walk(damaged, { rows, gap }).finally(() => found.close());
      for (const [name, kept] of buckets) await add(name, kept);
    });
    if (hasWildRows) open.push([encodeMainRevision(revision), END]);
    const lost = open.map(([after, before]) => ({
      low: after === START ? 1 : mainRevisionOf(after),
      high: before === END ? Number.POSITIVE_INFINITY : mainRevisionOf(before),
    }));
    return { fs, path, lost, used, isPlaceUnknown, revision };
  } finally {
    await patches.close();
  }
}

/** Puts rows for the gaps into `patches`. Returns the gaps of which no donor had all rows. */
async function findLostRows(
  { fs, path: file }: DatabaseView,
  gaps: readonly Gap[],
  patches: Backend,
  { donors, isLmdb, report }: SoundCopyOptions,
): Promise<{ open: Gap[]; used: Donor[] }> {
  let open = [...gaps];
  const used: Donor[] = [];
  const patch = (rows: readonly Row[]): Promise<void> | undefined => {
    for (const [key, value] of rows) {
      if (open.some((gap) => isIn(gap, key))) patches.put('key', keyText(key), Buffer.from(value));
    }
    return patches.backpressure();
  };
  for (const donor of donors) {
    if (!donor.isAlike || open.length === 0) continue;
    const unseen = new Set(open.flat().map((edge) => keyText(edge)));
    for (const edge of donor.isLevel ? [START, END] : [START]) unseen.delete(keyText(edge));
    const own = await walk(donor, {
      rows: (rows) => {
        for (const [key] of rows) unseen.delete(keyText(key));
        return patch(rows);
      },
    });
    const left = open.filter(
      (gap) =>
        own.isPlaceUnknown ||
        gap.some((edge) => unseen.has(keyText(edge))) ||
        own.gaps.some(([after, before]) => after.compare(gap[1]) < 0 && before.compare(gap[0]) > 0),
    );
    if (left.length < open.length) used.push(donor);
    open = left;
  }
  if (open.length === 0) return { open, used };
  for await (const leaf of scanLeaves(fs, file, isLmdb ? 'lmdb' : 'bbolt')) {
    const tell = (problem: string) =>
      report?.({ file, offset: undefined, reason: `page ${leaf.page}: ${problem}` });
    if ('problem' in leaf) tell(leaf.problem);
    for (const row of 'rows' in leaf ? leaf.rows : []) {
      if (!isRevisionKey(row[0]) || !open.some((gap) => isIn(gap, row[0]))) continue;
      if (isSoundKeyRow(row)) await patch([row]);
      else tell(`the row ${row[0].toString('hex')} is not a KeyValue`);
    }
  }
  for (const donor of donors) await walk(donor, { rows: patch });
  return { open, used };
}

function isIn([after, before]: Gap, key: Buffer): boolean {
  return after.compare(key) < 0 && before.compare(key) > 0;
}

interface TreeVisitor {
  /** The rows are valid only during the call. */
  rows(rows: readonly Row[]): Promise<void> | undefined;
  gap?(gap: Gap): Promise<void>;
}

/** Passes the sound rows of a tree and the gaps between them, in their order. */
async function walk(
  view: DatabaseView,
  visitor: TreeVisitor,
): Promise<{ gaps: Gap[]; damage: Error | undefined; isPlaceUnknown: boolean }> {
  const gaps: Gap[] = [];
  let damage: Error | undefined;
  let [last, hasSkipped, isPlaceUnknown] = [START, false, false];
  const onDamage = (error?: Error): void => {
    damage ??= error;
    hasSkipped = true;
  };
  const endGap = (before: Buffer): Promise<void> | undefined => {
    hasSkipped = false;
    gaps.push([(gaps.length === MAX_GAPS ? gaps.pop()?.[0] : undefined) ?? last, before]);
    return visitor.gap?.([last, before]);
  };
  const take = async (rows: readonly Row[]): Promise<void> => {
    const [first, final] = [rows[0], rows.at(-1)];
    if (first === undefined || final === undefined) return;
    if (hasSkipped) await endGap(Buffer.from(first[0]));
    last = Buffer.from(final[0]);
    await visitor.rows(rows);
  };
  let database: Database | undefined;
  try {
    database = await openDatabase(view.fs, view.path);
    const bucket = await findBucket(database, 'key');
    if (bucket === undefined) onDamage();
    for await (const rows of bucket?.rows({ reuses: true, blocks: true, onDamage }) ?? []) {
      if (rows.every(isSoundKeyRow)) await take(rows);
      else for (const row of rows) await (isSoundKeyRow(row) ? take([row]) : onDamage());
    }
  } catch (error) {
    if (!isDatabaseDamage(error)) throw error;
    // After its last row, a tree of LMDB compares its totals.
    isPlaceUnknown = last !== START;
    onDamage(error);
  } finally {
    await database?.close();
  }
  if (hasSkipped) await endGap(END);
  return { gaps, damage, isPlaceUnknown };
}

/** Returns the readable rows of a damaged database in whose place a sound one has others. */
export function conflictingRows(
  damaged: DatabaseView,
  { fs, path }: DatabaseView,
  lastRevision: number,
): Promise<ReadonlyMap<KeyText, Buffer>> {
  return readDatabase(fs, path, async (sound) => {
    const comparison = new RowComparison(await openKeyspace(sound), 0, lastRevision);
    await walk(damaged, { rows: (rows) => comparison.take(rows) });
    await comparison.finish();
    return comparison.conflicts;
  });
}

/** Returns the rows that record compactions, or undefined if they cannot be read. */
export async function compactionMarks(view: DatabaseView): Promise<Row[] | undefined> {
  const meta = (await soundBuckets(view, ['meta']))?.get('meta');
  return meta?.filter(([, value]) => isRevisionKey(value));
}

/**
 * Copies the readable revisions of a damaged database to a new one, and returns its path.
 * @param report called at least once: for the first fault, and for what cannot be read
 */
export async function salvageDatabase(
  fs: Fs,
  path: string,
  directory: string,
  report: Report,
): Promise<string> {
  let isReported = false;
  const copy = await copySoundKeys(
    { fs, path },
    {
      isLmdb: await isLmdbFile(fs, path),
      donors: [],
      buckets: new Map([['meta', (await compactionMarks({ fs, path })) ?? []]]),
      directory,
      report: (damage) => {
        isReported = true;
        report(damage);
      },
    },
  );
  if (!isReported) report({ file: path, offset: undefined, reason: 'a row cannot be read' });
  return copy.path;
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
