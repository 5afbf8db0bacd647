import { answering, nameOf, rejoinSteps } from '../advice.js';
import type { Facts, MemberFacts, ServerFacts } from '../facts.js';
import { isDown } from '../member-state.js';
import {
  forEachSubject,
  hasLeader,
  othersText,
  portsAt,
  type Subject,
  type SubjectRule,
  subjectsOf,
} from '../subjects.js';
import { shareAddress } from '../urls.js';
import type { Rule, Step, Verdict } from '../verdict.js';
import { replacementSteps } from './recovery.js';

/** Reports members and endpoints that belong to another cluster than most of those that run. */
export const otherClusters: Rule = (facts) => {
  const members = forEachSubject(astrayMember)(facts);
  const subjects = subjectsOf(facts).filter(({ name }) =>
    members.some((each) => each.members?.includes(name)),
  );
  const strangers = facts.servers.filter((server) => {
    return server.isNamed && server.stranger && !subjects.some((each) => isAt(each, server));
  });
  return [
    ...members,
    ...strangers.slice(0, 1).map((first) => foreignEndpoints(facts, first, strangers)),
  ];
};

function selfOf({ stranger }: ServerFacts): MemberFacts | undefined {
  return stranger?.members.find(({ id }) => id === stranger.status.memberId);
}

/** Whether a server is at the address of a member. */
export function isAt({ member, peerUrls, clientUrls }: Subject, server: ServerFacts): boolean {
  return (
    (member !== undefined && server.memberId === member.id) ||
    shareAddress(clientUrls, [server.endpoint]) ||
    shareAddress(peerUrls, selfOf(server)?.peerUrls ?? [])
  );
}

function strangerText(server: ServerFacts): string {
  const { status, members = [] } = server.stranger ?? {};
  const list =
    members.length === 0
      ? ''
      : `, with the ${members.length === 1 ? 'only member' : 'members'} ${members.map(nameOf).join(', ')}`;
  return `${server.endpoint} serves the cluster ${status?.clusterId} at revision ${status?.revision}${list}`;
}

function mainText(facts: Facts): string {
  const [server] = answering(facts);
  const names = facts.members.map(nameOf).join(', ');
  const revision = server === undefined ? '' : ` at revision ${server.status?.revision}`;
  return `the cluster of ${names} is ${facts.clusterId}${revision}`;
}

const astrayMember: SubjectRule = (subject, facts) => {
  const { name, member, directory, peerUrls } = subject;
  if (member === undefined || facts.clusterId === undefined || subject.server) return [];
  const isOther = (id: string | undefined) => Boolean(id) && id !== facts.clusterId;
  const server = facts.servers.find((each) => each.stranger && isAt(subject, each));
  const port = portsAt(facts, 'peer', peerUrls).find(({ clusterId }) => isOther(clusterId));
  // The first member of a cluster gets the same ids again if it starts anew with its first settings.
  const isAlone =
    directory?.members.length === 1 &&
    shareAddress(directory.members[0]?.peerUrls ?? [], peerUrls) &&
    facts.members.length > 1 &&
    !directory.isRemoved &&
    directory.damage.length === 0;
  const isStored = isOther(directory?.clusterId) || isAlone;
  // An advertised URL such as localhost:2379 may lead to any server from here.
  if (!isDown(facts, member) && !server?.isNamed && !isStored) return [];
  // Beside the member's own sound directory, the other cluster is another server at its ports.
  if (subject.settings && directory?.clusterId === facts.clusterId && !isAlone) return [];
  if (server === undefined && port === undefined && !isStored) return [];
  const revision = server?.stranger?.status.revision ?? directory?.revision ?? 0;
  const cause = directory?.isFreshlyRestored
    ? 'a restore makes a new cluster, which the other members refuse'
    : 'this follows a start without data that did not join, a restore of one member, or --force-new-cluster';
  const wholeRestore: Step = {
    text: `If the data of ${name} is the one to keep, save a snapshot of it and restore that on all members, instead of the next steps`,
    optional: true,
  };
  return [
    {
      id: 'other-cluster',
      title:
        isStored && !server
          ? `${directory?.path} belongs to another cluster, so the other members refuse ${name}${isOther(directory?.clusterId) ? ' (cluster ID mismatch)' : ''}`
          : `${name} runs as a different cluster, so it has other keys than the other members`,
      evidence: [
        ...(server ? [strangerText(server)] : []),
        ...(port && !server ? [`${port.url} answers for the cluster ${port.clusterId}`] : []),
        ...(isStored
          ? [
              `${directory?.path} is of ${isAlone ? `a cluster that has only ${name}` : `the cluster ${directory?.clusterId}`}`,
            ]
          : []),
        mainText(facts),
        cause,
        ...(revision > 1
          ? [`what was written to ${name} alone stays only in its old data, which is kept`]
          : []),
        ...othersText(facts, subject),
      ],
      next: [
        ...(revision > 1 ? [wholeRestore] : []),
        ...replacementSteps(facts, member, directory),
      ],
    },
  ];
};

