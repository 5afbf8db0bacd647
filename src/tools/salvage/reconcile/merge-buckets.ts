import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { differenceInRow } from '../../../member/replay/comparison/compare-buckets.js';
import { authChangeOf } from '../../../member/replay/outcomes/log-survey.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import { isOpaque } from '../../../member/replay/outcomes/outcome-pass.js';
import type { Bucket, Row } from '../../../storage/backend/backend.js';
import { MemoryBackend } from '../../../storage/backend/memory.js';
import { markScheduled, readCompactionMarks } from '../../../storage/mvcc/compaction-marks.js';
import type { EntryLog } from '../../../storage/offline/merged-log.js';
import { soundBuckets } from '../../replay/examination/sound-pages.js';
import type { Losses } from '../context/losses.js';
import type { Remains } from '../context/remains.js';
import { isBackup } from '../copies/backup-copies.js';
import { type Copy, indexOf } from '../copies/copy.js';
import { compareEvidence, confirmerOf, evidenceOf, isConfirmed } from './evidence.js';

/*
 * Merges everything in the copies except for the keys: leases, users, roles, alarms and the
 * database's own metadata. These buckets are small, so they are read into memory.
 */

/**
 * Buckets that are only usable together, such as users and their roles, and the words for their
 * loss.
 */
interface Group {
  readonly id: 'leases' | 'authentication';
  readonly name: string;
  readonly buckets: readonly Bucket[];
  readonly ifLost: string;
}

const GROUPS: readonly Group[] = [
  {
    id: 'leases',
    name: 'the leases',
    buckets: ['lease'],
    ifLost: ', except for those that the log grants',
  },
  {
    id: 'authentication',
    name: 'the users and roles',
    buckets: ['auth', 'authRoles', 'authUsers'],
    ifLost: ': add them again',
  },
];
/**
 * These buckets are not compared, but taken from the newest copy in which they can be read. The
 * list of members is not needed, because the result gets a new one when it is restored.
 */
const OTHER_BUCKETS: readonly Bucket[] = ['meta', 'cluster', 'alarm'];
/**
 * `evidenceOf` needs a row's revision, to see whether a source is proved at that revision. Leases,
 * users and roles have none, so they are given the lowest. They then count as proved only in a
 * source that checksums or the log prove as a whole.
 */
const BEFORE_ANY_CHANGE = 1;

/** For the leases, and for the users and roles: what confirms them, if anything does. */
export type Confirmers = Record<Group['id'], string | undefined>;

export interface MergedBuckets {
  readonly rows: ReadonlyMap<Bucket, readonly Row[]>;
  readonly confirmers: Confirmers;
}

/** The rows of one group of buckets in one copy. */
interface Reading {
  readonly copy: Copy;
  readonly rows: ReadonlyMap<Bucket, ReadonlyMap<KeyText, Buffer>>;
  /** What the log's entries between this copy and the newest one may have changed. */
  readonly changes: Changes;
}

interface Changes {
  readonly leases: ReadonlySet<KeyText> | 'any';
  readonly mayChangeUsers: boolean;
}

const NO_CHANGES: Changes = { leases: new Set(), mayChangeUsers: false };
const ANY_CHANGES: Changes = { leases: 'any', mayChangeUsers: true };

/**
 * Decides each lease, user and role by the same evidence as a row of a key. These rows change in
 * place, so an older copy can always confirm one, but can contradict it only if the log shows that
 * nothing has changed it since.
 * @param copies the newest state first
 */
export async function mergeBuckets(
  remains: Remains,
  copies: readonly [Copy, ...Copy[]],
  losses: Losses,
): Promise<MergedBuckets> {
  const rows = new Map<Bucket, readonly Row[]>();
  const confirmers: Confirmers = { leases: undefined, authentication: undefined };

  for (const group of GROUPS) {
    const readings = await readGroup(group, copies, remains.log);
    const decided = decideGroup(group, readings);
    for (const [bucket, each] of decided.rows) rows.set(bucket, each);
    remains.faults.push(...decided.differences.keys());
    for (const [text, isOpen] of decided.differences) if (isOpen) losses.add(group.id, text);
    noteOutdated(group, readings[0], losses);
    if (!losses.has(group.id)) confirmers[group.id] = decided.confirmer;
  }
  for (const bucket of OTHER_BUCKETS) {
    let found: readonly Row[] | undefined;
    for (const copy of copies) found ??= (await readBuckets(copy, [bucket]))?.get(bucket);
    rows.set(bucket, found ?? []);
  }
  const compactions = copies.map(({ compacted, revision }) =>
    compacted < revision ? compacted : 0,
  );
  rows.set('meta', withCompaction(rows.get('meta') ?? [], Math.max(...compactions)));
  return { rows, confirmers };
}

