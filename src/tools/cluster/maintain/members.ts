import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { diagnosisText } from '../../../client/diagnosis.js';
import { addressOf } from '../../../client/endpoint.js';
import { diagnosesOf, errorText } from '../../../client/errors.js';
import { alarmsIn } from '../../../client/maintenance-client.js';
import { AlarmType, type Member } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';

/*
 * Connects to each member of a cluster and reads its state, for the `maintain` commands. These make
 * a plan from that state, and read it again after every step. Maintenance is unsafe unless all
 * members answer and agree on the leader, so anything else is an `UnhealthyClusterError`.
 */

/** Thrown if the state of the cluster makes maintenance unsafe. */
export class UnhealthyClusterError extends Error {
  override readonly name = 'UnhealthyClusterError';
}

/** A member, together with a client that is connected only to that member. */
export interface ConnectedMember {
  readonly id: bigint;
  readonly name: string;
  readonly isLearner: boolean;
  readonly client: Client;
  /**
   * The member's quota as read from its metrics, which is done only if its status response lacks
   * the quota (before etcd 3.6). Otherwise, or if the metrics lack it too, undefined.
   */
  readonly quotaBytes?: number | undefined;
}

type Connection = Pick<ConnectedMember, 'client' | 'quotaBytes'>;

/** What a member says about itself. */
export interface MemberState {
  readonly id: bigint;
  readonly name: string;
  readonly isLearner: boolean;
  /** Id of the leader that this member follows; 0 if there is none. */
  readonly leader: bigint;
  readonly revision: number;
  readonly appliedIndex: number;
  /** Size of the database. */
  readonly bytes: number;
  /** Size of the part in use, which is about the size after a defragmentation. */
  readonly usedBytes: number;
  /** 0 if the quota is unknown. */
  readonly quotaBytes: number;
}

/** A cluster whose members all answer and follow the same leader. */
export interface ClusterState {
  readonly leader: bigint;
  readonly members: readonly MemberState[];
  /** Names of the members with a NOSPACE alarm. */
  readonly full: readonly string[];
}

export interface ConnectOptions {
  /** A client that is connected to any one of the members. */
  readonly client: Pick<Client, 'cluster'>;
  /** The endpoints that the user named. */
  readonly endpoints: readonly string[];
  readonly connect: (endpoint: string) => Promise<Client>;
  /** Returns the options of a call that starts now. */
  readonly callOptions: () => CallOptions;
  /** Finds the quota of a member that does not have it in its status, as before etcd 3.6. */
  readonly quotaOf?: ((endpoint: string) => Promise<number | undefined>) | undefined;
}

/**
 * Connects to every member of a cluster. A member's advertised URL is preferred, because an
 * endpoint that the user named may be a load balancer, which can pick another member after each
 * reconnect. The named endpoints are the fallback, because the advertised URLs may be unreachable.
 * @throws UnhealthyClusterError if a member cannot be reached
 */
export async function connectMembers(options: ConnectOptions): Promise<ConnectedMember[]> {
  const { client, endpoints, connect, callOptions, quotaOf } = options;
  const { members, header } = await client.cluster.memberList(true, callOptions());
  // In a single-member cluster, use the named endpoint: it must lead to that member, whereas the
  // advertised URL may be `localhost`.
  const isOnly = members.length === 1;
  const urls = isOnly ? [] : members.flatMap(({ clientURLs }) => clientURLs);
  const preferred = new Set((isOnly ? endpoints : urls).map(addressOf));
  // If a named endpoint and an advertised URL have the same address, the named endpoint wins.
  const targets = new Map([...urls, ...endpoints].map((text) => [addressOf(text), text]));
  const viaPreferred = new Map<bigint, Connection>();
  const viaFallback = new Map<bigint, Connection>();
  const failures = new Map<string, string>();
  const probe = async (endpoint: string): Promise<void> => {
    try {
      const connected = await connect(endpoint);
      const status = await connected.maintenance.status(callOptions());
      const { clusterId, memberId = 0n } = status.header ?? {};
      const clients = preferred.has(addressOf(endpoint)) ? viaPreferred : viaFallback;
      if (clusterId !== header?.clusterId) return;
      const quotaBytes = status.dbSizeQuota > 0 ? undefined : await quotaOf?.(endpoint);
      clients.set(memberId, { client: connected, quotaBytes });
    } catch (error) {
      failures.set(addressOf(endpoint), reasonOf(error));
    }
  };
  // Probe all endpoints at once. Do not wait for the rest once every member has answered at a
  // preferred one, because an unreachable endpoint would take a whole timeout.
  await new Promise<void>((resolve, reject) => {
    let open = targets.size;
    for (const endpoint of targets.values()) {
      probe(endpoint).then(() => {
        open--;
        if (open === 0 || viaPreferred.size === members.length) resolve();
      }, reject);
    }
  });
  const sorted = members.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  return sorted.map((member) => {
    const { ID: id, isLearner } = member;
    const connected = viaPreferred.get(id) ?? viaFallback.get(id);
    const name = nameOf(member, members);
    if (connected !== undefined) return { id, name, isLearner, ...connected };
    throw new UnhealthyClusterError(`${name} ${absence(member, failures)}`);
  });
}

