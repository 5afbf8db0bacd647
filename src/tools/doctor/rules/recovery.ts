/**
 * Chooses the advice for a member whose data is damaged or lost. That depends on what else is left:
 * a member with intact peers gets their data, while the only member of a cluster, or a cluster that
 * is damaged everywhere, needs `salvage` or a backup.
 */

import { listText } from '../../../base/list-text.js';
import {
  besideOf,
  commandAt,
  fileCommand,
  installCommand,
  OTHER_FLAGS,
  salvageCommand,
  startCommand,
} from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from '../facts.js';
import { memberOf } from '../member-settings.js';
import { answering, isDown, nameOf } from '../member-state.js';
import { type ConfiguredMember, platformOf } from '../platform.js';
import { allOrNothing, procedure } from '../procedure.js';
import { membersBeside, rejoinProcedure, rejoinWithQuorum } from '../rejoin-steps.js';
import { startStep, stopAndStart } from '../settings-advice.js';
import { hasLeader, subjectsOf } from '../subjects.js';
import type { Advice, DraftVerdict, Procedure, Step } from '../verdict.js';
import {
  ALL_DAMAGED,
  donorsIn,
  LAST_RESORT,
  restoreClusterProcedure,
  restoreCommand,
} from './backup-steps.js';

const SALVAGE =
  'Build a new directory from all that is left. This says what is lost, if anything; with --backup it also uses an older backup';

/**
 * Gives the remedy for a damaged directory that loses least: the data of the other members, else
 * what `salvage` finds in the directory, and a backup only after that.
 */
export function recovery(
  facts: Facts,
  directory: DirectoryFacts,
  isRemoved: boolean,
): Omit<DraftVerdict, 'id'> {
  const { path, damage, lacksWalDirectory } = directory;
  const title = directory.isMismatched
    ? `The database in ${path} does not match its WAL`
    : `No member can safely start from ${path}`;
  const verdict = { title, evidence: damage };
  const found = { ...verdict, ...remedy(facts, directory, isRemoved) };
  const hasSettings = facts.settings?.some((settings) => settings.directory === path);
  if (lacksWalDirectory !== true || hasSettings) return found;
  const elsewhere = {
    text: 'If the member runs with --wal-dir, its WAL is not lost. Name that directory, and ignore the other steps',
    command: fileCommand(['doctor', path, '--wal-dir=WAL_DIR']),
    optional: true as const,
  };
  return { ...found, next: [allOrNothing(elsewhere, ...found.next)] };
}

/**
 * The steps of a verdict about damage. A title or evidence that is set here replaces the general
 * one that `recovery` gives.
 */
type Remedy = Pick<DraftVerdict, 'next'> & Partial<DraftVerdict>;

function remedy(facts: Facts, directory: DirectoryFacts, isRemoved: boolean): Remedy {
  const { clusterId, path, damage } = directory;
  const own = ownerOf(facts, directory);
  const members = own === undefined ? directory.members : membersBeside(facts, directory);
  const others = members.filter(({ id }) => id !== own?.id);
  const all = salvageable(facts, directory);
  const areAllDamaged =
    answering(facts).length === 0 &&
    all.length >= Math.max(2, members.length) &&
    all.every((each) => each.damage.length > 0);
  // All members are damaged, but some directories no longer say which member owns them. `donorsIn`
  // below matches directories to members by id and would miss this case, so it is handled here.
  if (areAllDamaged && all.some(({ self }) => self === undefined)) {
    const next = [salvageProcedure(facts, all[0] ?? directory, undefined, SALVAGE, all)];
    return { evidence: [...damage, ALL_DAMAGED], next };
  }
  if (own === undefined) return { next: unknownOwnerSteps(facts, directory, others.length) };
  if (isRemoved) return { next: [rejoinProcedure(facts, own, directory)] };
  if (others.length === 0) return { next: [singleMemberProcedure(facts, directory, own)] };
  const donors = donorsIn(facts, clusterId);
  if (donors.state === 'none') {
    const restore = restoreClusterProcedure(besideOf(path, 'new'), own, donors.members);
    const next = [allOrNothing(...clusterSalvageSteps(facts, directory, own), restore)];
    return { evidence: [...damage, ALL_DAMAGED], next };
  }
  const voters = others.filter(({ isLearner }) => !isLearner);
  const lost = lostMajority(facts, directory, members);
  if (lost !== undefined) return withoutMajority(facts, directory, lost);
  // Members with such damage go on serving, so one of them may lead, and would send it again.
  const mayGetDamage =
    directory.isMismatched && all.filter(({ isMismatched }) => isMismatched).length > 1;
  const rejoin = mayGetDamage ? rejoinWithQuorum : rejoinProcedure;
  const replace = replacementAmong(facts, directory, own, voters, rejoin);
  const next =
    donors.state === 'intact' || voters.length === 0
      ? [replace]
      : [allOrNothing(replace, LAST_RESORT)];
  if (mayGetDamage) {
    const text =
      'Start the other members. A replaced member gets the data of the leader, so transfer leadership to an intact one with `etcdkit move-leader`';
    return { next: [allOrNothing({ text }, ...next)] };
  }
  return withSelfRepair(facts, directory, own, voters.length, next);
}

