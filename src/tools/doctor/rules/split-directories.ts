/**
 * The doctor's rule for stopped members whose data directories are each intact, but do not form one
 * cluster. If members run, `clusters.ts` compares each directory with them instead.
 */

import { listText } from '../../../base/list-text.js';
import { commandAt, fileCommand } from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from '../facts.js';
import { nameOf } from '../member-state.js';
import { allOrNothing, asOptional } from '../procedure.js';
import { rejoinWithQuorum, startOn } from '../rejoin-steps.js';
import { shareAddress } from '../urls.js';
import { type Advice, type DraftVerdict, OBSERVED, type Rule, type Step } from '../verdict.js';

const EMPTY_STORE_REVISION = 1;

/** A directory on which its member would start. */
type Startable = DirectoryFacts & { readonly self: MemberFacts };

/** A directory that stands in the place of a member of a cluster to which it does not belong. */
interface Split {
  /** Directories that belong together, one for each member. The first has the latest entries. */
  readonly group: Group;
  /** The member as the group lists it. */
  readonly expected: MemberFacts;
  readonly outsider: Startable;
}

type Group = readonly [Startable, ...Startable[]];

export const splitDirectories: Rule = (facts) =>
  splitsOf(facts).map((split) => verdictOf(facts, split));

/**
 * Whether a difference in keys is with a directory that has left the cluster. That is no corruption,
 * and only the user can choose which side to keep.
 */
export function isExplainedBySplit(facts: Facts, difference: string): boolean {
  return splitsOf(facts).some(({ outsider }) => outsider.differences?.includes(difference));
}

function splitsOf(facts: Facts): readonly Split[] {
  if (facts.clusterId !== undefined) return [];
  const all = facts.directories.filter(isStartable);
  const splits: Split[] = [];
  const judged = new Set<Startable>();
  for (const group of groupsOf(all)) {
    // A split is reported once, as the larger side sees it.
    if (group.some((each) => judged.has(each))) continue;
    for (const expected of group[0].members) {
      const candidates = all.filter((each) => isAt(each, expected));
      for (const each of candidates) judged.add(each);
      // Beside a directory that fits, another one of the same member is only a copy.
      const [outsider] = candidates;
      if (outsider && candidates.every((each) => conflictOf(group[0], each) !== undefined)) {
        splits.push({ group, expected, outsider });
      }
    }
  }
  return splits;
}

function isStartable(directory: DirectoryFacts): directory is Startable {
  return directory.self !== undefined && directory.damage.length === 0 && !directory.isRemoved;
}

function isAt({ self }: Startable, member: MemberFacts): boolean {
  return shareAddress(self.peerUrls, member.peerUrls);
}

/** Sorts directories into groups that belong together, the largest first. */
function groupsOf(all: readonly Startable[]): readonly Group[] {
  const groups: [Startable, ...Startable[]][] = [];
  for (const directory of all.toSorted((a, b) => (b.lastIndex ?? 0) - (a.lastIndex ?? 0))) {
    const group = groups.find(([first]) => conflictOf(first, directory) === undefined);
    if (group === undefined) groups.push([directory]);
    else if (!group.some((each) => isAt(each, directory.self))) group.push(directory);
  }
  return groups.sort((a, b) => b.length - a.length || b[0].members.length - a[0].members.length);
}

/** Says why two directories cannot be in one cluster; undefined if nothing shows that. */
function conflictOf(one: Startable, other: Startable): string | undefined {
  if (one.clusterId && other.clusterId && one.clusterId !== other.clusterId) {
    return `their cluster IDs are ${one.clusterId} and ${other.clusterId} (cluster ID mismatch)`;
  }
  // `directories.ts` reports a member that has lost its data, and has not served since.
  if (one.isBlank || other.isBlank) return undefined;
  if (one.foreignPaths?.includes(other.path) || other.foreignPaths?.includes(one.path)) {
    return 'they have the same cluster ID, but different histories';
  }
  return hasDropped(one, other) || hasDropped(other, one)
    ? 'one has continued as a single-member cluster, but the other still lists it as a member'
    : undefined;
}

/** `--force-new-cluster` keeps the cluster id and the log, and appends the removal of all others. */
function hasDropped(survivor: Startable, other: Startable): boolean {
  const isLater = (survivor.lastIndex ?? 0) > (other.lastIndex ?? 0);
  return isLater && survivor.members.length === 1 && other.members.length > 1;
}

function verdictOf(facts: Facts, split: Split): DraftVerdict {
  const { group, expected, outsider } = split;
  const paths = listText(group.map(({ path }) => path));
  return {
    id: 'other-cluster',
    premises: [OBSERVED],
    members: [nameOf(expected)],
    title: `${outsider.path} belongs to a different cluster than ${paths}, so do not start them together`,
    evidence: [
      ...[group[0], outsider].map(directoryText),
      conflictOf(group[0], outsider) ?? [],
      'the usual causes are an empty member that bootstrapped instead of joining, a restore of only some members, and --force-new-cluster',
    ].flat(),
    next: remedy(facts, split),
  };
}

function directoryText({ path, members, revision }: Startable): string {
  const position = revision === undefined ? '' : `, at revision ${revision}`;
  return `${path} belongs to a cluster of ${listText(members.map(nameOf).sort())}${position}`;
}

/**
 * The smaller side may be a deliberate restore, or have the latest writes. So the doctor chooses a
 * side only if the other has never had a key.
 */
function remedy(facts: Facts, { group, expected, outsider }: Split): readonly Advice[] {
  const [{ members, path }] = group;
  const compare: Step = {
    text: 'Compare their keys, and choose the cluster to keep',
    command: fileCommand(['diff', path, outsider.path]),
  };
  const askAgain: Step = {
    text: 'Start only the members of that cluster. Once they are serving, run the doctor on them and the other directories',
    command: commandAt(facts, ['doctor', 'DATA_DIR'], ['RUNNING_MEMBERS']),
    optional: true,
  };
  const voters = members.filter(({ isLearner }) => !isLearner);
  const present = voters.filter((voter) => group.some((each) => isAt(each, voter)));
  if (2 * present.length <= voters.length) return [compare, askAgain];

  const replacement = allOrNothing(
    ...group.map((directory) => startOn(facts, directory, directory.self)),
    rejoinWithQuorum({ ...facts, members }, expected, outsider),
  );
  const { revision } = outsider;
  if (revision !== undefined && revision <= EMPTY_STORE_REVISION) return [replacement];
  const names = listText(group.map(({ self }) => nameOf(self)));
  const text = `To keep the data in ${outsider.path}, leave ${names} stopped. To keep theirs, take the next steps: what was written to ${nameOf(expected)} alone then stays only in its old data`;
  return [compare, asOptional(allOrNothing({ text }, replacement))];
}
