/**
 * The doctor's rules for members whose data does not belong to the cluster: a member that has
 * become a cluster of its own, one that got a copy of another member's directory, and one that was
 * restored from a snapshot while the others went on.
 */

import { listText } from '../../../base/list-text.js';
import { clusterCommand, fileCommand } from '../advice.js';
import type { Facts, MemberFacts, PortFacts, ServerFacts } from '../facts.js';
import { answering, isDown, nameOf } from '../member-state.js';
import { allOrNothing, procedure } from '../procedure.js';
import { rejoinProcedure } from '../rejoin-steps.js';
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
import { type DraftVerdict, OBSERVED, type Rule, type Step } from '../verdict.js';
import { replacementProcedure } from './recovery.js';

/** Reports members and endpoints that belong to another cluster than most of those that run. */
export const otherClusters: Rule = (facts) => {
  const members = forEachSubject(memberOfOtherCluster)(facts);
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

/** For a server of another cluster, returns its own entry in that cluster's list of members. */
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

function examinedClusterText(facts: Facts): string {
  const [server] = answering(facts);
  const names = listText(facts.members.map(nameOf));
  const revision = server === undefined ? '' : ` at revision ${server.status?.revision}`;
  return `the cluster of ${names} is ${facts.clusterId}${revision}`;
}

/** The evidence that a member belongs to another cluster. At least one of the three is set. */
interface OtherClusterSigns {
  /** A server of another cluster that answers at the member's address. */
  readonly server: ServerFacts | undefined;
  /** The member's peer port, if it answers with the id of another cluster. */
  readonly port: PortFacts | undefined;
  /**
   * What the member's data directory shows. `other-id`: it has the id of another cluster.
   * `single-member`: it lists only this member, although the cluster has several.
   */
  readonly stored: 'other-id' | 'single-member' | undefined;
}

/** Reports a listed member that runs as another cluster, or has the data of another cluster. */
const memberOfOtherCluster: SubjectRule = (subject, facts) => {
  const { name, member, directory } = subject;
  if (member === undefined || facts.clusterId === undefined || subject.server) return [];
  const signs = otherClusterSigns(subject, member, facts);
  if (signs === undefined) return [];
  const { server, stored } = signs;
  // An empty store is at revision 1.
  const hasOwnWrites = (server?.stranger?.status.revision ?? directory?.revision ?? 0) > 1;
  const cause = directory?.isFreshlyRestored
    ? 'a restore makes a new cluster, which the other members refuse'
    : 'this happens when an empty member bootstraps instead of joining, when only one member is restored, or after --force-new-cluster';
  const wholeRestore: Step = {
    text: `If the data of ${name} is the one to keep, save a snapshot of it and restore that on all members, instead of the next steps`,
    optional: true,
  };
  const mismatch = isOtherCluster(directory?.clusterId, facts) ? ' (cluster ID mismatch)' : '';
  return [
    {
      id: 'other-cluster',
      premises: [OBSERVED],
      title:
        stored && !server
          ? `${directory?.path} belongs to another cluster, so the other members refuse ${name}${mismatch}`
          : `${name} runs as a different cluster, so its keys differ from those of the other members`,
      evidence: [
        ...signTexts(subject, signs),
        examinedClusterText(facts),
        cause,
        ...(hasOwnWrites
          ? [`what was written to ${name} alone stays only in its old data, which is kept`]
          : []),
        ...othersText(facts, subject),
      ],
      next: [
        allOrNothing(
          ...(hasOwnWrites ? [procedure(['restore'], [wholeRestore])] : []),
          replacementProcedure(facts, member, directory),
        ),
      ],
    },
  ];
};

function isOtherCluster(clusterId: string | undefined, facts: Facts): boolean {
  return Boolean(clusterId) && clusterId !== facts.clusterId;
}

/** Returns undefined if there is no sign, or if the signs have a harmless explanation. */
function otherClusterSigns(
  subject: Subject,
  member: MemberFacts,
  facts: Facts,
): OtherClusterSigns | undefined {
  const { settings, directory, peerUrls } = subject;
  const server = facts.servers.find((each) => each.stranger && isAt(subject, each));
  const port = portsAt(facts, 'peer', peerUrls).find(({ clusterId }) =>
    isOtherCluster(clusterId, facts),
  );
  const stored = signInDirectory(subject, facts);
  if (stored !== undefined) return { server, port, stored };
  // The other members are connected to the member, so the doctor has reached some other server: an
  // advertised URL such as localhost:2379 may lead anywhere from this machine.
  if (!isDown(facts, member) && !server?.isNamed) return undefined;
  // The directory in the member's settings is of the right cluster, so what answers at its ports is
  // another server. The rule for ports that are in use reports that.
  if (settings && directory?.clusterId === facts.clusterId) return undefined;
  // For the same reason, a server at an advertised client URL is this member only if it has its peer URL.
  const isMember =
    server !== undefined &&
    (server.isNamed || shareAddress(peerUrls, selfOf(server)?.peerUrls ?? []));
  return isMember || port !== undefined ? { server, port, stored } : undefined;
}

function signInDirectory(
  { directory, peerUrls }: Subject,
  facts: Facts,
): OtherClusterSigns['stored'] {
  // Ids are computed from the settings. If the founder of a cluster loses its data and starts with
  // its original settings, its new cluster has the same id as the real one, but only one member.
  const listsOnlyItself =
    directory?.members.length === 1 &&
    shareAddress(directory.members[0]?.peerUrls ?? [], peerUrls) &&
    facts.members.length > 1 &&
    !directory.isRemoved &&
    directory.damage.length === 0;
  if (listsOnlyItself) return 'single-member';
  return isOtherCluster(directory?.clusterId, facts) ? 'other-id' : undefined;
}

function signTexts(
  { name, directory }: Subject,
  { server, port, stored }: OtherClusterSigns,
): string[] {
  const texts: string[] = [];
  if (server) texts.push(strangerText(server));
  else if (port) texts.push(`${port.url} answers for the cluster ${port.clusterId}`);
  if (stored === 'single-member')
    texts.push(`${directory?.path} belongs to a cluster that has only ${name}`);
  if (stored === 'other-id')
    texts.push(`${directory?.path} belongs to the cluster ${directory?.clusterId}`);
  return texts;
}

/**
 * Returns the verdict for endpoints that the user has named, and that serve another cluster without
 * being at the address of any member.
 */
function foreignEndpoints(
  facts: Facts,
  first: ServerFacts,
  all: readonly ServerFacts[],
): DraftVerdict {
  const self = selfOf(first);
  const twin = answering(facts).find(({ memberId }) => memberId === self?.id);
  if (twin !== undefined) return clonedMember(facts, twin, all);
  const endpoints = listText(all.map(({ endpoint }) => endpoint));
  const directory = subjectsOf(facts).find((each) => each.settings && isAt(each, first))?.directory;
  // Advise joining only for a server that is a cluster of one, so that no real cluster is broken
  // up.
  const mayJoin = self !== undefined && first.stranger?.members.length === 1 && hasLeader(facts);
  const leave = `If ${endpoints} ${all.length === 1 ? 'is' : 'are'} meant to be separate, leave ${all.length === 1 ? 'it' : 'them'} out of the endpoints, here and in all clients`;
  const advice = mayJoin
    ? allOrNothing(
        {
          text: `${leave}. Otherwise join them to the cluster one at a time. ${self.name} then gets the keys of the cluster, and its own stay only in its old data`,
          optional: true,
        },
        rejoinProcedure(facts, { ...self, id: '' }, directory),
      )
    : procedure(
        ['restore'],
        [
          {
            text: `${leave}. Otherwise save a snapshot of each, and restore the one to keep on all members`,
          },
        ],
      );
  return {
    id: 'other-cluster',
    premises: [OBSERVED],
    members: all.flatMap((server) => selfOf(server)?.name ?? []),
    title: 'The endpoints serve different clusters, so clients see different keys at each',
    evidence: [examinedClusterText(facts), ...all.map(strangerText)],
    next: [advice],
  };
}

/** Returns the verdict for separate clusters whose members have the same id. */
function clonedMember(
  facts: Facts,
  twin: ServerFacts,
  clones: readonly ServerFacts[],
): DraftVerdict {
  return {
    id: 'other-cluster',
    premises: [OBSERVED],
    title: 'The endpoints are separate clusters with the same member id, so they do not replicate',
    evidence: [
      `${twin.endpoint} serves the cluster ${facts.clusterId} at revision ${twin.status?.revision}`,
      ...clones.map(strangerText),
      'this happens after a restore with the same --name and --initial-cluster on each machine, or a copied data directory',
    ],
    next: [
      ...[twin, ...clones].map((server, at) => ({
        text:
          at === 0
            ? 'Each may have writes that the others lack. Stop the clients, and save a snapshot of each'
            : `For ${server.endpoint}`,
        command: clusterCommand(facts, ['snapshot', 'save', `copy-${at + 1}.db`], [server]),
      })),
      {
        text: 'Compare them, and choose the one to keep',
        command: fileCommand(['diff', 'copy-1.db', 'copy-2.db']),
      },
      procedure(
        ['restore'],
        [
          {
            text: 'Stop all members. Restore that snapshot on each, with its own name and peer URL and the same list of all members, and start them on the new directories',
            command: fileCommand([
              'snapshot',
              'restore',
              'CHOSEN.db',
              '--data-dir=NEW_DATA_DIR',
              '--name=NAME',
              '--initial-advertise-peer-urls=PEER_URL',
              '--initial-cluster=NAME=PEER_URL,...',
            ]),
          },
        ],
      ),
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
  // Members may all advertise the address of one load balancer.
  if (impostor !== undefined && shareAddress(original.clientUrls, [impostor.endpoint])) return [];
  const usable = { ...facts, servers: facts.servers.filter((server) => server !== impostor) };
  return [
    {
      id: 'data-copied',
      premises: [OBSERVED],
      title: `${name} has a copy of the data directory of another member, so both have the same member id`,
      evidence: [
        `${impostor?.endpoint ?? directory?.path} is the member ${original.id}, which belongs at ${original.peerUrls.join()}; ${name} is ${member.id}`,
      ],
      next: [replacementProcedure(usable, member, directory)],
    },
  ];
};

/**
 * Reports a member that was restored from a snapshot while the other members went on. A restore
 * computes the ids from its flags, so the cluster id may be unchanged, and does not reveal it.
 *
 * Instead, the rule looks for a contradiction. A member publishes its client URLs when it first
 * runs, so if the cluster lists them, the member has run in it. But the member's own data has never
 * been served from. If all members had been restored, the cluster would list no client URLs for a
 * member that has not run since.
 */
export const restoredAlone: SubjectRule = (subject, facts) => {
  const { name, member, directory, condition, peerUrls } = subject;
  if (!member?.clientUrls.length || condition === 'serving' || !hasLeader(facts)) return [];
  const isStored = directory?.isFreshlyRestored === true && directory.memberId === member.id;
  const port = portsAt(facts, 'peer', peerUrls).find(({ members = [] }) => {
    return members.length > 1 && members.every(({ clientUrls }) => clientUrls.length === 0);
  });
  if (!isDown(facts, member) || (!isStored && port === undefined)) return [];
  const text =
    'To roll the whole cluster back to a snapshot, stop all members and restore it on each, instead of the next steps';
  return [
    {
      id: 'data-rolled-back',
      premises: [OBSERVED],
      title: `${name} alone was ${isStored ? 'restored from a snapshot' : 'restored or emptied'}, and cannot rejoin the members that kept running`,
      evidence: [
        isStored
          ? `no member has served from ${directory.path} since it was restored, but ${name} has run in the cluster`
          : `${name} has run in the cluster, but at ${port?.url} it knows of no member that has ever run`,
        ...othersText(facts, subject),
      ],
      next: [
        allOrNothing(
          procedure(['restore'], [{ text, optional: true }]),
          replacementProcedure(facts, member, directory),
        ),
      ],
    },
  ];
};
