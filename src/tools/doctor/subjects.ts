/**
 * Joins the facts by member. The facts come from separate places: the list of members, servers,
 * ports, data directories, settings and a log of messages (`--log`). A subject holds all that
 * concerns one member, and says whether that member runs, so that a rule can reason about one
 * member at a time.
 */

import { listText } from '../../base/list-text.js';
import type { DirectoryFacts, Facts, MemberFacts, PortFacts, ServerFacts } from './facts.js';
import type { LogFacts } from './log-facts.js';
import { failureOf, ownPeerUrls } from './log-state.js';
import { directoryOf, knownMembers, memberOf } from './member-settings.js';
import { answering, isDown, isLeaderless, nameOf } from './member-state.js';
import { publishedUrls } from './own-connection.js';
import { total } from './series/metrics.js';
import { textOf, urlsOf } from './settings.js';
import type { SettingsFacts } from './start-facts.js';
import { shareAddress } from './urls.js';
import type { DraftVerdict, Rule } from './verdict.js';

/**
 * How far a member works:
 * - `serving`: it has a leader
 * - `waiting`: it runs, and has no leader
 * - `running`: it runs, and nothing tells whether it has a leader
 * - `stopped`: there is no sign that it runs
 */
type Condition = 'serving' | 'waiting' | 'running' | 'stopped';

/** All that is known about one member, or about a server that is meant to be one. */
export interface Subject {
  readonly name: string;
  /** Undefined if no list of members has it. */
  readonly member: MemberFacts | undefined;
  readonly settings?: SettingsFacts | undefined;
  readonly directory: DirectoryFacts | undefined;
  readonly log?: LogFacts | undefined;
  /** The member's server; undefined unless that has told the doctor its status. */
  readonly server: ServerFacts | undefined;
  /** The URLs in the list of members, or else those that its settings advertise. */
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly condition: Condition;
}

/** Most rules ask for the subjects, and joining them searches all metrics. Facts never change. */
const joined = new WeakMap<Facts, readonly Subject[]>();

/** Returns a subject for each member. Those whose settings the user has named come first. */
export function subjectsOf(facts: Facts): readonly Subject[] {
  const subjects = joined.get(facts) ?? joinByMember(facts);
  joined.set(facts, subjects);
  return subjects;
}

function joinByMember(facts: Facts): readonly Subject[] {
  const configured = (facts.settings ?? []).map((settings) =>
    subject(facts, memberOf(facts, settings), settings, directoryOf(facts, settings)),
  );
  const others = knownMembers(facts)
    .filter((member) => !configured.some((each) => each.member === member))
    .map((member) => subject(facts, member, undefined, directoryFor(facts, member)));
  return withLogs([...configured, ...others], facts);
}

/** Gives each log to its author. A log that fits no known member gets a subject of its own. */
function withLogs(known: readonly Subject[], facts: Facts): readonly Subject[] {
  const all = [...known];
  // If several logs fit one member, the newest comes last, and counts.
  const logs = (facts.logs ?? []).toSorted((a, b) => (a.run.lastTime ?? 0) - (b.run.lastTime ?? 0));
  for (const log of logs) {
    const author =
      identifiedAuthor(log, known, facts) ??
      (logs.length === 1 ? likelyAuthor(log, known) : undefined);
    if (author === undefined) all.push(subjectOfLog(log, all, facts));
    else all[known.indexOf(author)] = { ...author, log };
  }
  return all;
}

/** Finds the member that wrote a log by its id, its peer URL or its name. */
function identifiedAuthor(
  log: LogFacts,
  known: readonly Subject[],
  facts: Facts,
): Subject | undefined {
  // Many clusters have an `etcd-0`. One that serves here has not written the log of another cluster.
  const isOfOtherCluster = log.clusterId !== undefined && log.clusterId !== facts.clusterId;
  return (
    known.find(({ member }) => member !== undefined && member.id === log.memberId) ??
    known.find(({ peerUrls }) => shareAddress(peerUrls, ownPeerUrls(log))) ??
    known.find(
      ({ name, condition, settings }) =>
        name === log.name && (settings || !isOfOtherCluster || condition !== 'serving'),
    )
  );
}

