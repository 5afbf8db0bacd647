import { crc32c } from '../../../base/crc32c.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { ToolError } from '../../../base/tool-error.js';
import { formatId } from '../../../member/membership/member.js';
import { differentPart } from '../../../member/replay/comparison/compare-buckets.js';
import {
  compareDatabases,
  type Difference,
  differenceText,
} from '../../../member/replay/comparison/row-comparison.js';
import { authChangeOf } from '../../../member/replay/outcomes/log-survey.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import { isOpaque } from '../../../member/replay/outcomes/outcome-pass.js';
import { rowsOf } from '../../../storage/offline/database.js';
import { lastSoundIndex, restoreOf } from '../../../storage/offline/log-coverage.js';
import { type EntryLog, mergeLogs } from '../../../storage/offline/merged-log.js';
import { readDatabase } from '../../files/database/database.js';
import { type ExaminedDatabase, uncheckedRevisionOf } from './examine-database.js';
import type { OpenMember } from './examine-member.js';

/*
 * Compares the files of several stopped members with each other, for `doctor`, `pick-survivor` and
 * `salvage`: whether they belong to one history of one cluster, where their databases differ, and
 * which side of a difference is right.
 */

/** Number of common entries that are compared byte by byte. */
const COMPARED_ENTRIES = 20;

/** A database, and what the user calls it. */
export interface NamedDatabase {
  readonly fs: Fs;
  readonly name: string;
  readonly examined: ExaminedDatabase;
}

/** How the databases of two members differ. */
export interface DatabasePair extends Difference {
  readonly sides: readonly [NamedDatabase, NamedDatabase];
  /** Such as `users`, if they differ in another part than their keys. */
  readonly part?: string | undefined;
  /**
   * Whether that difference is a fault, because none of the entries that only one side has can
   * explain it.
   */
  readonly isPartWrong?: boolean;
}

export function indexOf({ examined }: Pick<NamedDatabase, 'examined'>): number {
  return examined.position?.appliedIndex ?? 0;
}

export function revisionOf({ verdict }: ExaminedDatabase): number {
  return verdict?.isSound === true ? verdict.checked.revision : 0;
}

/** Compares each pair of databases, apart from those that have unreadable rows. */
async function comparePairs(
  databases: readonly NamedDatabase[],
  log: EntryLog | undefined,
): Promise<DatabasePair[]> {
  const readable = databases.filter(
    ({ examined }) => examined.verdict?.isSound && examined.position,
  );
  const view = ({ fs, examined }: NamedDatabase) => ({ fs, path: examined.path });
  const pairs: DatabasePair[] = [];
  for (const [at, a] of readable.entries()) {
    for (const b of readable.slice(at + 1)) {
      const difference = await compareDatabases(view(a), view(b), indexOf(a) - indexOf(b));
      pairs.push({ ...difference, ...(await compareParts(a, b, log)), sides: [a, b] });
    }
  }
  return pairs;
}

/** Compares leases, users and roles. The entries that only one side has may have changed them. */
async function compareParts(
  a: NamedDatabase,
  b: NamedDatabase,
  log: EntryLog | undefined,
): Promise<Pick<DatabasePair, 'part' | 'isPartWrong'>> {
  // etcd 3.4 stores no term, and does not advance its stored index for entries that change no key.
  // Its database may so have changes of leases and users from any later entry.
  const isIndexExact = [a, b].every(({ examined }) => examined.position?.term);
  const from = Math.min(indexOf(a), indexOf(b)) + 1;
  const to = isIndexExact ? Math.max(indexOf(a), indexOf(b)) : Number.POSITIVE_INFINITY;
  const leases = new Set<bigint>();
  let harmless = 0;
  await log?.entries(
    (entry) => {
      const logged = loggedRequestOf(entry);
      if (logged.kind === 'leaseGrant' || logged.kind === 'leaseRevoke')
        leases.add(logged.request.ID);
      const mayChangeUsers = isOpaque(logged) || ('caller' in logged && authChangeOf(logged));
      if (!mayChangeUsers && entry.status !== 'uncertain') harmless += 1;
    },
    { from, to },
  );
  const reader =
    ({ fs, examined }: NamedDatabase) =>
    async (bucket: string) => {
      const rows = await readDatabase(fs, examined.path, (database) => rowsOf(database, bucket));
      return rows.filter(([id]) => bucket !== 'lease' || !leases.has(id.readBigInt64BE()));
    };
  const part = await differentPart(reader(a), reader(b), 'member');
  return { part, isPartWrong: part !== undefined && harmless > to - from };
}

/**
 * Returns the revision from which two members differ for certain, or undefined. A difference in
 * users or leases has no revision, and counts as one from the beginning.
 */
function forkOf({ revision, isPartWrong }: DatabasePair): number | undefined {
  return revision ?? (isPartWrong ? 1 : undefined);
}

export function pairText(pair: DatabasePair): string {
  const where = pair.revision === undefined ? `in their ${pair.part}` : differenceText(pair);
  return `${pair.sides[0].name} and ${pair.sides[1].name} differ ${where}`;
}

/**
 * Returns the differences in which the database `own` may be the wrong side. A difference is not
 * held against `own` if the other database is known to be damaged, if the log or checksums prove
 * the revision only for `own`, or if a third member agrees with `own`.
 */
