/**
 * The steps that replace a member whose data is lost, damaged or from another cluster: remove it
 * from the cluster, add it again, and start it on an empty data directory. Many rules end with this
 * advice.
 */

import { listText } from '../../base/list-text.js';
import {
  besideOf,
  clusterCommand,
  commandAt,
  commandLine,
  initialClusterOf,
  OTHER_FLAGS,
  setAside,
  startCommand,
} from './advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from './facts.js';
import { ownPeerUrls } from './log-state.js';
import { directoryOf, newestMembers, settingsOf } from './member-settings.js';
import { answering, nameOf, successorOf } from './member-state.js';
import { type ConfiguredMember, platformOf } from './platform.js';
import { newVolumeStep, selfJoinSteps } from './platform-rejoin.js';
import { allOrNothing, procedure } from './procedure.js';
import { isOn, settingOf, textOf } from './settings.js';
import { removeStep, setSteps, startStep, stopAndStart } from './settings-advice.js';
import { hasLeader, subjectsOf } from './subjects.js';
import { shareAddress } from './urls.js';
import type { Procedure, Step } from './verdict.js';

/**
 * Returns the procedure that restarts a member with an empty data directory, so that it copies the
 * data from the other members. If those were not seen to have quorum, it begins with them.
 * @param directory the member's data directory, if known
 * @param replaced ids of all members that are to be replaced; none of them is made the leader
 */
export function rejoinProcedure(
  facts: Facts,
  member: MemberFacts,
  directory: DirectoryFacts | undefined,
  replaced: readonly string[] = [member.id],
): Procedure {
  return allOrNothing(
    ...quorumSteps(facts, member, directory),
    rejoinWithQuorum(facts, member, directory, replaced),
  );
}

/** Returns the steps that give the other voters a leader, without which no member can join. */
function quorumSteps(
  facts: Facts,
  member: MemberFacts,
  directory: DirectoryFacts | undefined,
): readonly Step[] {
  if (hasLeader(facts)) return [];
  const ids = [member.id, successorOf(facts, member)?.id];
  const voters = membersBeside(facts, directory).filter(
    ({ id, isLearner }) => !isLearner && !ids.includes(id),
  );
  // If the user has named the cluster, the verdict about its quorum starts the members.
  const isOnlyFiles =
    answering(facts).length === 0 && !facts.servers.some(({ isNamed }) => isNamed);
  const starts = subjectsOf(facts).flatMap(({ member, directory, condition }) => {
    const isVoter = voters.some(({ id }) => id === member?.id);
    const isStartable = isOnlyFiles && isVoter && condition === 'stopped' && isSound(directory);
    return isStartable && member ? startOn(facts, directory, member) : [];
  });
  const names = listText(voters.map(nameOf).sort()) || 'the other members';
  const text = `The next steps need quorum, and the doctor found no leader. First start ${names}, unless running`;
  if (starts.length < voters.length || starts.length === 0) return [{ text }, ...starts];
  return starts.map((step, at) =>
    at > 0
      ? step
      : {
          ...step,
          text: `The other members do not answer, and the repair needs their quorum. ${step.text}`,
        },
  );
}

function isSound(directory: DirectoryFacts | undefined): directory is DirectoryFacts {
  if (directory === undefined) return false;
  const { damage, differences = [], isEmpty, isBlank, isRemoved } = directory;
  return damage.length + differences.length === 0 && !isEmpty && !isBlank && !isRemoved;
}

/** Returns the step that starts a stopped member on its data directory. */
export function startOn(facts: Facts, directory: DirectoryFacts, member: MemberFacts): Step {
  const name = nameOf(member);
  const settings = facts.settings?.find((each) => each.directory === directory.path);
  const configured = { name, settings, directory };
  const step = { ...startStep(configured, 'start'), text: `Start ${name}` };
  if (settings !== undefined || platformOf(configured) !== undefined) return step;
  return {
    ...step,
    text: `Start ${name} ${OTHER_FLAGS}`,
    command: startCommand(directory, member),
  };
}

/** Returns the members of the cluster. A damaged directory may have missed their last changes. */
export function membersBeside(
  facts: Facts,
  directory: DirectoryFacts | undefined,
): readonly MemberFacts[] {
  if (facts.members.length > 0 || directory === undefined) return facts.members;
  const fellows = facts.directories.filter(({ clusterId }) => clusterId === directory.clusterId);
  return newestMembers([directory, ...fellows]);
}

/** Like {@link rejoinProcedure}, after steps that have seen to the quorum. */
export function rejoinWithQuorum(
  facts: Facts,
  member: MemberFacts,
  directory: DirectoryFacts | undefined,
  replaced: readonly string[] = [member.id],
): Procedure {
  return procedure(['remove', 'empty'], rejoinSteps(facts, member, directory, replaced));
}