/**
 * Guesses the author of the only log: the member whose settings the user gave with it, or else the
 * only member that does not serve. If all members serve and the log names none, any will do.
 */
function likelyAuthor(log: LogFacts, known: readonly Subject[]): Subject | undefined {
  const possible = known.filter(
    ({ member }) => !member?.name || (log.name ?? log.memberId) === undefined,
  );
  const troubled = possible.filter(({ condition }) => condition !== 'serving');
  const configured = possible.filter(({ settings }) => settings !== undefined);
  if (configured.length === 1) return configured[0];
  return troubled.length > 1 ? undefined : (troubled[0] ?? possible[0]);
}

function subjectOfLog(log: LogFacts, others: readonly Subject[], facts: Facts): Subject {
  const unknown = subject(facts, undefined, undefined, undefined);
  const own = log.name ?? log.origin ?? log.memberId ?? unknown.name;
  const name = others.some((each) => each.name === own) ? `${own} (${log.source})` : own;
  // Beside a cluster that serves, this is the log of a former member, unless it shows a failure.
  const isHistory =
    hasLeader(facts) &&
    (log.clusterId ?? facts.clusterId) === facts.clusterId &&
    failureOf(log) === undefined;
  return { ...unknown, name, condition: isHistory ? 'serving' : 'stopped', log };
}

/**
 * Finds the data directory of a member whose settings are unknown, among the directories that no
 * settings name. An empty directory, or one that a server has locked, does not say whose it is. It
 * is taken to be this member's if this is the only member that is down.
 */
function directoryFor(facts: Facts, member: MemberFacts): DirectoryFacts | undefined {
  const free = facts.directories.filter(({ path }) =>
    (facts.settings ?? []).every(({ directory }) => directory !== path),
  );
  const missing = facts.members.filter((each) => isDown(facts, each));
  const isOnlyMissing = missing.length === 1 && missing[0] === member;
  return (
    free.find(({ memberId }) => memberId === member.id) ??
    free.find(({ self }) => self !== undefined && shareAddress(self.peerUrls, member.peerUrls)) ??
    free.find(
      ({ isEmpty, isInUse }) => isOnlyMissing && (isEmpty || (isInUse && free.length === 1)),
    )
  );
}

function subject(
  facts: Facts,
  member: MemberFacts | undefined,
  settings: SettingsFacts | undefined,
  directory: DirectoryFacts | undefined,
): Subject {
  const known = {
    name: member?.name || textOf(settings, 'name') || (member ? nameOf(member) : 'the member'),
    member,
    settings,
    directory,
    server: answering(facts).find(({ memberId }) => memberId === member?.id),
    peerUrls: member?.peerUrls ?? urlsOf(settings, 'initial-advertise-peer-urls'),
    clientUrls: [
      ...(member?.clientUrls ?? []),
      ...(settings ? publishedUrls(settings) : []),
      ...['advertise-client-urls', 'listen-client-urls'].flatMap((name) => urlsOf(settings, name)),
    ],
  };
  return { ...known, condition: conditionOf(facts, known) };
}

/** Decides how far a member works, from the most direct evidence that there is. */
function conditionOf(facts: Facts, known: Omit<Subject, 'condition'>): Condition {
  const { member, server } = known;
  if (server !== undefined)
    return hasLeader(facts) && !isLeaderless(server) ? 'serving' : 'waiting';
  // The member does not answer the doctor, but other members are connected to it.
  if (member !== undefined && !isDown(facts, member))
    return hasLeader(facts) ? 'serving' : 'waiting';
  return conditionByLockAndPorts(facts, known);
}