/** Reads a group from each copy in which it is undamaged. Those that are up to date come first. */
async function readGroup(
  group: Group,
  copies: readonly Copy[],
  log: EntryLog | undefined,
): Promise<Reading[]> {
  // A backup with stored changes has current leases, but only the users of its full backup, which
  // is a copy of its own.
  const able = copies.filter(
    (copy) => group.id === 'leases' || !isBackup(copy) || !copy.isExtended,
  );
  const readings: Reading[] = [];
  for (const copy of able) {
    const found = await readBuckets(copy, group.buckets);
    if (found === undefined) continue;
    const byKey = [...found].map(([bucket, all]) => {
      return [bucket, new Map(all.map(([key, value]) => [keyText(key), value]))] as const;
    });
    const changes = await changesBetween(copy, able[0] ?? copy, log);
    readings.push({ copy, rows: new Map(byKey), changes });
  }
  return readings.sort((a, b) => Number(isOutdated(a, group)) - Number(isOutdated(b, group)));
}

/** Adds a loss if no copy has a group, or if even the best one may lack later changes. */
function noteOutdated(group: Group, best: Reading | undefined, losses: Losses): void {
  if (best !== undefined && !isOutdated(best, group)) return;
  const fate = best
    ? `are those of an earlier state, from ${best.copy.name}`
    : `are lost${group.ifLost}`;
  losses.add(group.id, `${group.name} are damaged in the database, and ${fate}`);
}

async function readBuckets({ view, faultyBucket }: Copy, buckets: readonly Bucket[]) {
  return buckets.some((name) => name === faultyBucket) ? undefined : soundBuckets(view, buckets);
}

function isOutdated({ changes }: Reading, { id }: Group): boolean {
  const { leases, mayChangeUsers } = changes;
  return id === 'authentication' ? mayChangeUsers : leases === 'any' || leases.size > 0;
}

/**
 * Chooses each row of a group. `differences` has a sentence for each disagreement between copies,
 * with true if the evidence does not decide it. `confirmer` is set if all rows are confirmed.
 */
function decideGroup(group: Group, readings: readonly Reading[]) {
  const rows = new Map<Bucket, Row[]>();
  const differences = new Map<string, boolean>();
  const confirmers = new Set<string | undefined>();
  for (const bucket of group.buckets) {
    const keys = readings.flatMap((reading) => [...(reading.rows.get(bucket)?.keys() ?? [])]);
    const chosen: Row[] = [];
    // No row has an empty key. It is included to ask what confirms that no further rows exist,
    // which matters if the bucket is empty in all copies.
    for (const key of [...new Set(['', ...keys])].sort()) {
      const [best, ...others] = versionsOf(bucket, key, readings);
      if (best !== undefined) noteDifferences(bucket, best, others, differences);
      if (best?.value !== undefined) chosen.push([keyBytes(key), best.value]);
      const isSure = best !== undefined && isConfirmed(best.evidence);
      confirmers.add(isSure ? confirmerOf(best.holders, BEFORE_ANY_CHANGE) : undefined);
    }
    rows.set(bucket, chosen);
  }
  return {
    rows,
    differences,
    confirmer: confirmers.has(undefined) ? undefined : [...confirmers].at(-1),
  };
}

type BucketVersion = ReturnType<typeof versionsOf>[number];

/** Describes how the other versions of a row differ from the chosen one. */
function noteDifferences(
  bucket: Bucket,
  best: BucketVersion,
  others: readonly BucketVersion[],
  differences: Map<string, boolean>,
): void {
  for (const other of others) {
    const isTie = compareEvidence(best.evidence, other.evidence) === 0;
    // A copy that is known to be damaged is in the report already.
    const isReported = other.holders.every(({ condition }) => condition !== 'sound');
    if (isReported && !isTie) continue;
    const part = differenceInRow(bucket, best.value, other.value);
    const text = `${best.holders[0]?.name} and ${other.holders[0]?.name} differ in their ${part}`;
    differences.set(text, differences.get(text) === true || isTie);
  }
}