/**
 * Returns the directories of the voters that cannot start, if they are several, and too many for
 * the rest to have quorum. No member can be removed then.
 */
function lostMajority(
  facts: Facts,
  directory: DirectoryFacts,
  members: readonly MemberFacts[],
): readonly DirectoryFacts[] | undefined {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const lost = salvageable(facts, directory).filter(
    ({ memberId, damage, isMismatched, isRepairable, isLogDamaged }) =>
      voters.some(({ id }) => id === memberId) &&
      damage.length > 0 &&
      !isMismatched &&
      (!isRepairable || isLogDamaged),
  );
  const isLost = lost.length > 1 && 2 * (voters.length - lost.length) <= voters.length;
  return isLost && lost.includes(directory) && !hasLeader(facts) ? lost : undefined;
}

/**
 * Returns the remedy if the intact voters are no majority: one of them becomes a cluster of its own.
 * The damaged directories are salvaged with it, since they may have writes that it has missed.
 */
function withoutMajority(
  facts: Facts,
  directory: DirectoryFacts,
  lost: readonly DirectoryFacts[],
): Remedy {
  const names = listText(lost.flatMap(({ self }) => (self ? nameOf(self) : [])).sort());
  const evidence = [...directory.damage, `${names} are damaged, so the others have no quorum`];
  const all = salvageable(facts, directory);
  const best = all.find(({ damage, self }) => damage.length === 0 && self?.isLearner === false);
  if (best?.self === undefined) {
    const text = 'Stop all members, and run the doctor on all their data directories, or on copies';
    const paths = all.map(({ path }) => path);
    return {
      evidence,
      next: [{ text, command: fileCommand(['doctor', ...paths, 'OTHER_DATA_DIR']) }],
    };
  }
  const text = `Stop all members, and build a single-member cluster for ${nameOf(best.self)} from all that is left of them`;
  const first = facts.directories.find((each) => lost.includes(each)) ?? directory;
  const together = [best, ...all.filter((each) => each !== best)];
  const salvage =
    first === directory
      ? salvageProcedure(facts, best, best.self, text, together)
      : { text: `First take the steps for ${first.path}` };
  const doctor = ['doctor', directory.path, ...walFlag(directory.walDirectory)];
  const join: Step = {
    text: 'Let the other members join it, one after the other. This prints the commands for this one',
    command: commandAt(facts, doctor, best.self.clientUrls.slice(0, 1)),
  };
  return { evidence, next: [allOrNothing(salvage, join)] };
}

/** Returns the steps for a directory that no longer says which of `memberCount` members owns it. */
function unknownOwnerSteps(
  facts: Facts,
  directory: DirectoryFacts,
  memberCount: number,
): readonly Advice[] {
  if (memberCount < 2) return [singleMemberProcedure(facts, directory)];
  const text =
    'Start it again while the others run: it repairs its WAL from them. Take the next steps only if it exits instead';
  const restart = directory.isRepairable && memberCount > 2 ? [{ text }] : [];
  return [procedure(['remove', 'empty'], [...restart, ...identifySteps(facts, directory)])];
}

/**
 * If an etcdkit member can repair the damage at its next start, advises that before `otherwise`.
 */
function withSelfRepair(
  facts: Facts,
  { path, isRepairable, isLogDamaged }: DirectoryFacts,
  own: MemberFacts,
  otherVoters: number,
  otherwise: readonly Advice[],
): Remedy {
  // Any other member can send a database. To repair a log, the other voters must be a majority
  // without this member.
  const lacksMajority = otherVoters < (own.isLearner ? 1 : 2);
  if (!isRepairable || (isLogDamaged && lacksMajority)) return { next: otherwise };
  const [part, source] = isLogDamaged ? ['log', 'the others'] : ['database', 'another member'];
  const others = hasLeader(facts) ? '' : ', and the others unless they run';
  const text = `Start ${nameOf(own)} again${others}: it repairs its ${part} from ${source}. Take the next steps only if it exits instead`;
  return {
    title: `The ${part} in ${path} is damaged`,
    next: [allOrNothing({ text }, ...otherwise)],
  };
}

