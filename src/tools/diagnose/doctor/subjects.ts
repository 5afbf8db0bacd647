import { answering, nameOf } from './advice.js';
import type { DirectoryFacts, Facts, MemberFacts, PortFacts, ServerFacts } from './facts.js';
import { directoryOf, knownMembers, memberOf } from './member-settings.js';
import { isDown, isLeaderless } from './member-state.js';
import { total } from './metrics.js';
import { textOf, urlsOf } from './settings.js';
import type { LogFacts, SettingsFacts } from './start-facts.js';
import { shareAddress } from './urls.js';
import type { Rule, Verdict } from './verdict.js';

/**
 * - `serving`: it has a leader
 * - `waiting`: it runs, and has no leader
 * - `running`: it runs, and nothing tells whether it has a leader
 * - `stopped`: there is no sign of it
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
  /** Undefined unless it answers at a client port. */
  readonly server: ServerFacts | undefined;
  /** Where the others expect it, or else what it advertises. */
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly condition: Condition;
}

/** Joins the facts by member. Those whose settings the user has named come first. */
export function subjectsOf(facts: Facts): readonly Subject[] {
  const configured = (facts.settings ?? []).map((settings) =>
    subject(facts, memberOf(facts, settings), settings, directoryOf(facts, settings)),
  );
  const others = knownMembers(facts)
    .filter((member) => !configured.some((each) => each.member === member))
    .map((member) => subject(facts, member, undefined, directoryFor(facts, member)));
  const all = [...configured, ...others];
  const { log } = facts;
  if (log === undefined) return all;
  const author = authorOf(log, all);
  if (author !== undefined) return all.map((each) => (each === author ? { ...each, log } : each));
  // The log of an unknown member tells nothing about a cluster in which all serve.
  const isSound = all.length > 0 && all.every(({ condition }) => condition === 'serving');
  const unknown = subject(facts, undefined, undefined, undefined);
  const condition = isSound && log.events.at(-1)?.kind === undefined ? 'serving' : 'stopped';
  return [...all, { ...unknown, name: log.name ?? unknown.name, condition, log }];
}

function authorOf(log: LogFacts, all: readonly Subject[]): Subject | undefined {
  const troubled = all.filter(({ condition }) => condition !== 'serving');
  const isNamed = log.name !== undefined || log.memberId !== undefined;
  return (
    all.find(({ member }) => member !== undefined && member.id === log.memberId) ??
    all.find(({ name }) => name === log.name) ??
    all.find(({ settings }) => settings !== undefined) ??
    (troubled.length === 1 ? troubled[0] : undefined) ??
    (troubled.length === 0 && !isNamed ? all[0] : undefined)
  );
}

/** A directory without a log does not say whose it is, unless only one member is missing. */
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
      ...['advertise-client-urls', 'listen-client-urls'].flatMap((name) => urlsOf(settings, name)),
    ],
  };
  return { ...known, condition: conditionOf(facts, known) };
}

function conditionOf(facts: Facts, known: Omit<Subject, 'condition'>): Condition {
  const { member, settings, directory, server, peerUrls, clientUrls } = known;
  const isClusterServing = hasLeader(facts);
  if (server !== undefined)
    return isClusterServing && !isLeaderless(server) ? 'serving' : 'waiting';
  if (member !== undefined && !isDown(facts, member))
    return isClusterServing ? 'serving' : 'waiting';
  // Whatever answers at its ports, it is not the server of a directory that nobody has locked.
  const isUnlocked = directory?.isInUse === false && !directory.lacksMemberDirectory;
  if (settings !== undefined && isUnlocked) return 'stopped';
  const peers = portsAt(facts, 'peer', [...peerUrls, ...urlsOf(settings, 'listen-peer-urls')]);
  const metrics = facts.ports?.find(
    (port) => member && port.metrics?.memberId === member.id,
  )?.metrics;
  // etcd accepts clients from its start, but up to its first leader it does not answer them.
  const isMute = portsAt(facts, 'client', clientUrls).some(({ state }) => state === 'silent');
  const runs =
    directory?.isInUse ||
    metrics !== undefined ||
    (isMute && !isUnlocked) ||
    peers.some((port) => isMemberPort(facts, port) && port.state !== 'silent');
  if (!runs) return 'stopped';
  if (metrics !== undefined) return metrics.hasLeader ? 'serving' : 'waiting';
  return isMute || (isClusterServing && member !== undefined) ? 'waiting' : 'running';
}

/** A learner never calls an election, so it goes on naming a leader that is gone. */
export function hasLeader(facts: Facts): boolean {
  const servers = answering(facts);
  const voters = servers.filter(
    ({ memberId }) => !facts.members.some(({ id, isLearner }) => isLearner && id === memberId),
  );
  return (voters.length > 0 ? voters : servers).some((server) => !isLeaderless(server));
}

/** Returns what was found at exactly these URLs. */
export function portsAt(
  { ports = [] }: Facts,
  role: PortFacts['role'],
  urls: readonly string[],
): readonly PortFacts[] {
  return ports.filter((port) => port.role === role && shareAddress([port.url], urls));
}

/** Whether a member of the examined cluster is at a port, as far as that can be told. */
export function isMemberPort(facts: Facts, port: PortFacts): boolean {
  const { state, clusterId, certificate, isClientPort } = port;
  if (state !== 'etcd') return state !== 'foreign' && certificate !== undefined;
  return !isClientPort && (clusterId === undefined || clusterId === (facts.clusterId ?? clusterId));
}

/** Returns the servers whose metrics show no connection to a member, at either time they were read. */
export function serversWithoutLink(
  facts: Facts,
  { member, condition }: Subject,
): readonly ServerFacts[] {
  return answering(facts).filter((server) => {
    const { memberId, metrics } = server;
    // Between a member that serves and one that does not, the fault is with the second.
    if (condition === 'serving' && isLeaderless(server)) return false;
    if (member === undefined || memberId === member.id || metrics === undefined) return false;
    // A proxy has metrics of its own.
    if (total(metrics.last, 'etcd_server_id') === undefined) return false;
    return [metrics.first, metrics.last].every(
      (samples) => !total(samples, 'etcd_network_active_peers', `Remote="${member.id}"`),
    );
  });
}

/** Says what the other members can still do. */
export function othersText(facts: Facts, { member }: Subject): readonly string[] {
  const serving = subjectsOf(facts).filter((each) => {
    return each.member !== undefined && each.member !== member && each.condition === 'serving';
  });
  if (serving.length === 0) return [];
  const verb = serving.length === 1 ? 'serves, and has' : 'serve, and have';
  return [`${listText(serving.map(({ name }) => name).sort())} ${verb} all data`];
}

/** Returns `a`, `a and b` or `a, b and c`. */
export function listText(words: readonly string[]): string {
  return words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`;
}

export type SubjectRule = (subject: Subject, facts: Facts) => readonly Verdict[];

/** Applies a rule to each member, and names that member in its verdicts. */
export function forEachSubject(rule: SubjectRule): Rule {
  return (facts) =>
    subjectsOf(facts).flatMap((each) =>
      rule(each, facts).map((verdict) => ({ members: [each.name], ...verdict })),
    );
}

export function isExplained({ name }: Pick<Subject, 'name'>, causes: readonly Verdict[]): boolean {
  return causes.some(({ members }) => members?.includes(name));
}
