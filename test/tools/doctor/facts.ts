import type {
  DirectoryFacts,
  Facts,
  MemberFacts,
  ServerFacts,
} from '../../../src/tools/doctor/facts.js';
import type { Samples } from '../../../src/tools/doctor/series/metrics.js';

/** Metrics of an idle etcd with the default quota. */
const IDLE: Samples = {
  etcd_server_has_leader: 1,
  etcd_server_quota_backend_bytes: 2 * 1024 ** 3,
  etcd_debugging_mvcc_current_revision: 1000,
  etcd_debugging_mvcc_compact_revision: -1,
  etcd_debugging_mvcc_keys_total: 900,
};

export function member(number: number, more: Partial<MemberFacts> = {}): MemberFacts {
  return {
    id: `a${number}`,
    name: `m${number}`,
    peerUrls: [`http://10.0.0.${number}:2380`],
    clientUrls: [`http://10.0.0.${number}:2379`],
    isLearner: false,
    ...more,
  };
}

export interface ServerOptions {
  readonly first?: Samples;
  readonly last?: Samples;
  readonly status?: Partial<NonNullable<ServerFacts['status']>>;
  readonly more?: Partial<ServerFacts>;
}

/** A server that answers. The first member is the leader. */
export function server(number: number, options: ServerOptions = {}): ServerFacts {
  const { first = {}, last = {}, status = {}, more = {} } = options;
  return {
    endpoint: `10.0.0.${number}:2379`,
    isNamed: true,
    memberId: `a${number}`,
    failure: undefined,
    status: {
      memberId: `a${number}`,
      clusterId: 'c1',
      leaderId: 'a1',
      version: '3.7.1',
      revision: 1000,
      committedIndex: 1100,
      appliedIndex: 1100,
      databaseBytes: 20_000_000,
      usedBytes: 15_000_000,
      alarms: [],
      ...status,
    },
    metrics: { seconds: 1, first: { ...IDLE, ...first }, last: { ...IDLE, ...first, ...last } },
    clock: { min: -400, max: 600 },
    certificate: undefined,
    clients: [],
    ...more,
  };
}

/** A server that does not answer. */
export function silentServer(number: number, more: Partial<ServerFacts> = {}): ServerFacts {
  const failure = { layer: 'tcp', problem: 'connection refused', hint: undefined };
  const nothing = { status: undefined, metrics: undefined, clock: undefined, clients: undefined };
  return { ...server(number), failure, ...nothing, ...more };
}

/** Returns the facts about a cluster that has one member for each server. */
export function cluster(servers: readonly ServerFacts[], more: Partial<Facts> = {}): Facts {
  return {
    atMillis: 0,
    connectionFlags: [],
    servers,
    members: servers.map((_, at) => member(at + 1)),
    hashes: undefined,
    ranges: undefined,
    directories: [],
    omissions: [],
    ...more,
  };
}

/** The intact data directory of a stopped member of a cluster of three. */
export function directory(number: number, more: Partial<DirectoryFacts> = {}): DirectoryFacts {
  return {
    path: `/data/m${number}`,
    program: 'etcd',
    isInUse: false,
    memberId: `a${number}`,
    clusterId: 'c1',
    self: member(number),
    members: [member(1), member(2), member(3)],
    isRemoved: false,
    alarms: [],
    damage: [],
    freeBytes: undefined,
    ...more,
  };
}