/**
 * Returns the member that owns a directory. Of a member's files, only the log has its id. If the
 * log is lost and no settings name the directory, the owner is known only if exactly one member is
 * down.
 */
function ownerOf(
  facts: Facts,
  { path, memberId, self, members }: DirectoryFacts,
): MemberFacts | undefined {
  const settings = facts.settings?.find(({ directory }) => directory === path);
  const named =
    facts.members.find(({ id }) => id === memberId) ??
    self ??
    (settings && memberOf(facts, settings));
  if (named !== undefined || answering(facts).length === 0) return named;
  const down = facts.members.filter((member) => isDown(facts, member));
  return down.length === 1 && members.some(({ id }) => id === down[0]?.id) ? down[0] : undefined;
}

/**
 * Tells the user how to find out whose directory it is: by running the doctor beside the cluster.
 */
function identifySteps(facts: Facts, { path, members, walDirectory }: DirectoryFacts): Step[] {
  const endpoints = members.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const doctor = ['doctor', path, ...walFlag(walDirectory)];
  const names = listText(members.map(nameOf), 'or');
  return [
    {
      text: `It belongs to ${names}, and only its WAL recorded which. Replace that member: start it on an empty directory with --join and --replace, or use member remove and member add. While the others run, this prints the commands`,
      command: commandAt(facts, doctor, endpoints),
    },
    LAST_RESORT,
  ];
}

/** Returns the procedure that replaces a member whose data is lost or of no use. */
export function replacementProcedure(
  facts: Facts,
  own: MemberFacts,
  directory: DirectoryFacts | undefined,
): Procedure {
  const voters = facts.members.filter(({ id, isLearner }) => id !== own.id && !isLearner);
  if (own.clientUrls.length === 0) return rejoinProcedure(facts, own, directory);
  return replacementAmong(facts, directory, own, voters);
}

/**
 * Returns the procedure that replaces a member, by the number of other `voters`. Removing a member must
 * be committed by a majority that still counts that member. In a cluster of two, the other voter
 * alone is no majority, and must first be made a cluster of one.
 */
function replacementAmong(
  facts: Facts,
  directory: DirectoryFacts | undefined,
  own: MemberFacts,
  voters: readonly MemberFacts[],
  rejoin = rejoinProcedure,
): Procedure {
  const [first] = voters;
  if (first === undefined) {
    if (directory !== undefined && !directory.isEmpty)
      return salvageProcedure(facts, directory, own, SALVAGE);
    const command = restoreCommand(directory?.path ?? 'DATA_DIR', own, [own]);
    return procedure(
      ['restore'],
      [{ text: 'No other voter has the data, so restore a backup', command }],
    );
  }
  // A cluster that does not list the member, as after a salvage, has quorum without it.
  const isUnlisted = hasLeader(facts) && facts.members.every(({ id }) => id !== own.id);
  if (voters.length > 1 || own.isLearner || isUnlisted) return rejoin(facts, own, directory);
  const text = `${nameOf(first)} has no quorum without ${nameOf(own)}. Stop it, run \`etcdkit salvage\` on its data directory, and start it on the result, which has no other members. With --force-new-cluster it could lose its last writes`;
  return allOrNothing(
    procedure(['restore'], [{ text }]),
    rejoinWithQuorum({ ...facts, members: [first] }, own, directory),
  );
}

/** Returns the member of a directory if a platform starts it, so that no command line of etcd does. */
function managedMember(facts: Facts, directory: DirectoryFacts): ConfiguredMember | undefined {
  const owner = subjectsOf(facts).find(
    (each) => each.directory === directory || each.member?.id === directory.memberId,
  );
  const member = { name: 'the member', ...owner, directory };
  return platformOf(member) === undefined ? undefined : member;
}

function walFlag(walDirectory: string | undefined): string[] {
  return walDirectory === undefined ? [] : [`--wal-dir=${walDirectory}`];
}

/**
 * Returns the procedure that salvages the directories `all` into a new one, and starts the member on it.
 */
