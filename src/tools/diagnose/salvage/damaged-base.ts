import { isDeepStrictEqual } from 'node:util';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { Bucket, Row } from '../../../storage/backend/backend.js';
import type { EntryLog } from '../../logs/merged-log.js';
import {
  compareWithOutcomes,
  type OutcomeComparison,
} from '../../replay/examination/compare-with-outcomes.js';
import type { ExaminedDatabase } from '../../replay/examination/examine-database.js';
import {
  compactionMarks,
  copySoundKeys,
  type Donor,
  type SoundCopy,
  soundBuckets,
} from '../../replay/examination/sound-pages.js';
import type { DatabaseView } from '../../replay/state/replayed-file.js';
import { commitViews, hasLmdbName } from './file-views.js';
import { type Loss, Losses, rangeText } from './losses.js';

/** Buckets that make sense only together, and what their loss is called. Members are set anew. */
const GROUPS: readonly (readonly [readonly Bucket[], Loss['id']?, string?])[] = [
  [['meta']],
  [['cluster']],
  [['alarm']],
  [['lease'], 'leases', 'the leases'],
  [['auth', 'authRoles', 'authUsers'], 'authentication', 'the users and roles'],
];

/** The readable part of a damaged database. */
export interface DamagedBase extends DatabaseView {
  /** The last entry that it has. */
  readonly index: number;
  /** The highest revision of a put. */
  readonly revision: number;
  readonly used: readonly string[];
  readonly losses: Losses;
  readonly comparison: OutcomeComparison;
}

/**
 * Copies what is sound in a damaged database to a new database in `directory`.
 * @param others the damaged databases of other members, which have no later entries
 * @param older a sound database with an earlier state
 */
export async function copyDamagedBase(
  fs: Fs,
  [damaged, ...others]: readonly [ExaminedDatabase, ...ExaminedDatabase[]],
  older: DatabaseView | undefined,
  log: EntryLog | undefined,
  directory: string,
): Promise<DamagedBase> {
  const { path, verdict, agreement, position } = damaged;
  const damage = verdict?.isSound === false ? verdict.damage : undefined;
  const isLmdb = hasLmdbName(path);
  const [newest, ...commits] = await commitViews(fs, path);
  const marks = await compactionMarks(newest);
  const donors: Donor[] = older === undefined ? [] : [older];
  for (const other of others.filter((each) => !each.agreement?.hasSlipped)) {
    const [view] = await commitViews(fs, other.path);
    const isAlike = marks !== undefined && isDeepStrictEqual(await compactionMarks(view), marks);
    const isLevel =
      position !== undefined && other.position?.appliedIndex === position.appliedIndex;
    donors.unshift({ ...view, isAlike, isLevel });
  }
  const losses = new Losses();
  const level = donors.filter(({ isLevel }) => isLevel);
  const buckets = new Map<Bucket, readonly Row[]>();
  for (const group of GROUPS) {
    const isFaulty = group[0].some((bucket) => bucket === damage?.row?.bucket);
    const current = isFaulty ? level : [newest, ...level];
    const found = await readGroup(group, current, [...commits, ...donors], losses);
    for (const name of group[0]) buckets.set(name, found?.get(name) ?? []);
  }
  const copy = await copySoundKeys(newest, { isLmdb, donors, buckets, directory });
  const { lost, revision } = copy;
  const isEndUnknown = position === undefined || lost.some(({ high }) => high > revision);
  const hasSlipped = isEndUnknown || agreement?.hasSlipped === true;
  const upTo = position?.appliedIndex ?? log?.outline.lastIndex ?? 0;
  const lacksGuards = losses.all.length > 0;
  const comparison = await compareWithOutcomes(copy, log, upTo, { lost, hasSlipped, lacksGuards });
  noteLostRows(copy, comparison, losses);
  if (position === undefined) {
    const text = 'the database does not tell which entries it has, so some may be applied twice';
    losses.add('entries', text, revision);
  }
  if (
    agreement?.hasSlipped ||
    (comparison.hasSlipped && !hasSlipped && !lacksGuards && lost.length === 0)
  ) {
    const text =
      'the database has skipped or repeated entries, so clients have seen states that do not follow from each other. Keys that lack a write of the log are written again; check users and roles too';
    losses.add('entries', text, 0);
  }
  // Without checksums, rows that can be read do not prove that none is missing.
  const isUnexplained = !isLmdb && damage?.row === undefined && copy.used.length === 0;
  const reason =
    comparison.fault ?? agreement?.fault ?? (isUnexplained ? damage?.reason : undefined);
  if (reason !== undefined && losses.all.length === 0) {
    losses.add('revisions', `the effect of the damage to the database is unknown: ${reason}`, 0);
  }
  const found = Math.max(comparison.lastIndex, (log?.outline.firstIndex ?? 0) - 1);
  const used = [newest, ...copy.used].map((each) => `the sound pages of ${each.path}`);
  return { ...copy, index: position?.appliedIndex ?? found, revision, used, losses, comparison };
}

async function readGroup(
  [buckets, id, name]: (typeof GROUPS)[number],
  current: readonly DatabaseView[],
  earlier: readonly DatabaseView[],
  losses: Losses,
): ReturnType<typeof soundBuckets> {
  let found: Awaited<ReturnType<typeof soundBuckets>>;
  for (const view of current) found ??= await soundBuckets(view, buckets);
  const isDamaged = found === undefined;
  for (const view of earlier) found ??= await soundBuckets(view, buckets);
  if (!isDamaged || id === undefined) return found;
  const effect = id === 'leases' ? ', except for those that the log grants' : ': add them again';
  const fate = found === undefined ? `are lost${effect}` : 'are those of an earlier state';
  losses.add(id, `${name} are damaged in the database, and ${fate}`);
  return found;
}

function noteLostRows(
  { lost, isPlaceUnknown }: SoundCopy,
  { faults }: OutcomeComparison,
  losses: Losses,
): void {
  for (const { low, high } of lost) {
    const range = Number.isFinite(high)
      ? rangeText('revision', 'revisions', low, high)
      : `the revisions from ${low} on`;
    const text = `the database is damaged at ${range}: keys that were last changed or deleted then may be stale, missing or back`;
    losses.add('revisions', text, low - 1);
  }
  for (const { revision, row, reason } of faults) {
    if (row !== undefined) losses.uncertainKeys.add(row.key);
    const isExplained = lost.some(({ low, high }) => low <= revision && revision <= high);
    if (!isExplained) losses.add('revisions', `in the database, ${reason}`, revision - 1);
  }
  if (isPlaceUnknown) losses.add('revisions', 'the database has lost changes of unknown keys', 0);
}
