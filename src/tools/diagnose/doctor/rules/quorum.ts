import {
  answering,
  commandLine,
  isSilent,
  nameOf,
  OTHER_FLAGS,
  serverName,
  startCommand,
  successorOf,
} from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts, ServerFacts } from '../facts.js';
import { isDown } from '../member-state.js';
import { total } from '../metrics.js';
import type { Rule, Step, Verdict } from '../verdict.js';
import { emptiedMember, isRemoved } from './directories.js';

/** Reports a cluster that accepts no writes because it has lost its quorum or has no leader. */
export const lostQuorum: Rule = (facts) => {
  if (facts.members.length === 0) return [];
  const { running, needed } = voting(facts);
  // If a server has no metrics, the only evidence of a running majority is that the server knows a
  // leader.
  const isServing = answering(facts).some(
    ({ metrics, status }) => metrics === undefined && status?.leaderId !== '',
  );
  if (running.length < needed && !isServing) return [withoutMajority(facts)];
  return answering(facts).every(isLeaderless) ? [noLeader(facts, answering(facts))] : [];
};

/** Reports members that are down or isolated in a cluster whose majority is still working. */
export const missingMembers: Rule = (facts) => {
  const { running, needed } = voting(facts);
  const lonely = answering(facts).filter(isLeaderless);
  if (running.length < needed || lonely.length === answering(facts).length) return [];
  const down = facts.members
    .filter((member) => isDown(facts, member))
    .filter(({ id }) => !facts.directories.some((own) => explains(facts, own, id)))
    .map((member) => memberDown(facts, member, running.length - needed));
  return lonely.length === 0 ? down : [noLeader(facts, lonely), ...down];
};

/** Whether the rules for data directories already give advice for this member. */
function explains(facts: Facts, directory: DirectoryFacts, id: string): boolean {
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

function voting(facts: Facts): {
  readonly running: readonly MemberFacts[];
  readonly needed: number;
} {
  const voters = facts.members.filter(({ isLearner }) => !isLearner);
  return {
    running: voters.filter((member) => !isDown(facts, member)),
    needed: Math.floor(voters.length / 2) + 1,
  };
}

/** Whether both a server's initial status and its latest metrics show that it has no leader. */
export function isLeaderless({ status, metrics }: ServerFacts): boolean {
  const hasFoundOne = total(metrics?.last ?? {}, 'etcd_server_has_leader') === 1;
  return status?.leaderId === '' && !hasFoundOne;
}

function withoutMajority(facts: Facts): Verdict {
  const { running, needed } = voting(facts);
  const down = facts.members.filter((member) => isDown(facts, member));
  const missing = needed - running.length;
  const startable = down.filter(({ id }) => facts.directories.some((own) => own.memberId === id));
  const others = down.filter((member) => !startable.includes(member));
  const paths = facts.directories.map(({ path }) => path);
  const pick = ['etcdkit', 'pick-survivor', ...(paths.length > 0 ? paths : ['DATA_DIR'])];
  return {
    id: 'quorum-lost',
    title: 'Fewer members run than a majority, so the cluster accepts no writes',
    evidence: [
      `${running.length} of ${facts.members.length} members answer; ${needed} are needed`,
      ...down.map((member) => downText(facts, member)),
    ],
    next: [
      ...startable.flatMap((member) => startSteps(facts, member)),
      ...(startable.length < missing ? others.slice(0, 1) : []).flatMap((member) =>
        startSteps(facts, member),
      ),
      {
        text: 'Only if the data of most members is lost for good: stop the others, and continue with the one that has the most',
        command: commandLine(pick),
      },
    ],
  };
}

function memberDown(facts: Facts, member: MemberFacts, spare: number): Verdict {
  const server = facts.servers.find(({ memberId }) => memberId === member.id);
  const mayRun = server !== undefined && isSilent(server);
  return {
    id: 'member-down',
    title: `${nameOf(member)} does not ${mayRun ? 'answer' : 'run'}`,
    evidence: [
      downText(facts, member),
      spare === 0
        ? 'if another member fails, the cluster accepts no writes'
        : 'the others continue without it',
    ],
    next: startSteps(facts, member),
  };
}

/**
 * Whether a member was added but has never started. Requires peer URLs, because a member that is
 * known only by its id (when the login failed) has no URLs at all.
 */
function isUnstarted({ clientUrls, peerUrls }: MemberFacts): boolean {
  return clientUrls.length === 0 && peerUrls.length > 0;
}

function downText(facts: Facts, member: MemberFacts): string {
  const server = facts.servers.find(({ memberId }) => memberId === member.id);
  if (server === undefined) {
    const urls = member.peerUrls.join(', ');
    return isUnstarted(member)
      ? `${nameOf(member)} has not started yet; the others expect it at ${urls}`
      : `${nameOf(member)} is not connected to the others`;
  }
  return `${nameOf(member)} at ${server.endpoint}: ${server.failure?.problem ?? 'no answer'}`;
}

function startSteps(facts: Facts, member: MemberFacts): readonly Step[] {
  const directory = facts.directories.find(({ memberId }) => memberId === member.id);
  const known = member.peerUrls.length > 0 ? member : (directory?.self ?? member);
  const name = nameOf(known);
  if (directory === undefined && isUnstarted(member)) {
    const text = `Start ${name} with an empty data directory and the settings that \`member add\` printed`;
    return [{ text }];
  }
  if (directory === undefined) {
    return [
      {
        text: `Start ${name} again. If it does not start, this says why, on its machine`,
        command: 'etcdkit doctor DATA_DIR',
      },
    ];
  }
  // The rule for damaged directories gives the advice in this case.
  if (cannotStart(facts, directory)) return [];
  return [{ text: `Start ${name} ${OTHER_FLAGS}`, command: startCommand(directory, known) }];
}

/** @param servers the servers that have no leader */
function noLeader(facts: Facts, servers: readonly ServerFacts[]): Verdict {
  const links = servers.flatMap(({ endpoint, metrics }) => {
    const peers = total(metrics?.last ?? {}, 'etcd_network_active_peers');
    return peers === undefined ? [] : [`${endpoint} is connected to ${peers} other members`];
  });
  const names = servers.map((server) => serverName(facts, server)).join(', ');
  const urls = facts.members.flatMap(({ peerUrls }) => peerUrls).join(', ');
  return {
    id: 'no-leader',
    title:
      servers.length === answering(facts).length
        ? 'The members run but have no leader, so the cluster accepts no writes'
        : `${names} does not reach the other members, so it answers with old data or not at all`,
    evidence: links,
    next: [
      {
        text: `The members must reach each other at ${urls === '' ? 'their peer URLs' : urls}: check firewalls and certificates between them`,
      },
    ],
  };
}
