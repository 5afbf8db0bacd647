import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { checkRow } from '../../../member/bootstrap/take-over-rows.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import {
  type Backend,
  type Bucket,
  isStorableKey,
  type Row,
} from '../../../storage/backend/backend.js';
import { LMDB_FILE_NAME } from '../../../storage/backend/lmdb.js';
import {
  encodeMainRevision,
  isRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
} from '../../../storage/mvcc/revision-key.js';
import {
  findBucket,
  isDatabaseDamage,
  isLmdbFile,
  openDatabase,
  rowsOf,
} from '../../files/database/database.js';
import { scanLeaves } from '../../files/database/scan-keys.js';
import type { Bounds } from '../outcomes/outcome.js';
import { type DatabaseView, openScratchBackend } from '../state/replayed-file.js';
import { attempt, resultOf } from './examine-database.js';

/** A deletion that is further than this from the last readable put has a damaged revision. */
const MAX_FINAL_DELETIONS = 1_000_000;
/** More gaps than this count as one. */
const MAX_GAPS = 100;

type Report = (damage: { file: string; offset: number | undefined; reason: string }) => void;

/** Another database of the cluster, which may be damaged too. */
export interface Donor extends DatabaseView {
  /** Whether it has the same compaction, and so the same rows as far as it goes. */
  readonly isAlike?: boolean;
  /** Whether it also ends with the same entry. */
  readonly isLevel?: boolean;
}

export interface CopiedKeys {
  /** Revisions of which rows may be missing, or may be ones that a compaction had removed. */
  readonly lost: readonly Bounds[];
  /** The donors that had all rows of a damaged part. */
  readonly used: readonly Donor[];
  /** Whether the tree has lost rows or has outdated ones, in an unknown place. */
  readonly isPlaceUnknown: boolean;
  /** The highest revision of a put. */
  readonly revision: number;
}

/** The rows between two others. Undefined stands for an end of the bucket. */
type Gap = readonly [after: Buffer | undefined, before: Buffer | undefined];

function isIn([after, before]: Gap, key: Buffer): boolean {
  return (after?.compare(key) ?? -1) < 0 && (before?.compare(key) ?? 1) > 0;
}

/**
 * Copies the readable rows of the bucket `key`. The tree is read from both ends up to the damage.
 * The rows in between come from the donors, and else from all pages of the file, also free ones.
 */
