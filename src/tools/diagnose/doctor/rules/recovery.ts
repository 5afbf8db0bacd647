import {
  answering,
  besideOf,
  commandLine,
  endpointsFlag,
  installCommand,
  nameOf,
  OTHER_FLAGS,
  rejoinSteps,
  salvageCommand,
  startCommand,
} from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from '../facts.js';
import { memberOf } from '../member-settings.js';
import { isDown } from '../member-state.js';
import { hasLeader } from '../subjects.js';
import type { Step, Verdict } from '../verdict.js';
import {
  ALL_DAMAGED,
  LAST_RESORT,
  restoreClusterStep,
  restoreCommand,
  sourcesIn,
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
): Omit<Verdict, 'id'> {
  const { path, damage, lacksWalDirectory } = directory;
  const verdict = { title: `No member can start with ${path}`, evidence: damage };
  const found = { ...verdict, ...remedy(facts, directory, isRemoved) };
  const hasSettings = facts.settings?.some((settings) => settings.directory === path);
  if (lacksWalDirectory !== true || hasSettings) return found;
  const elsewhere = {
    text: 'If the member runs with --wal-dir, its log is not lost. Name that directory, and ignore the other steps',
    command: commandLine(['etcdkit', 'doctor', path, '--wal-dir=WAL_DIR']),
    optional: true as const,
  };
  return { ...found, next: [elsewhere, ...found.next] };
}

function remedy(
  facts: Facts,
  directory: DirectoryFacts,
  isRemoved: boolean,
): Pick<Verdict, 'next'> & Partial<Verdict> {
  const { clusterId, path, damage, isRepairable, isLogDamaged } = directory;
  const own = ownerOf(facts, directory);
  const members = facts.members.length > 0 && own !== undefined ? facts.members : directory.members;
  const others = members.filter(({ id }) => id !== own?.id);
  const all = salvageable(facts, directory);
  const areAllDamaged =
    answering(facts).length === 0 &&
    all.length >= Math.max(2, members.length) &&
    all.every((each) => each.damage.length > 0);
  if (areAllDamaged && all.some(({ self }) => self === undefined)) {
    const next = salvageSteps(all[0] ?? directory, undefined, SALVAGE, all);
    return { evidence: [...damage, ALL_DAMAGED], next };
  }
  if (own === undefined) {
    if (others.length < 2) return { next: aloneSteps(directory) };
    const text =
      'Start it again while the others run: it repairs its log from them. Take the next steps only if it exits instead';
    const restart = isRepairable && others.length > 2 ? [{ text }] : [];
    return { next: [...restart, ...identifySteps(facts, directory)] };
  }
  const rejoin = rejoinSteps(facts, own, directory);
  if (isRemoved) return { next: rejoin };
  if (others.length === 0) return { next: aloneSteps(directory, own) };
  const sources = sourcesIn(facts, clusterId);
  if (sources.state === 'none') {
    const restore = restoreClusterStep(besideOf(path, 'new'), own, sources.members);
    const next = [...clusterSalvageSteps(facts, directory, own), restore];
    return { evidence: [...damage, ALL_DAMAGED], next };
  }
  const voters = others.filter(({ isLearner }) => !isLearner);
  const replace = replaceSteps(facts, directory, own, voters);
  const next =
    sources.state === 'intact' || voters.length === 0 ? replace : [...replace, LAST_RESORT];
  // A log is repaired from a majority without the member, and a database from any other member.
  if (!isRepairable || (isLogDamaged && voters.length < (own.isLearner ? 1 : 2))) return { next };
  const [part, source] = isLogDamaged ? ['log', 'the others'] : ['database', 'another member'];
  const text = `Start ${nameOf(own)} again: it repairs its ${part} from ${source}. Take the next steps only if it exits instead`;
  return { title: `The ${part} in ${path} is damaged`, next: [{ text }, ...next] };
}

/**
 * Returns the member whose directory it is. Only the log says that, so without a log it is known
 * only if all other members of the directory's cluster answer.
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

function identifySteps(facts: Facts, { path, members, walDirectory }: DirectoryFacts): Step[] {
  const endpoints = members.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const doctor = ['etcdkit', 'doctor', path, ...walFlag(walDirectory), ...endpointsFlag(endpoints)];
  const names = members.map(nameOf).join(', ');
  return [
    {
      text: `It belongs to one of ${names}, and only its log said to which. Replace that member: start it on an empty directory with --join and --replace, or use member remove and member add. While the others run, this prints the commands`,
      command: commandLine([...doctor, ...facts.connectionFlags]),
    },
    LAST_RESORT,
  ];
}

/** Returns the steps that replace a member whose data is lost or of no use. */
export function replacementSteps(
  facts: Facts,
  own: MemberFacts,
  directory: DirectoryFacts | undefined,
): readonly Step[] {
  const voters = facts.members.filter(({ id, isLearner }) => id !== own.id && !isLearner);
  if (own.clientUrls.length === 0) return rejoinSteps(facts, own, directory);
  const steps = replaceSteps(facts, directory, own, voters);
  if (hasLeader(facts) || voters.length < 2) return steps;
  return [
    { text: 'First bring a majority of the other members back: only that can replace one' },
    ...steps,
  ];
}