function foreignEndpoints(facts: Facts, first: ServerFacts, all: readonly ServerFacts[]): Verdict {
  const self = selfOf(first);
  const endpoints = all.map(({ endpoint }) => endpoint).join(', ');
  const directory = subjectsOf(facts).find((each) => each.settings && isAt(each, first))?.directory;
  // Joining is only offered to a server that is alone, and takes no other cluster apart.
  const mayJoin = self !== undefined && first.stranger?.members.length === 1 && hasLeader(facts);
  const leave = `If ${endpoints} ${all.length === 1 ? 'is' : 'are'} meant to be separate, leave ${all.length === 1 ? 'it' : 'them'} out of the endpoints, here and in all clients`;
  const join = mayJoin ? rejoinSteps(facts, { ...self, id: '' }, directory) : [];
  return {
    id: 'other-cluster',
    members: all.flatMap((server) => selfOf(server)?.name ?? []),
    title: 'The endpoints serve different clusters, so clients see other keys at each',
    evidence: [mainText(facts), ...all.map(strangerText)],
    next: [
      mayJoin
        ? {
            text: `${leave}. Otherwise let one after the other join. ${self.name} then gets the keys of the cluster, and its own stay only in its old data`,
            optional: true,
          }
        : {
            text: `${leave}. Otherwise save a snapshot of each, and restore the one to keep on all members`,
          },
      ...join,
    ],
  };
}

/** Reports a member that was given a copy of another member's data directory. */
export const copiedDirectory: SubjectRule = (subject, facts) => {
  const { name, member, directory, condition, clientUrls, settings } = subject;
  if (member === undefined || !isDown(facts, member) || !hasLeader(facts)) return [];
  const impostor = facts.servers.find(({ status, endpoint }) => {
    return status !== undefined && condition !== 'stopped' && shareAddress(clientUrls, [endpoint]);
  });
  const storedId = settings === undefined ? undefined : directory?.memberId;
  const original = facts.members.find(
    ({ id }) => id !== member.id && id === (impostor?.memberId ?? storedId),
  );
  if (original === undefined) return [];
  const usable = { ...facts, servers: facts.servers.filter((server) => server !== impostor) };
  return [
    {
      id: 'data-copied',
      title: `${name} has a copy of the data directory of another member, so both have the same member id`,
      evidence: [
        `${impostor?.endpoint ?? directory?.path} is the member ${original.id}, which belongs at ${original.peerUrls.join()}; ${name} is ${member.id}`,
      ],
      next: replacementSteps(usable, member, directory),
    },
  ];
};

/**
 * Reports a member that was restored while the others went on. Its ids are computed from the flags,
 * so they may be the same as before. A cluster that was restored with it would not know it yet.
 */
export const restoredAlone: SubjectRule = (subject, facts) => {
  const { name, member, directory, condition, peerUrls } = subject;
  if (!member?.clientUrls.length || condition === 'serving' || !hasLeader(facts)) return [];
  const isStored = directory?.isFreshlyRestored === true && directory.memberId === member.id;
  const port = portsAt(facts, 'peer', peerUrls).find(({ members = [] }) => {
    return members.length > 1 && members.every(({ clientUrls }) => clientUrls.length === 0);
  });
  if (!isDown(facts, member) || (!isStored && port === undefined)) return [];
  const text = `To take the whole cluster back to a snapshot, stop all members and restore it on each, instead of the next steps`;
  return [
    {
      id: 'data-rolled-back',
      title: `${name} alone was ${isStored ? 'restored from a snapshot' : 'restored or emptied'}, and cannot rejoin the members that went on`,
      evidence: [
        isStored
          ? `no member has served from ${directory.path} since it was restored, but ${name} has run in the cluster`
          : `${name} has run in the cluster, but at ${port?.url} it knows of no member that has ever run`,
        ...othersText(facts, subject),
      ],
      next: [{ text, optional: true }, ...replacementSteps(facts, member, directory)],
    },
  ];
};
