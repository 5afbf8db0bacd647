/**
 * The doctor's rules for members that are missing: a cluster without a majority or a leader, and
 * single members that are down or cut off. These are symptoms, so the rules skip the members for
 * which an earlier rule has found the cause.
 */

import { counted } from '../../../base/counted.js';
import { listText } from '../../../base/list-text.js';
import { clusterCommand, commandLine, fileCommand, OTHER_FLAGS, startCommand } from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from '../facts.js';
import { answering, isDown, isSilent, successorOf } from '../member-state.js';
import { platformOf } from '../platform.js';
import { asOptional, procedure } from '../procedure.js';
import { total } from '../series/metrics.js';
import { startStep } from '../settings-advice.js';
import {
  hasLeader,
  isExplained,
  othersText,
  portsAt,
  type Subject,
  subjectsOf,
} from '../subjects.js';
import {
  type DraftVerdict,
  OBSERVED,
  type Procedure,
  type Step,
  type SymptomRule,
} from '../verdict.js';
import { emptiedMember, isRemoved } from './directories.js';
import { checkedTexts, firstStartSteps, moreEvidenceSteps, rollbackSteps } from './unexplained.js';

/** A subject that is in the cluster's list of members. */
type Member = Subject & { readonly member: MemberFacts };

/** Returns the members of the examined cluster. */
function membersOf(facts: Facts): readonly Member[] {
  return subjectsOf(facts).filter((each): each is Member => {
    return each.member !== undefined && facts.members.includes(each.member);
  });
}

/** Returns the voting members, those of them that run, and how many make a majority. */
function voting(facts: Facts) {
  const voters = membersOf(facts).filter(({ member }) => !member.isLearner);
  return {
    voters,
    running: voters.filter((each) => each.condition !== 'stopped' && !isFrozen(facts, each)),
    needed: Math.floor(voters.length / 2) + 1,
  };
}

/** Reports a cluster that accepts no writes because it has lost its quorum or has no leader. */
export const lostQuorum: SymptomRule = (facts, causes) => {
  if (facts.members.length === 0) return [];
  const { voters, running, needed } = voting(facts);
  // A member that the doctor cannot reach is known to run only from the metrics of the others. If a
  // server has no metrics, too few members may therefore seem to run. But if that server knows a
  // leader, a majority does run.
  const isServing = answering(facts).some(
    ({ metrics, status }) => metrics === undefined && status?.leaderId !== '',
  );
  if (running.length < needed && !isServing) {
    const isCovered = voters.every((each) => isExplained(each, causes));
    return isCovered ? [] : [withoutMajority(facts, causes)];
  }
  const waiting = running.filter(({ condition }) => condition === 'waiting');
  if (hasLeader(facts) || waiting.length === 0) return [];
  if (running.some((each) => each.condition === 'serving' || isExplained(each, causes))) return [];
  return [noLeader(facts, waiting)];
};

/** Reports members that are down or isolated in a cluster whose majority is still working. */
export const missingMembers: SymptomRule = (facts, causes) => {
  const { running, needed } = voting(facts);
  if (running.length < needed || !hasLeader(facts)) return [];
  const unexplained = membersOf(facts).filter((each) => {
    const isCovered = facts.directories.some((own) =>
      isCoveredByDirectoryRules(facts, own, each.member.id),
    );
    return !isCovered && !isExplained(each, causes);
  });
  const isRepairing = ({ member }: Member) =>
    facts.servers.some((server) => server.isRepairing && server.memberId === member.id);
  const leaderless = unexplained.filter(
    (each) => each.condition === 'waiting' && !hangs(facts, each) && !isRepairing(each),
  );
  // How many more members may fail before the majority is lost.
  const spare = running.filter(({ member }) => !isDown(facts, member)).length - needed;
  const down = unexplained
    .filter(
      (each) => (isDown(facts, each.member) || isFrozen(facts, each)) && !leaderless.includes(each),
    )
    .map((each) =>
      each.member.isLearner ? learnerDown(facts, each) : memberDown(facts, each, spare),
    );
  return leaderless.length === 0 ? down : [noLeader(facts, leaderless), ...down];
};

/**
 * Whether a member accepts connections at its peer port but answers none. A member that only waits
 * for a leader does answer there, so this one is frozen.
 */
function hangs(facts: Facts, { peerUrls, server }: Subject): boolean {
  const ports = portsAt(facts, 'peer', peerUrls);
  return server === undefined && ports.length > 0 && ports.every(({ state }) => state === 'silent');
}

/** The others may keep their connections to a frozen member, so its two ports are the better witness. */
function isFrozen(facts: Facts, subject: Subject): boolean {
  const ports = portsAt(facts, 'client', subject.clientUrls);
  const isBusy = facts.servers.some(
    ({ memberId, isOverloaded }) => isOverloaded && memberId === subject.member?.id,
  );
  return hangs(facts, subject) && !isBusy && ports.some(({ state }) => state === 'silent');
}