export function disputesOf(own: NamedDatabase, pairs: readonly DatabasePair[]): DatabasePair[] {
  const mine = pairs.filter(({ sides }) => sides.includes(own));
  return mine.filter((pair) => {
    const [{ sides }, revision] = [pair, forkOf(pair)];
    const other = sides[0] === own ? sides[1] : sides[0];
    if (revision === undefined || other.examined.fault !== undefined) return false;
    const isProved = ({ examined }: NamedDatabase) =>
      examined.fault === undefined && uncheckedRevisionOf(examined) < revision;
    if (isProved(own) !== isProved(other)) return isProved(other);
    const confirms = (third: DatabasePair): boolean =>
      pair.revision === undefined ? third.part === undefined : third.confirmed >= revision;
    return !mine.some((third) => third.revision === undefined && confirms(third));
  });
}

/**
 * Refuses directories of different clusters, and two directories of the same member.
 * @param hint what to do about the latter
 * @throws ToolError
 */
export async function requireOneHistory(
  members: readonly OpenMember[],
  hint: string,
): Promise<void> {
  const mismatch = await mismatchOf(members);
  if (mismatch !== undefined) throw new ToolError('invalid-argument', mismatch);
  for (const { self, files } of members) {
    const first = members.find((each) => each.self?.id === self?.id)?.files;
    if (self === undefined || first === files) continue;
    const message = `${first?.dataDirectory} and ${files.dataDirectory} belong to the same member`;
    throw new ToolError('invalid-argument', message, { hint });
  }
}

/** Says why members do not share one history; undefined if nothing shows that. */
export async function mismatchOf(members: readonly OpenMember[]): Promise<string | undefined> {
  const ids = new Set(members.flatMap(({ reader }) => reader?.outline.identity.clusterId || []));
  if (ids.size > 1) {
    return `the directories belong to different clusters: ${[...ids].map(formatId).join(', ')}`;
  }
  for (const a of members) {
    for (const b of members.filter((each) => each !== a)) {
      const both = `${a.files.dataDirectory} and ${b.files.dataDirectory}`;
      if (isStranger(a, b)) return `${both} belong to different clusters`;
      if (
        isRestoredSince(a, b) ||
        (a.reader && b.reader && (await haveForked(a.reader, b.reader)))
      ) {
        return `${both} have different histories, as before and after a restore of their cluster`;
      }
    }
  }
  return undefined;
}

/**
 * Whether a member whose log names no cluster belongs to another cluster than `other`. Only its
 * list of members can tell.
 */
function isStranger({ reader, members }: OpenMember, other: OpenMember): boolean {
  const known = [...other.loggedIds, ...other.members.map(({ id }) => id)];
  if (reader?.outline.identity.clusterId || members.length === 0 || known.length === 0)
    return false;
  return !members.some(({ id }) => known.includes(id));
}

/**
 * Whether the cluster of `a` was restored after `b` had last run. A restore with the same flags
 * keeps all ids, but numbers the entries anew, so `a` has a higher revision at a lower index.
 */
function isRestoredSince(a: OpenMember, b: OpenMember): boolean {
  if (a.reader === undefined || restoreOf(a.reader.outline) === undefined) return false;
  if (b.reader?.outline.beginsEmpty && b.reader.outline.lastTerm > 1) return true;
  const [one, other] = [a.database, b.database];
  const overlaps =
    (b.reader?.outline.firstIndex || Number.POSITIVE_INFINITY) <= a.reader.outline.lastIndex;
  if (overlaps || !one || !other || one.fault || other.fault) return false;
  return (
    indexOf({ examined: one }) < indexOf({ examined: other }) && revisionOf(one) > revisionOf(other)
  );
}

/** Whether two logs differ in the last entries that both call committed. */
async function haveForked(a: EntryLog, b: EntryLog): Promise<boolean> {
  const ends = [a, b].flatMap(({ outline }) => [outline.hardState.commit, outline.lastIndex]);
  const to = Math.min(...ends);
  const checksums = new Map<number, number>();
  let hasForked = false;
  for (const log of [a, b]) {
    await log.entries(
      ({ index, term, data, isVerified, status }) => {
        // Entries of term 1 are not replicated: each member of a new cluster writes its own.
        if (!isVerified || status !== 'committed' || term === 1) return;
        const checksum = crc32c(data, term);
        hasForked ||= (checksums.get(index) ?? checksum) !== checksum;
        checksums.set(index, checksum);
      },
      { from: to - COMPARED_ENTRIES, to },
    );
  }
  return hasForked;
}

/** Compares the databases that a start of each member would use. */
export async function compareMembers(
  fs: Fs,
  members: readonly OpenMember[],
): Promise<{ readonly differences: DatabasePair[]; readonly disputed: string[] }> {
  const named = members.flatMap(({ files, database: examined, isDatabaseForeign }) =>
    examined && !isDatabaseForeign && !files.isInUse
      ? { fs, name: files.dataDirectory, examined }
      : [],
  );
  const pairs = await comparePairs(named, mergeLogs(members.flatMap(({ reader }) => reader ?? [])));
  return {
    differences: pairs.filter(forkOf),
    disputed: named.filter((each) => disputesOf(each, pairs).length > 0).map(({ name }) => name),
  };
}

/**
 * Returns the index of the last entry whose state can be rebuilt from a member's own files: from
 * its database, and the entries that follow it in the log without a gap.
 */
export function reachOf({ database, isDatabaseForeign, reader }: OpenMember): number {
  const isUsable = database !== undefined && database.fault === undefined && !isDatabaseForeign;
  const index = isUsable ? indexOf({ examined: database }) : 0;
  return reader && (index > 0 || reader.outline.beginsEmpty)
    ? lastSoundIndex(reader.outline, index)
    : index;
}