/**
 * Asks all members for their state.
 * @throws UnhealthyClusterError if a member does not answer, or the members disagree about the
 *   leader
 */
export async function readMembers(
  members: readonly ConnectedMember[],
  callOptions: () => CallOptions,
): Promise<Omit<ClusterState, 'full'>> {
  const states = await Promise.all(members.map((member) => readMember(member, callOptions())));
  const leaders = new Set(states.map(({ leader }) => leader));
  const [leader = 0n] = leaders;
  const lost = states.find((state) => state.leader === 0n);
  if (lost !== undefined) throw new UnhealthyClusterError(`${lost.name} has no leader`);
  if (leaders.size > 1) throw new UnhealthyClusterError('the members follow different leaders');
  return { leader, members: states };
}

/** @throws UnhealthyClusterError */
async function readMember(
  { id, name, isLearner, client, quotaBytes = 0 }: ConnectedMember,
  options: CallOptions,
): Promise<MemberState> {
  const status = await client.maintenance.status(options).catch((error: unknown) => {
    throw new UnhealthyClusterError(`${name} does not answer: ${reasonOf(error)}`);
  });
  if ((status.header?.memberId ?? id) !== id) {
    throw new UnhealthyClusterError(`another member answers at the address of ${name}`);
  }
  return {
    id,
    name,
    isLearner,
    leader: status.leader,
    revision: status.header?.revision ?? 0,
    appliedIndex: status.raftAppliedIndex,
    bytes: status.dbSize,
    usedBytes: status.dbSizeInUse,
    quotaBytes: status.dbSizeQuota || quotaBytes,
  };
}

/**
 * Reads the alarms. Returns the names of the members with a NOSPACE alarm.
 * @param leader given for a plan, which must add no entry to the WAL as a list of alarms does. The
 *   alarms are then taken from the leader's status.
 * @throws UnhealthyClusterError if a member has a CORRUPT alarm
 */
export async function fullMembers(
  members: readonly ConnectedMember[],
  callOptions: () => CallOptions,
  leader?: bigint,
): Promise<string[]> {
  const leading = members.find(({ id }) => id === leader);
  // Ask a voter, because learners refuse this request.
  const voter = members.find(({ isLearner }) => !isLearner);
  const alarms = leading
    ? alarmsIn(await leading.client.maintenance.status(callOptions()))
    : ((await voter?.client.maintenance.alarmList(callOptions()))?.alarms ?? []);
  const named = alarms.map(({ memberID, alarm }) => {
    const name = members.find(({ id }) => id === memberID)?.name ?? memberID.toString(16);
    return { name, alarm };
  });
  const corrupt = named.find(({ alarm }) => alarm === AlarmType.CORRUPT);
  if (corrupt !== undefined) {
    throw new UnhealthyClusterError(
      `${corrupt.name} has a CORRUPT alarm: its keys differ from those of the other members`,
    );
  }
  return named.filter(({ alarm }) => alarm === AlarmType.NOSPACE).map(({ name }) => name);
}

/** Returns the name of a member, or its id if the name is missing, not unique or not printable. */
function nameOf({ name, ID }: Member, members: readonly Member[]): string {
  const isUnique = members.filter((member) => member.name === name).length === 1;
  const isPrintable = /^[^\p{C}\p{Z}]+( [^\p{C}\p{Z}]+)*$/u.test(name);
  return isUnique && isPrintable ? name : ID.toString(16);
}

/** Says why there is no connection to a member. */
function absence({ clientURLs }: Member, failures: ReadonlyMap<string, string>): string {
  if (clientURLs.length === 0) return 'has not been started yet';
  const reasons = clientURLs.map(
    (url) => failures.get(addressOf(url)) ?? `${url} leads to another member`,
  );
  return `cannot be reached: ${reasons.join('; ')}`;
}

function reasonOf(error: unknown): string {
  const diagnoses = diagnosesOf(error).map(diagnosisText);
  return diagnoses.length > 0 ? diagnoses.join('; ') : errorText(error);
}