/** Judges a member that neither answers the doctor nor is connected to a member that does. */
function conditionByLockAndPorts(facts: Facts, known: Omit<Subject, 'condition'>): Condition {
  const { member, settings, directory, peerUrls, clientUrls } = known;
  // A running member locks its data directory. If the directory that its settings name is not
  // locked, the member is stopped, and whatever answers at its ports is another program.
  const isUnlocked = directory?.isInUse === false && !directory.lacksMemberDirectory;
  if (settings !== undefined && isUnlocked) return 'stopped';

  const metrics = facts.ports?.find(
    (port) => member && port.metrics?.memberId === member.id,
  )?.metrics;
  if (metrics !== undefined) return metrics.hasLeader ? 'serving' : 'waiting';

  // etcd accepts connections of clients from its start, but answers them only once it has a leader.
  const isClientPortSilent = portsAt(facts, 'client', clientUrls).some(
    ({ state }) => state === 'silent',
  );
  const peerPorts = portsAt(facts, 'peer', [...peerUrls, ...urlsOf(settings, 'listen-peer-urls')]);
  const answersPeers = peerPorts.some(
    (port) => isMemberPort(facts, port) && port.state !== 'silent',
  );
  const runs = directory?.isInUse || answersPeers || (isClientPortSilent && !isUnlocked);
  if (!runs) return 'stopped';
  // If the cluster has a leader and no connection to this member, this member has no leader.
  const isCutOffFromLeader = hasLeader(facts) && member !== undefined;
  return isClientPortSilent || isCutOffFromLeader ? 'waiting' : 'running';
}

/**
 * Whether the cluster has a leader. A learner is believed only if no voter answers: a learner never
 * calls an election, so it goes on naming a leader that is gone.
 */
export function hasLeader(facts: Facts): boolean {
  const servers = answering(facts);
  const voters = servers.filter(
    ({ memberId }) => !facts.members.some(({ id, isLearner }) => isLearner && id === memberId),
  );
  return (voters.length > 0 ? voters : servers).some((server) => !isLeaderless(server));
}

/**
 * Returns what was found at the ports of this role that have the host and port of one of these
 * URLs.
 */
export function portsAt(
  { ports = [] }: Facts,
  role: PortFacts['role'],
  urls: readonly string[],
): readonly PortFacts[] {
  return ports.filter((port) => port.role === role && shareAddress([port.url], urls));
}

/**
 * Whether a member of the examined cluster seems to listen at a peer port. A TLS port that does not
 * let the doctor in counts as a member's.
 */
export function isMemberPort(facts: Facts, port: PortFacts): boolean {
  const { state, clusterId, certificate, isClientPort } = port;
  if (state !== 'etcd') return state !== 'foreign' && certificate !== undefined;
  return !isClientPort && (clusterId === undefined || clusterId === (facts.clusterId ?? clusterId));
}

/**
 * Returns the other servers that have no peer connection to this member, according to both the
 * first and the last sample of their metrics.
 */
export function serversWithoutLink(
  facts: Facts,
  { member, condition }: Subject,
): readonly ServerFacts[] {
  return answering(facts).filter((server) => {
    const { memberId, metrics } = server;
    // If this member serves and the other server has no leader, the missing connection is the other
    // server's fault, and is no evidence against this member.
    if (condition === 'serving' && isLeaderless(server)) return false;
    if (member === undefined || memberId === member.id || metrics === undefined) return false;
    // Without a member id, these are the metrics of a proxy, which has no peer connections at all.
    if (total(metrics.last, 'etcd_server_id') === undefined) return false;
    return [metrics.first, metrics.last].every(
      (samples) => !total(samples, 'etcd_network_active_peers', `Remote="${member.id}"`),
    );
  });
}

/** Returns the line of evidence that names the other members that still serve, if there are any. */
export function othersText(facts: Facts, { member }: Subject): readonly string[] {
  const serving = subjectsOf(facts).filter((each) => {
    return each.member !== undefined && each.member !== member && each.condition === 'serving';
  });
  if (serving.length === 0) return [];
  const verb = serving.length === 1 ? 'serves, and has' : 'serve, and have';
  return [`${listText(serving.map(({ name }) => name).sort())} ${verb} all data`];
}

/** A rule that looks at one member at a time. */
export type SubjectRule = (subject: Subject, facts: Facts) => readonly DraftVerdict[];

/** Applies a rule to each member, and names that member in its verdicts. */
export function forEachSubject(rule: SubjectRule): Rule {
  return (facts) =>
    subjectsOf(facts).flatMap((each) =>
      rule(each, facts).map((verdict) => ({ members: [each.name], ...verdict })),
    );
}

/** Whether one of these verdicts already names the cause of this member's trouble. */
export function isExplained(
  { name }: Pick<Subject, 'name'>,
  causes: readonly DraftVerdict[],
): boolean {
  return causes.some(({ members }) => members?.includes(name));
}