function salvageProcedure(
  facts: Facts,
  directory: DirectoryFacts,
  own: MemberFacts | undefined,
  text: string,
  all = [directory],
): Procedure {
  const { path, place } = directory;
  const to = besideOf(path, 'new');
  const command = salvageCommand(all, to);
  const salvage: Step = { text, command };
  const managed = managedMember(facts, directory);
  if (managed !== undefined && place !== undefined) {
    const [stop, start] = stopAndStart(managed);
    const text = `Put the result in place. The old files stay in ${place.keptIn}`;
    return procedure(
      ['restore', 'empty'],
      [stop, salvage, { text, command: installCommand(to, directory, place) }, start],
    );
  }
  // If the member is unknown, so is its start command. `salvage` prints that command itself.
  if (own === undefined) return procedure(['restore'], [salvage]);
  if (place?.isFixed) {
    const text = `Put the result in place, and start the member as before, for example through its service. The old files stay in ${place.keptIn}`;
    return procedure(
      ['restore', 'empty'],
      [salvage, { text, command: installCommand(to, directory, place) }],
    );
  }
  const start = startCommand({ ...directory, path: to, walDirectory: undefined }, own);
  return procedure(
    ['restore'],
    [salvage, { text: `Start the member there, ${OTHER_FLAGS}`, command: start }],
  );
}

/** Returns the procedure for the only member of a cluster: salvage, or else restore a backup. */
function singleMemberProcedure(
  facts: Facts,
  directory: DirectoryFacts,
  own?: MemberFacts,
): Procedure {
  const to = besideOf(directory.path, 'new');
  const then = own === undefined ? '' : ', and then take the steps after the salvage';
  return allOrNothing(salvageProcedure(facts, directory, own, SALVAGE), {
    text: `Only if too little is left, move ${to} away, restore a backup instead${then}`,
    command: restoreCommand(to, own, own === undefined ? [] : [own]),
    optional: true,
  });
}

/**
 * Returns one member's steps if all members are damaged. Their directories are salvaged together,
 * into a new directory for the member that has the most data. The other members then join that one.
 */
function clusterSalvageSteps(
  facts: Facts,
  directory: DirectoryFacts,
  own: MemberFacts,
): readonly Advice[] {
  const all = salvageable(facts, directory);
  const [best = directory] = all;
  const otherwise: Step = {
    text: 'Only if too little is left, take the next step instead',
    optional: true,
  };
  if (best !== directory) {
    const text = `Salvage all members together, as the steps for ${best.path} say, and let ${nameOf(own)} join the result on an empty directory with --join`;
    return [{ text }, otherwise];
  }
  const text = 'Stop all members, and build a single-member cluster from all that is left of them';
  return [salvageProcedure(facts, directory, own, text, all), otherwise];
}

/**
 * Returns the stopped directories of the same cluster as `directory`, at most one for each member.
 * Those that know their member come first, and among them the one with the most data.
 */
export function salvageable(facts: Facts, directory: DirectoryFacts): DirectoryFacts[] {
  return facts.directories
    .filter((each) => !each.isInUse && !each.isEmpty && isOfSameCluster(each, directory))
    .sort((a, b) => +!a.self - +!b.self || (b.reach ?? 0) - (a.reach ?? 0))
    .filter(
      ({ self }, at, all) => !self || all.findIndex((each) => each.self?.id === self.id) === at,
    );
}

/**
 * Whether two directories are of the same cluster. A directory that has lost its log has no cluster
 * id. The two then count as one cluster if their lists of members have a member in common.
 */
function isOfSameCluster(a: DirectoryFacts, b: DirectoryFacts): boolean {
  if (a.clusterId !== '' && b.clusterId !== '') return a.clusterId === b.clusterId;
  return a === b || a.members.some(({ id }) => b.members.some((member) => member.id === id));
}

/**
 * Reports damage in an old part of the log, which a start does not read. The member loses nothing,
 * but the damage shows that its disk has corrupted data.
 */
export function oldDamage(facts: Facts, directory: DirectoryFacts): readonly DraftVerdict[] {
  const { path, self, oldDamage: evidence = [] } = directory;
  if (evidence.length === 0) return [];
  const text =
    'The member starts with all its data, and eventually purges the file. Check the disk';
  const managed = managedMember(facts, directory);
  return [
    {
      id: 'history-damaged',
      title: `An old part of the log in ${path} is damaged`,
      evidence,
      next: managed
        ? [{ text }, startStep(managed, 'start')]
        : [
            {
              text: `${text}, and start the member ${OTHER_FLAGS}`,
              command: self && startCommand(directory, self),
            },
          ],
    },
  ];
}