function rejoinSteps(
  facts: Facts,
  member: MemberFacts,
  directory: DirectoryFacts | undefined,
  replaced: readonly string[],
): readonly Step[] {
  const current = membersBeside(facts, directory);
  const successor = successorOf(facts, member);
  const others = current.filter(({ id }) => id !== member.id && id !== successor?.id);
  const otherServers = answering(facts).filter(({ memberId }) => memberId !== member.id);
  const endpoints =
    otherServers.length > 0
      ? otherServers.map(({ endpoint }) => endpoint)
      : others.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const memberCommand = (...words: string[]): string =>
    commandAt(facts, ['member', ...words], endpoints.length > 0 ? endpoints : ['OTHER_MEMBERS']);
  const settings = settingsOf(facts, member, directory);
  const name = textOf(settings, 'name') ?? nameOf(member);

  const listed = current.find(({ id }) => id === member.id);
  // A member that was added but has never started has no client URLs. The cluster remembers no
  // votes or entries of such a member, so it can simply start, without being removed and added.
  const isWaitingToStart = listed?.clientUrls.length === 0 && otherServers.length > 0;
  // If another member has the same peer URL (`successor`), the user has already added the member
  // again, under a new id.
  const needsAdding = successor === undefined && !isWaitingToStart;
  const needsRemoval = listed !== undefined && (needsAdding || successor !== undefined);
  const isLeader = otherServers.some(({ status }) => status?.leaderId === member.id);

  const steps: Step[] = [];
  // Move the leadership first. If the leader were removed, requests would fail until an election.
  if (isLeader) steps.push(...moveLeaderSteps(facts, replaced));
  if (needsRemoval) {
    const command = memberCommand('remove', member.id);
    steps.push({ text: `Remove ${name} from the cluster`, command });
  }
  const ownDirectory = (settings && directoryOf(facts, settings)) ?? directory;
  const log = facts.logs?.find((each) => shareAddress(ownPeerUrls(each), member.peerUrls));
  const configured = { name, settings, log, directory: ownDirectory };
  const selfJoin = selfJoinSteps(configured, ownDirectory);
  if (selfJoin !== undefined) return [...steps, ...selfJoin];
  if (needsAdding) {
    const flags = [
      `--peer-urls=${member.peerUrls.join()}`,
      ...(member.isLearner ? ['--learner'] : []),
    ];
    const command = memberCommand('add', name, ...flags);
    steps.push({ text: `Add ${name} to the cluster${needsRemoval ? ' again' : ''}`, command });
  }

  const newMembers = [...others, { ...member, name }];
  const isRunByHand = settings === undefined && platformOf(configured) === undefined;
  if (isRunByHand && ownDirectory !== undefined && !ownDirectory.isInUse) {
    return [...steps, ...startByCommand({ ...member, name }, newMembers, ownDirectory)];
  }
  return [...steps, ...restartBySettings(configured, newMembers, ownDirectory)];
}

/**
 * Returns the steps that make a member join with an empty data directory by editing its settings
 * and restarting it. The settings are changed before the data is moved: systemd or a kubelet may
 * start the member at any time, and without data its old settings could make it found a cluster of
 * its own.
 */
function restartBySettings(
  configured: ConfiguredMember,
  members: readonly MemberFacts[],
  directory: DirectoryFacts | undefined,
): readonly Step[] {
  const { name, settings } = configured;
  const force = isOn(settings, 'force-new-cluster') && settingOf(settings, 'force-new-cluster');
  const list = initialClusterOf(members);
  const sorted = (text = '') => text.split(',').sort().join();
  const isListRight = sorted(textOf(settings, 'initial-cluster')) === sorted(list);
  const changes = [
    ...(isListRight ? [] : setSteps(configured, 'initial-cluster', list)),
    ...setSteps(configured, 'initial-cluster-state', 'existing'),
    ...(force ? [removeStep(configured, force)] : []),
  ];
  if (directory?.isEmpty) return [...changes, startStep(configured, 'start')];
  const newVolume = newVolumeStep(configured);
  if (newVolume !== undefined) return [...changes, newVolume];
  const [stop, start] = stopAndStart(configured);
  const command = directory?.place && setAside(directory, directory.place).join(' && ');
  const empty: Step = command
    ? { text: 'Move its old data aside', command }
    : { text: 'Move its data directory aside', member: name, action: 'empty' };
  return [...changes, stop, empty, start];
}

/**
 * Returns the steps that make a stopped member join with an empty data directory when its settings
 * are unknown. The start command is built from what the old directory says about the member.
 */
function startByCommand(
  member: MemberFacts,
  members: readonly MemberFacts[],
  directory: DirectoryFacts,
): readonly Step[] {
  const { path, walDirectory, place } = directory;
  const joining = [
    `--initial-cluster=${initialClusterOf(members)}`,
    '--initial-cluster-state=existing',
  ];
  const start: Step = {
    text: `Start it ${OTHER_FLAGS}`,
    command: startCommand(directory, member, joining),
    member: member.name,
    action: 'start',
  };
  if (directory.isEmpty) return [start];
  // The directory itself cannot be renamed, for example because it is a mount point.
  if (place?.isFixed) {
    const command = setAside(directory, place).join(' && ');
    const user = place.owner === undefined ? '' : `, as its own user (${place.owner})`;
    return [
      { text: 'Move its old data aside', command },
      { ...start, text: start.text + user },
    ];
  }
  return [
    ...(walDirectory === undefined
      ? []
      : [
          {
            text: 'Move its old WAL aside',
            command: commandLine(['mv', walDirectory, besideOf(walDirectory, 'old')]),
          },
        ]),
    { text: 'Move its old data aside', command: commandLine(['mv', path, besideOf(path, 'old')]) },
    start,
  ];
}

/**
 * Returns the step that transfers the leadership, or no step if no other member can take it.
 * @param except ids of the members that must not lead, including the current leader
 */
export function moveLeaderSteps(facts: Facts, except: readonly string[]): readonly Step[] {
  const servers = answering(facts);
  const leader = servers.filter(({ status, memberId }) => status?.leaderId === memberId);
  const successor = facts.members.find(({ id, isLearner }) => {
    return !isLearner && !except.includes(id) && servers.some(({ memberId }) => memberId === id);
  });
  if (successor === undefined || leader.length === 0) return [];
  const command = clusterCommand(facts, ['move-leader', successor.id], leader);
  return [{ text: `Let ${nameOf(successor)} lead`, command }];
}