/** Whether the rules for data directories already give advice for this member. */
function isCoveredByDirectoryRules(facts: Facts, directory: DirectoryFacts, id: string): boolean {
  const { memberId, self } = directory;
  const hasOldData = self !== undefined && successorOf(facts, self)?.id === id;
  return (
    (hasOldData && isRemoved(facts, directory)) ||
    (memberId === id && cannotStart(facts, directory))
  );
}

function cannotStart(facts: Facts, directory: DirectoryFacts): boolean {
  const { damage, place } = directory;
  const isClosed = place?.isOwnerCertain === true && place.foreignFiles.length > 0;
  return damage.length > 0 || isClosed || emptiedMember(facts, directory) !== undefined;
}

/**
 * Returns the verdict for a cluster in which too few voters run, with the steps that start enough.
 */
function withoutMajority(facts: Facts, causes: readonly DraftVerdict[]): DraftVerdict {
  const { voters, running, needed } = voting(facts);
  const down = voters.filter((each) => !running.includes(each));
  const unexplained = down.filter((each) => !isExplained(each, causes));
  // Choose the members that the user is told to start. First, all those whose files or settings
  // were examined (`startable`). Then as many others as are still needed for a majority. A member
  // whose cause is known counts towards that majority, because the steps of its own verdict bring
  // it back.
  const startable = unexplained.filter(({ directory, settings }) => directory ?? settings);
  const lacking = needed - running.length - (down.length - unexplained.length) - startable.length;
  const others = unexplained
    .filter((each) => !startable.includes(each))
    .sort((a, b) => Number(isFrozen(facts, a)) - Number(isFrozen(facts, b)))
    .slice(0, Math.max(lacking, 0));
  const learners = membersOf(facts).filter(
    ({ member, condition }) => member.isLearner && condition !== 'stopped',
  );
  const names = listText(learners.map(({ name }) => name));
  const paths = facts.directories.map(({ path }) => path);
  const pick = ['pick-survivor', ...(paths.length > 0 ? paths : ['DATA_DIR'])];
  const promotions = learners.map(({ name, member }): Step => {
    const servers = running.flatMap(({ server }) => server ?? []);
    return {
      text: `Once quorum is back, promote ${name}, so that the cluster survives the loss of a member`,
      command: clusterCommand(facts, ['member', 'promote', member.id], servers),
    };
  });
  return {
    id: 'quorum-lost',
    title:
      learners.length === 0
        ? 'Too few members are running for a quorum, so the cluster accepts no writes'
        : `Too few voters are running for a quorum, so the cluster accepts no writes: ${names} ${learners.length === 1 ? 'is a learner, and has' : 'are learners, and have'} no vote`,
    evidence: [
      `${running.length} of ${voters.length} ${voters.length < facts.members.length ? 'voters' : 'members'} running; quorum needs ${needed}`,
      ...down.map((each) => (isFrozen(facts, each) ? hangText(each) : downText(facts, each))),
    ],
    next: [
      ...[...startable, ...others].flatMap((each) => startSteps(facts, each)),
      ...unexplained
        .slice(0, 1)
        .flatMap((each) => moreEvidenceSteps(facts, startable[0] ?? each))
        .map((step) => ({
          ...step,
          text: `If a member does not stay up: ${step.text.replace(/^I/, 'i')}`,
        })),
      ...promotions,
      {
        text: 'Only if the data of most members is lost for good: stop the others, and continue with the most up-to-date one',
        command: fileCommand(pick),
        optional: true,
      },
    ],
  };
}

function startSteps(facts: Facts, subject: Member): readonly Step[] {
  const { name, member, directory, settings } = subject;
  const step = { member: name, action: 'start' } as const;
  // The rule for damaged directories gives the advice in this case.
  if (directory !== undefined && cannotStart(facts, directory)) return [];
  if (isFrozen(facts, subject))
    return [{ ...startStep(subject, 'restart'), text: `If ${name} still hangs, restart it` }];
  const platform = platformOf(subject);
  if (settings !== undefined || platform !== undefined) {
    const text = `Start ${name}${platform?.kind === 'static-pod' ? `: the kubelet must run, and find ${settings?.file ?? 'its manifest'}` : ''}`;
    return [{ ...startStep(subject, 'start'), text }];
  }
  if (isUnstarted(member) && member.name === '' && (directory?.isEmpty ?? true)) {
    return [
      {
        ...step,
        text: `Start ${name} with an empty data directory and the settings that \`member add\` printed`,
      },
    ];
  }
  if (directory === undefined || directory.isEmpty) return [{ ...step, text: `Start ${name}` }];
  const known = member.peerUrls.length > 0 ? member : (directory.self ?? member);
  return [
    { ...step, text: `Start ${name} ${OTHER_FLAGS}`, command: startCommand(directory, known) },
  ];
}

/**
 * Returns the verdict for a voter that is down while the majority works.
 * @param spare how many more members may fail before the majority is lost
 */
