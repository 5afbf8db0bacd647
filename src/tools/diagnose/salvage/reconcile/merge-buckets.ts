import { type KeyText, keyBytes, keyText } from '../../../../base/bytes.js';
import type { Bucket, Row } from '../../../../storage/backend/backend.js';
import { MemoryBackend } from '../../../../storage/backend/memory.js';
import { markScheduled, readCompactionMarks } from '../../../../storage/mvcc/compaction-marks.js';
import type { EntryLog } from '../../../logs/merged-log.js';
import { differenceInRow } from '../../../replay/examination/compare-buckets.js';
import { soundBuckets } from '../../../replay/examination/sound-pages.js';
import { authChangeOf } from '../../../replay/outcomes/log-survey.js';
import { loggedRequestOf } from '../../../replay/outcomes/logged-request.js';
import { isOpaque } from '../../../replay/outcomes/outcome-pass.js';
import { isBackup } from '../copies/backup-copies.js';
import { type Copy, indexOf } from '../copies/copy.js';
import type { Losses } from '../shared/losses.js';
import type { Remains } from '../shared/remains.js';
import { compareEvidence, confirmerOf, evidenceOf, isConfirmed } from './evidence.js';

/** Buckets that make sense only together, and what their loss is called. */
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
/** These come from the first copy that has them. A result gets its members when it is restored. */
const OTHER_BUCKETS: readonly Bucket[] = ['meta', 'cluster', 'alarm'];
/** These rows have no revision, so they are proved only by a source that is proved throughout. */
const BEFORE_ANY_CHANGE = 1;

/** For the leases, and for the users and roles: what confirms them, if anything does. */
export type Confirmers = Record<Group['id'], string | undefined>;

export interface MergedBuckets {
  readonly rows: ReadonlyMap<Bucket, readonly Row[]>;
  readonly confirmers: Confirmers;
}

/** A copy in which a group can be read. */
interface Reading {
  readonly copy: Copy;
  readonly rows: ReadonlyMap<Bucket, ReadonlyMap<KeyText, Buffer>>;
  /** What the entries between it and the newest state may have changed. */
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
    const readings: Reading[] = [];
    // The changes that are stored after a backup have leases, but no users.
    const able = copies.filter(
      (copy) => group.id === 'leases' || !isBackup(copy) || !copy.isExtended,
    );
    for (const copy of able) {
      const found = await readBuckets(copy, group.buckets);
      if (found === undefined) continue;
      const byKey = [...found].map(([bucket, all]) => {
        return [bucket, new Map(all.map(([key, value]) => [keyText(key), value]))] as const;
      });
      const changes = await changesBetween(copy, able[0] ?? copy, remains.log);
      readings.push({ copy, rows: new Map(byKey), changes });
    }
    readings.sort((a, b) => Number(isOutdated(a, group)) - Number(isOutdated(b, group)));
    const decided = decideGroup(group, readings);
    for (const [bucket, each] of decided.rows) rows.set(bucket, each);
    remains.faults.push(...decided.differences.keys());
    for (const [text, isOpen] of decided.differences) if (isOpen) losses.add(group.id, text);
    const [first] = readings;
    if (first === undefined || isOutdated(first, group)) {
      const fate = first
        ? `are those of an earlier state, from ${first.copy.name}`
        : `are lost${group.ifLost}`;
      losses.add(group.id, `${group.name} are damaged in the database, and ${fate}`);
    }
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

async function readBuckets({ view, faultyBucket }: Copy, buckets: readonly Bucket[]) {
  return buckets.some((name) => name === faultyBucket) ? undefined : soundBuckets(view, buckets);
}

function isOutdated({ changes }: Reading, { id }: Group): boolean {
  const { leases, mayChangeUsers } = changes;
  return id === 'authentication' ? mayChangeUsers : leases === 'any' || leases.size > 0;
}

/** `differences` tells of each whether it is still open. */
function decideGroup(group: Group, readings: readonly Reading[]) {
  const rows = new Map<Bucket, Row[]>();
  const differences = new Map<string, boolean>();
  const confirmers = new Set<string | undefined>();
  for (const bucket of group.buckets) {
    const keys = readings.flatMap((reading) => [...(reading.rows.get(bucket)?.keys() ?? [])]);
    const chosen: Row[] = [];
    // No row has an empty key. It stands for those that no copy has.
    for (const key of [...new Set(['', ...keys])].sort()) {
      const [best, ...others] = versionsOf(bucket, key, readings);
      const rivals = others.filter(
        (other) => best && compareEvidence(best.evidence, other.evidence) === 0,
      );
      for (const other of others) {
        // The damage of other copies has been named already.
        if (
          !rivals.includes(other) &&
          other.holders.every(({ condition }) => condition !== 'sound')
        )
          continue;
        const part = differenceInRow(bucket, best?.value, other.value);
        const text = `${best?.holders[0]?.name} and ${other.holders[0]?.name} differ in their ${part}`;
        differences.set(text, differences.get(text) === true || rivals.includes(other));
      }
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
      // An older state takes no side in a dispute, and does not show that a row was never added.
      const countsOlder = rivals.length === 1 && (value !== undefined || key === '');
      const voters = members.filter((each, at) => at === 0 || countsOlder || isCurrent(each));
      const holders = voters.map(({ copy }) => copy);
      return { value, holders, evidence: evidenceOf(holders, BEFORE_ANY_CHANGE) };
    })
    .sort((a, b) => compareEvidence(a.evidence, b.evidence));
}

async function changesBetween(
  copy: Copy,
  newest: Copy,
  log: EntryLog | undefined,
): Promise<Changes> {
  if (copy === newest) return NO_CHANGES;
  // The index of a copy that has slipped does not tell which entries it has.
  if (!copy.position || !newest.position || copy.condition === 'slipped') return ANY_CHANGES;
  const from = Math.min(indexOf(copy), indexOf(newest)) + 1;
  const last = Math.max(indexOf(copy), indexOf(newest));
  // The index of etcd 3.4 lags behind entries that change no key.
  const isIndexExact = copy.position.term > 0 && newest.position.term > 0;
  const to = isIndexExact ? last : Math.max(last, log?.outline.lastIndex ?? 0);
  const leases = new Set<KeyText>();
  let [known, mayChangeUsers] = [0, false];
  await log?.entries(
    (entry) => {
      const logged = loggedRequestOf(entry);
      if (!isOpaque(logged) && entry.status !== 'doubtful') known += 1;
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

/** Rows from a copy with a later compaction lack the history before it. */
function withCompaction(meta: readonly Row[], revision: number): Row[] {
  const backend = new MemoryBackend();
  for (const row of meta) backend.put('meta', ...row);
  const { scheduled = 0, finished = 0 } = readCompactionMarks(backend);
  if (revision > Math.max(scheduled, finished)) markScheduled(backend, revision);
  return [...backend.range('meta', Buffer.alloc(1))];
}