/** Returns the versions of a row that may be the current one, the best first. */
function versionsOf(bucket: Bucket, key: KeyText, readings: readonly Reading[]) {
  const isCurrent = ({ changes: { leases, mayChangeUsers } }: Reading): boolean =>
    bucket === 'lease' ? leases !== 'any' && !leases.has(key) : !mayChangeUsers;
  const groups: { value: Buffer | undefined; members: Reading[] }[] = [];
  for (const reading of readings) {
    const value = reading.rows.get(bucket)?.get(key);
    const same = groups.find((each) => differenceInRow(bucket, each.value, value) === undefined);
    if (same === undefined) groups.push({ value, members: [reading] });
    else same.members.push(reading);
  }
  const rivals = groups.filter(({ members }, at) => at === 0 || members.some(isCurrent));
  return rivals
    .map(({ value, members }) => {
      // A copy is outdated for this row if the log may have changed the row since. Such a copy
      // counts as a witness only if there is no rival version. Nor does it confirm that a row is
      // absent, because the row may be newer than the copy. The empty key (see `decideGroup`) is
      // exempt from that last rule.
      const countsOlder = rivals.length === 1 && (value !== undefined || key === '');
      const voters = members.filter((each, at) => at === 0 || countsOlder || isCurrent(each));
      const holders = voters.map(({ copy }) => copy);
      return { value, holders, evidence: evidenceOf(holders, BEFORE_ANY_CHANGE) };
    })
    .sort((a, b) => compareEvidence(a.evidence, b.evidence));
}

/** Reads from the log which leases and users may have changed between a copy and the newest one. */
async function changesBetween(
  copy: Copy,
  newest: Copy,
  log: EntryLog | undefined,
): Promise<Changes> {
  if (copy === newest) return NO_CHANGES;
  // If a copy has skipped or repeated entries, its index does not tell which entries it has.
  if (!copy.position || !newest.position || copy.condition === 'diverged') return ANY_CHANGES;
  if (!canShareLog(copy, newest)) return ANY_CHANGES;
  const from = Math.min(indexOf(copy), indexOf(newest)) + 1;
  const last = Math.max(indexOf(copy), indexOf(newest));
  // etcd 3.4, which stores no term, does not advance its stored index for entries that change no
  // key. Its database may so have later changes of leases and users, up to the end of the log.
  const isIndexExact = copy.position.term > 0 && newest.position.term > 0;
  const to = isIndexExact ? last : Math.max(last, log?.outline.lastIndex ?? 0);
  const leases = new Set<KeyText>();
  let [known, mayChangeUsers] = [0, false];
  await log?.entries(
    (entry) => {
      const logged = loggedRequestOf(entry);
      if (!isOpaque(logged) && entry.status !== 'uncertain') known += 1;
      mayChangeUsers ||= 'caller' in logged && authChangeOf(logged) !== undefined;
      if (logged.kind !== 'leaseGrant' && logged.kind !== 'leaseRevoke') return;
      const id = Buffer.alloc(8);
      id.writeBigInt64BE(logged.request.ID);
      leases.add(keyText(id));
    },
    { from, to },
  );
  return known > to - from ? { leases, mayChangeUsers } : ANY_CHANGES;
}

/**
 * Whether the indexes of two copies can refer to the same log. An entry makes at most one revision,
 * so a copy that is 100 revisions newer must be at least 100 entries further. If it is not, the
 * older copy is from before a restore, which has numbered the entries anew.
 */
function canShareLog(copy: Copy, newest: Copy): boolean {
  // A copy that has lost its last rows does not tell its revision.
  if (copy.condition === 'end-lost' || newest.condition === 'end-lost') return true;
  return newest.revision - copy.revision <= Math.max(0, indexOf(newest) - indexOf(copy));
}

/**
 * Returns the bucket `meta` with a compaction at `revision` or later. If rows come from a copy with
 * a later compaction, the history before that compaction is incomplete, and must not be served.
 */
function withCompaction(meta: readonly Row[], revision: number): Row[] {
  const backend = new MemoryBackend();
  for (const row of meta) backend.put('meta', ...row);
  const { scheduled = 0, finished = 0 } = readCompactionMarks(backend);
  if (revision > Math.max(scheduled, finished)) markScheduled(backend, revision);
  return [...backend.range('meta', Buffer.alloc(1))];
}