function memberDown(facts: Facts, subject: Member, spare: number): DraftVerdict {
  const { name, member, log, directory } = subject;
  const server = facts.servers.find(({ memberId }) => memberId === member.id);
  const margin =
    spare <= 0
      ? 'if another member fails, the cluster accepts no writes'
      : 'the others continue without it';
  const evidence = [downText(facts, subject), ...othersText(facts, subject), margin];
  const verdict = { id: 'member-down' as const, premises: [OBSERVED], members: [name], evidence };
  if (hangs(facts, subject)) {
    const lock = directory && commandLine(['fuser', '-v', `${directory.path}/member/snap/db`]);
    const text =
      'Its process may be paused, waiting for its disk, still loading a large database, or waiting for another process that has locked it. Check on its machine';
    return {
      ...verdict,
      title: hangText(subject),
      next: [
        {
          text,
          command: ['ps -o pid,stat,wchan,etime,comm -C etcd', lock ?? []].flat().join('; '),
          optional: true,
        },
        { ...startStep(subject, 'restart'), text: `If it still hangs, restart ${name}` },
      ],
    };
  }
  if (member.name === '' && isUnstarted(member)) {
    const text =
      'If it is no longer wanted, or its URL is wrong, remove it. Until then it counts as a voter that is down';
    return {
      ...verdict,
      title: `${name} was added, but has never started`,
      next: [
        ...startSteps(facts, subject),
        ...moreEvidenceSteps(facts, subject),
        asOptional(removal(facts, member, text)),
      ],
    };
  }
  if (log?.events.at(-1)?.kind === 'stopped') {
    const stopped = [...evidence, `its log ends with: ${log.events.at(-1)?.text}`];
    return {
      ...verdict,
      title: `${name} was stopped by a signal`,
      evidence: stopped,
      next: firstStartSteps(subject),
    };
  }
  return {
    ...verdict,
    title: `${name} ${server !== undefined && isSilent(server) ? 'does not answer' : 'is not running'}; the cause was not found`,
    evidence: [...evidence, ...checkedTexts(facts, subject)],
    next: [
      ...moreEvidenceSteps(facts, subject),
      ...firstStartSteps(subject),
      ...rollbackSteps(facts, subject),
    ],
  };
}

function removal(facts: Facts, { id }: MemberFacts, text: string): Procedure {
  return procedure(
    ['remove'],
    [{ command: clusterCommand(facts, ['member', 'remove', id]), text }],
  );
}

function learnerDown(facts: Facts, subject: Member): DraftVerdict {
  const { name, member } = subject;
  const isNew = isUnstarted(member);
  const remove = removal(
    facts,
    member,
    'If its machine is gone, remove it. No data and no vote is lost',
  );
  return {
    id: 'member-down',
    premises: [OBSERVED],
    members: [name],
    title: `The learner ${name} ${isNew ? 'has never started' : 'is not running'}, and keeps other members from joining`,
    evidence: [
      downText(facts, subject),
      'by default a cluster allows one learner, and refuses the next with "too many learner members"',
    ],
    next: isNew
      ? [
          { text: 'If it is about to be started, nothing is wrong', optional: true },
          remove,
          ...(subject.settings ? moreEvidenceSteps(facts, subject) : []),
        ]
      : [...firstStartSteps(subject), ...moreEvidenceSteps(facts, subject), asOptional(remove)],
  };
}

/**
 * Whether a member was added but has never started. Requires peer URLs, because a member that is
 * known only by its id (when the login failed) has no URLs at all.
 */
function isUnstarted({ clientUrls, peerUrls }: MemberFacts): boolean {
  return clientUrls.length === 0 && peerUrls.length > 0;
}

function hangText({ name }: Member): string {
  return `${name} hangs: it accepts connections, but answers neither clients nor members`;
}

function downText(facts: Facts, { name, member }: Member): string {
  const server = facts.servers.find(({ memberId }) => memberId === member.id);
  if (server !== undefined)
    return `${name} at ${server.endpoint}: ${server.failure?.problem ?? 'no answer'}`;
  return isUnstarted(member)
    ? `${name} has not started yet; the others expect it at ${member.peerUrls.join(', ')}`
    : `${name} is not connected to the others`;
}

/**
 * Returns the verdict for members that run without a leader, for no reason that was found.
 * @param waiting these members
 */
function noLeader(facts: Facts, waiting: readonly Member[]): DraftVerdict {
  const links = waiting.flatMap(({ name, server, member }) => {
    const { metrics } = facts.ports?.find((port) => port.metrics?.memberId === member.id) ?? {};
    const peers = server?.metrics
      ? (total(server.metrics.last, 'etcd_network_active_peers') ?? 0)
      : metrics?.links;
    return peers === undefined ? [] : [`${name} is connected to ${counted(peers, 'other member')}`];
  });
  const names = waiting.map(({ name }) => name);
  const urls = facts.members.flatMap(({ peerUrls }) => peerUrls).join(', ');
  const [first] = waiting;
  return {
    id: 'no-leader',
    members: names,
    title: hasLeader(facts)
      ? `${listText(names)} cannot reach the other members, so requests there get stale data or no answer`
      : 'The members are running but have no leader, so the cluster accepts no writes',
    evidence: [...links, 'the cause was not found', ...checkedTexts(facts, first)],
    next: [
      {
        text: `The members must reach each other at ${urls === '' ? 'their peer URLs' : urls}: check firewalls between them`,
      },
      ...moreEvidenceSteps(facts, first),
    ],
  };
}