/** Replacing a member is a change that a majority of the old voters must commit. */
function replaceSteps(
  facts: Facts,
  directory: DirectoryFacts | undefined,
  own: MemberFacts,
  voters: readonly MemberFacts[],
): readonly Step[] {
  const [first] = voters;
  if (first === undefined) {
    if (directory !== undefined && !directory.isEmpty) return salvageSteps(directory, own, SALVAGE);
    const command = restoreCommand(directory?.path ?? 'DATA_DIR', own, [own]);
    return [{ text: 'No other voter has the data, so restore a backup', command }];
  }
  if (voters.length > 1 || own.isLearner) return rejoinSteps(facts, own, directory);
  const text = `${nameOf(first)} is no majority without ${nameOf(own)}. Stop it, run \`etcdkit salvage\` on its data directory, and start it on the result, which has no other members. With --force-new-cluster it could lose its last writes`;
  return [{ text }, ...rejoinSteps({ ...facts, members: [first] }, own, directory)];
}

function walFlag(walDirectory: string | undefined): string[] {
  return walDirectory === undefined ? [] : [`--wal-dir=${walDirectory}`];
}

function salvageSteps(
  directory: DirectoryFacts,
  own: MemberFacts | undefined,
  text: string,
  all = [directory],
) {
  const { path, place } = directory;
  const to = besideOf(path, 'new');
  const command = salvageCommand(all, to);
  const salvage: Step = { text, command };
  // `salvage` prints the start command too.
  if (own === undefined) return [salvage];
  if (place?.isFixed) {
    const text = `Put the result in place, and start the member as before, such as by its service. The old files stay in ${place.keptIn}`;
    return [salvage, { text, command: installCommand(to, directory, place) }];
  }
  const start = startCommand({ ...directory, path: to, walDirectory: undefined }, own);
  return [salvage, { text: `Start the member there, ${OTHER_FLAGS}`, command: start }];
}

function aloneSteps(directory: DirectoryFacts, own?: MemberFacts): readonly Step[] {
  const to = besideOf(directory.path, 'new');
  const then = own === undefined ? '' : ', and then take the step before this one';
  return [
    ...salvageSteps(directory, own, SALVAGE),
    {
      text: `Only if too little is left, move ${to} away, restore a backup instead${then}`,
      command: restoreCommand(to, own, own === undefined ? [] : [own]),
      optional: true,
    },
  ];
}

/** The damaged members of a cluster are salvaged together, for the one that has the most. */
function clusterSalvageSteps(
  facts: Facts,
  directory: DirectoryFacts,
  own: MemberFacts,
): readonly Step[] {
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
  const text = 'Stop all members, and build a cluster of one from all that is left of them';
  return [...salvageSteps(directory, own, text, all), otherwise];
}

/** Returns one stopped directory of each member of a cluster, the one that has the most first. */
export function salvageable(facts: Facts, directory: DirectoryFacts): DirectoryFacts[] {
  return facts.directories
    .filter((each) => !each.isInUse && !each.isEmpty && isOfSameCluster(each, directory))
    .sort((a, b) => +!a.self - +!b.self || (b.reach ?? 0) - (a.reach ?? 0))
    .filter(
      ({ self }, at, all) => !self || all.findIndex((each) => each.self?.id === self.id) === at,
    );
}

/** Without a log, only the members in a database tell its cluster. */
function isOfSameCluster(a: DirectoryFacts, b: DirectoryFacts): boolean {
  if (a.clusterId !== '' && b.clusterId !== '') return a.clusterId === b.clusterId;
  return a === b || a.members.some(({ id }) => b.members.some((member) => member.id === id));
}

/** Reports damage that a start does not read. The disk has still lost data. */
export function oldDamage(directory: DirectoryFacts): readonly Verdict[] {
  const { path, self, oldDamage: evidence = [] } = directory;
  if (evidence.length === 0) return [];
  const text = `The member starts with all its data, and removes the file in time. Check the disk, and start the member ${OTHER_FLAGS}`;
  return [
    {
      id: 'history-damaged',
      title: `An old part of the log in ${path} is damaged`,
      evidence,
      next: [{ text, command: self && startCommand(directory, self) }],
    },
  ];
}
