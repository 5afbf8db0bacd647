import { join } from 'node:path';
import { keyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Backend, Bucket } from '../../../storage/backend/backend.js';
import { LMDB_FILE_NAME } from '../../../storage/backend/lmdb.js';
import { readDatabase } from '../../files/database/database.js';
import type { LogReader } from '../../logs/log-reader.js';
import { type Comparison, compareWithLog } from '../../replay/examination/compare-with-log.js';
import {
  type ExaminedDatabase,
  glanceAtDatabase,
} from '../../replay/examination/examine-database.js';
import { commitViews, hasLmdbName } from './file-views.js';
import { type Loss, Losses, rangeText } from './losses.js';
import { openScratchBackend } from './salvaged-state.js';
import { type CopiedKeys, copySoundKeys, type DatabaseView, soundBuckets } from './sound-pages.js';

/** Buckets that make sense only together, and what their loss is called. Members are set anew. */
const GROUPS: readonly {
  buckets: readonly Bucket[];
  loss?: readonly [Loss['id'], string, string];
}[] = [
  { buckets: ['meta'] },
  { buckets: ['cluster'] },
  { buckets: ['alarm'] },
  { buckets: ['lease'], loss: ['leases', 'the leases', 'keys that had a lease do not expire'] },
  {
    buckets: ['auth', 'authRoles', 'authUsers'],
    loss: ['authentication', 'the users and roles', 'add them again'],
  },
];

/** The readable part of a damaged database. */
export interface DamagedBase {
  /** The last entry that it has. */
  readonly index: number;
  /** The highest revision of a put. */
  readonly revision: number;
  readonly losses: Losses;
  readonly lacking: Comparison['lacking'];
}

/**
 * Copies what is sound in a damaged database to a new database in `directory`.
 * @param older a sound database with an earlier state, which fills in what it can
 */
export async function copyDamagedBase(
  fs: Fs,
  damaged: ExaminedDatabase,
  older: DatabaseView | undefined,
  log: LogReader | undefined,
  directory: string,
): Promise<DamagedBase> {
  const { path, verdict } = damaged;
  const damage = verdict?.isSound === false ? verdict.damage : undefined;
  const isLmdb = hasLmdbName(path);
  const views = (await commitViews(fs, path)).map((each) => ({ fs: each, path }));
  const [newest = { fs, path }, ...commits] = views;
  // Only the view can open a file that was cut off.
  const { position: stored } = await glanceAtDatabase(newest.fs, path);
  const position = damaged.position ?? (stored?.appliedIndex === 0 ? undefined : stored);
  const losses = new Losses();
  const copied = await withBackend(fs, directory, async (backend) => {
    const earlier = [...commits, ...(older === undefined ? [] : [older])];
    await copyGroups({ newest, earlier, faulty: damage?.row?.bucket }, backend, losses);
    return copySoundKeys({ ...newest, isLmdb }, older, backend);
  });
  const upTo = position?.appliedIndex ?? lastVerified(log);
  const comparison = await readDatabase(fs, join(directory, LMDB_FILE_NAME), (database) =>
    compareWithLog(fs, database, log, upTo, copied.lost),
  );
  await withBackend(fs, directory, async (backend) => {
    for (const { row } of comparison.faults) if (row) backend.delete('key', row.rowKey);
  });
  noteLostRows(copied, comparison, losses);
  if (position === undefined) {
    const text = 'the database does not tell which entries it has, so some may be applied twice';
    losses.add('entries', text, copied.revision);
  }
  // Without checksums, rows that can be read do not prove that none is missing.
  if (!isLmdb && damage !== undefined && damage.row === undefined && losses.all.length === 0) {
    losses.add(
      'revisions',
      `the effect of the damage to the database is unknown: ${damage.reason}`,
      0,
    );
  }
  const found = comparison.lastIndex ?? Math.max(0, (log?.outline.firstIndex ?? 0) - 1);
  const index = position?.appliedIndex ?? found;
  return { index, revision: copied.revision, losses, lacking: comparison.lacking };
}

function lastVerified(log: LogReader | undefined): number {
  return log?.outline.runs.findLast(({ isVerified }) => isVerified)?.lastIndex ?? 0;
}

async function withBackend<T>(
  fs: Fs,
  directory: string,
  work: (backend: Backend) => Promise<T>,
): Promise<T> {
  const backend = await openScratchBackend(fs, directory);
  try {
    const result = await work(backend);
    await backend.commit();
    return result;
  } finally {
    await backend.close();
  }
}

interface GroupSources {
  readonly newest: DatabaseView;
  readonly earlier: readonly DatabaseView[];
  /** A bucket of `newest` that has a wrong row. */
  readonly faulty: string | undefined;
}

async function copyGroups(
  { newest, earlier, faulty }: GroupSources,
  backend: Backend,
  losses: Losses,
): Promise<void> {
  for (const { buckets, loss } of GROUPS) {
    const isFaulty = buckets.some((bucket) => bucket === faulty);
    let found = isFaulty ? undefined : await soundBuckets(newest, buckets);
    const isDamaged = found === undefined;
    for (const view of earlier) found ??= await soundBuckets(view, buckets);
    for (const [bucket, rows] of found ?? []) {
      for (const [key, value] of rows) backend.put(bucket, key, value);
    }
    if (!isDamaged || loss === undefined) continue;
    const [id, name, effect] = loss;
    const fate = found === undefined ? `are lost: ${effect}` : 'are those of an earlier state';
    losses.add(id, `${name} are damaged in the database, and ${fate}`);
  }
}

function noteLostRows(
  { lost, isPlaceUnknown }: CopiedKeys,
  { faults, brokenHistory }: Comparison,
  losses: Losses,
): void {
  for (const { from, to } of lost) {
    const range = Number.isFinite(to)
      ? rangeText('revision', 'revisions', from, to)
      : `the revisions from ${from} on`;
    const text = `the database is damaged at ${range}: keys that were last changed or deleted then may be stale, missing or back`;
    losses.add('revisions', text, from - 1);
  }
  for (const { revision, row, reason } of faults) {
    if (row !== undefined) losses.uncertainKeys.add(keyText(row.key));
    const isExplained = lost.some(({ from, to }) => from <= revision && revision <= to);
    if (!isExplained) losses.add('revisions', `in the database, ${reason}`, revision - 1);
  }
  if (isPlaceUnknown) losses.add('revisions', 'the database has lost changes of unknown keys', 0);
  else if (brokenHistory !== undefined && !losses.hasLostChanges) {
    losses.add('revisions', `in the database, ${brokenHistory}`, 0);
  }
}