export async function copySoundKeys(
  damaged: DatabaseView & { readonly isLmdb: boolean },
  donors: readonly Donor[],
  backend: Backend,
  report?: Report,
): Promise<CopiedKeys> {
  const { fs, path: file, isLmdb } = damaged;
  const tell = (reason: string, offset?: number) => report?.({ file, offset, reason });
  let revision = 0;
  const put = ([key, value]: Row): void => {
    backend.put('key', key, value);
    if (!isTombstoneKey(key)) revision = Math.max(revision, mainRevisionOf(key));
  };
  let gaps: Gap[] = [];
  const middle: [Buffer | undefined, Buffer | undefined] = [undefined, undefined];
  const copy = (side: 0 | 1) =>
    walk(damaged, side === 1, backend, (row, hasSkipped) => {
      if (!isIn(middle, row[0])) return false;
      if (hasSkipped) gaps.push(side === 0 ? [middle[0], row[0]] : [row[0], middle[1]]);
      put(row);
      middle[side] = row[0];
      return gaps.length < MAX_GAPS;
    });
  const forward = await copy(0);
  if (isDatabaseDamage(forward)) tell(forward.reason, forward.offset);
  const isPlaceUnknown =
    forward !== 'end' && (await copy(1)) === 'stopped' && forward !== 'stopped';
  if (forward !== 'end') gaps.push(middle);
  const used = new Set<Donor>();
  for (const donor of donors.filter(({ isAlike }) => isAlike)) {
    for (const gap of gaps) {
      if (!(await fill(gap, donor, backend, put))) continue;
      gaps = gaps.filter((each) => each !== gap);
      used.add(donor);
    }
  }
  const putLost = (row: Row): boolean => {
    if (gaps.some((gap) => isIn(gap, row[0]))) put(row);
    return true;
  };
  for await (const leaf of gaps.length > 0 ? scanLeaves(fs, file, isLmdb ? 'lmdb' : 'bbolt') : []) {
    if ('problem' in leaf) tell(`page ${leaf.page}: ${leaf.problem}`);
    for (const row of 'rows' in leaf ? leaf.rows.filter(([key]) => isRevisionKey(key)) : []) {
      if (isSoundKeyRow(row)) putLost(row);
      else tell(`page ${leaf.page}: the row ${row[0].toString('hex')} is not a KeyValue`);
    }
    await backend.backpressure();
  }
  for (const donor of gaps.length > 0 ? donors : []) {
    if ((await walk(donor, false, backend, putLost)) !== 'end')
      await walk(donor, true, backend, putLost);
  }
  const wild = [...backend.range('key', encodeMainRevision(revision + MAX_FINAL_DELETIONS))];
  for (const [key] of wild) backend.delete('key', key);
  if (wild.length > 0) gaps.push([encodeMainRevision(revision), undefined]);
  const lost = gaps.map(([after, before]) => ({
    low: after === undefined ? 1 : mainRevisionOf(after),
    high: before === undefined ? Number.POSITIVE_INFINITY : mainRevisionOf(before),
  }));
  return { lost, used: [...used], isPlaceUnknown, revision };
}

/** Returns whether a donor has led from one side of a gap to the other without damage. */
async function fill(
  gap: Gap,
  donor: Donor,
  backend: Backend,
  put: (row: Row) => void,
): Promise<boolean> {
  if (gap[1] === undefined && !donor.isLevel) return false;
  for (const reverse of [false, true]) {
    const [near, far] = reverse ? [gap[1], gap[0]] : gap;
    let isUnbroken = near === undefined;
    const end = await walk(donor, reverse, backend, (row, hasSkipped) => {
      isUnbroken = near?.equals(row[0]) || (isUnbroken && !hasSkipped);
      if (isIn(gap, row[0])) put(row);
      return far?.equals(row[0]) !== true;
    });
    if (isUnbroken && end === (far === undefined ? 'end' : 'stopped')) return true;
  }
  return false;
}

/** Passes the sound rows from one end of the tree, until it is damaged or `take` returns false. */
function walk(
  { fs, path }: DatabaseView,
  reverse: boolean,
  backend: Backend,
  take: (row: Row, hasSkipped: boolean) => boolean,
): Promise<'end' | 'stopped' | Error> {
  return attempt(async () => {
    const database = await openDatabase(fs, path);
    try {
      const bucket = await findBucket(database, 'key');
      if (bucket === undefined) throw new SyntaxError(`${path} has no bucket "key"`);
      let hasSkipped = false;
      for await (const rows of bucket.rows({ reverse })) {
        for (const row of rows) {
          const isSound = isSoundKeyRow(row);
          if (isSound && !take(row, hasSkipped)) return 'stopped';
          hasSkipped = !isSound;
        }
        await backend.backpressure();
      }
      return hasSkipped ? 'stopped' : 'end';
    } finally {
      await database.close();
    }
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
  const backend = await openScratchBackend(fs, directory);
  try {
    const damaged = { fs, path, isLmdb: await isLmdbFile(fs, path) };
    for (const row of (await compactionMarks(damaged)) ?? []) backend.put('meta', ...row);
    let isReported = false;
    await copySoundKeys(damaged, [], backend, (damage) => {
      isReported = true;
      report(damage);
    });
    if (!isReported) report({ file: path, offset: undefined, reason: 'a row cannot be read' });
  } finally {
    await backend.close();
  }
  return join(directory, LMDB_FILE_NAME);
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
