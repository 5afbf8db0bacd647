import type {
  CallsJob,
  CatchUpJob,
  HoardJob,
  KeepAliveJob,
  KubernetesJob,
  LargePutJob,
  ProbeJob,
  ServerAccess,
  WatchJob,
} from '../load/job.js';
import type { RequestShape } from '../load/requests.js';

export const WORKLOAD_NAMES = [
  'apiserver',
  'go-client',
  'replay',
  'empty',
  'put-one',
  'put',
  'txn',
  'first-range',
  'list',
  'get',
  'get-serializable',
  'range',
  'prefix',
  'watch',
  'catch-up',
  'lease',
  'tls-put',
  'tls-get',
  'auth-put',
  'auth-get',
  'large-put',
  'large-get',
  'audit',
  'transport',
  'fair',
  'million',
  'cluster',
  'snapshot',
  'files',
  'backup',
  'included-files',
  'window',
  'everyday',
  'follow',
  'offline',
  'stored-state',
  'command',
  'exec',
  'find',
  'server-log',
  'prometheus',
  'past',
  'fortnight',
  'footprint',
  'open-page',
  'questions',
  'breadth',
  'large',
  'light-load',
  'stalled-snapshot',
  'steady',
  'ageing',
] as const;
export type WorkloadName = (typeof WORKLOAD_NAMES)[number];

/** The part of a job that does not depend on the server. */
type WithoutTarget<Job> = Omit<Job, keyof ServerAccess | 'serverPids'>;
export type Load =
  | WithoutTarget<CallsJob>
  | WithoutTarget<WatchJob>
  | WithoutTarget<CatchUpJob>
  | WithoutTarget<KeepAliveJob>
  | WithoutTarget<LargePutJob>
  | WithoutTarget<ProbeJob>
  | WithoutTarget<HoardJob>
  | WithoutTarget<KubernetesJob>;

/** Groups of workloads that run one after another on the same servers. */
export const WORKLOAD_GROUPS = [
  'write',
  'read',
  'watch',
  'lease',
  /** The clients have certificates, which the servers check. */
  'tls',
  /** The servers check the permissions of a user. */
  'auth',
  'large',
] as const;
type WorkloadGroup = (typeof WORKLOAD_GROUPS)[number];

export interface RateWorkload {
  readonly name: WorkloadName;
  readonly title: string;
  readonly unit: string;
  readonly group: WorkloadGroup;
  /** Minimum ratio of our rate to etcd's. */
  readonly target?: number;
  /** Whether each run starts with empty caches. The servers are restarted for this. */
  readonly isCold?: boolean;
  readonly load: (settings: RunSettings) => Load;
}

export interface RunSettings {
  readonly seconds: number;
  /** Number of existing keys. */
  readonly keys: number;
  /** Index of the run against this server, starting at 0. */
  readonly run: number;
}

const CONNECTIONS = 10;
const STREAMS = 100;
const LARGE_VALUE_BYTES = 1_000_000;
/** Number of keys with large values. */
const LARGE_VALUES = 10;
const WATCHERS_PER_CONNECTION = 100;
const MAX_UNDELIVERED_PUTS = 16;
/**
 * Index of the first key that the txn workload uses. It needs new keys in each run. The other
 * workloads use keys with lower indexes.
 */
const FIRST_FRESH_KEY = 100_000_000;
const FRESH_KEYS_PER_RUN = 10_000_000;
/**
 * The latency is measured only for every n-th call, because timing tens of thousands of calls per
 * second would slow down the load process.
 */
const SAMPLE_EVERY = 8;
const WARM_UP_SECONDS = 1;
/** Number of warm-up gets per key. etcdkit caches a row on its second read. */
const WARM_UP_GETS = 2;
/**
 * Average number of times that the warm-up ranges read each key. Ranges start at random keys, so
 * they cover the keys unevenly.
 */
const WARM_UP_RANGE_READS = 5;

export const RATE_WORKLOADS: readonly RateWorkload[] = [
  {
    name: 'empty',
    title: 'call that does nothing, 1,000 in flight',
    unit: 'calls/s',
    group: 'write',
    load: ({ seconds }) => manyCalls({ type: 'empty' }, seconds),
  },
  {
    name: 'put-one',
    title: 'put, 1 client',
    unit: 'puts/s',
    group: 'write',
    target: 1.2,
    load: ({ seconds, keys }) => oneCall({ type: 'put', keyCount: keys }, seconds),
  },
  {
    name: 'put',
    title: 'put, 1,000 in flight',
    unit: 'puts/s',
    group: 'write',
    target: 4,
    load: ({ seconds, keys }) => manyCalls({ type: 'put', keyCount: keys }, seconds),
  },
  {
    name: 'txn',
    title: 'txn, 1,000 in flight',
    unit: 'txns/s',
    group: 'write',
    target: 4,
    load: ({ seconds, run }) =>
      manyCalls({ type: 'txn', firstKey: FIRST_FRESH_KEY + run * FRESH_KEYS_PER_RUN }, seconds),
  },
  {
    name: 'first-range',
    title: 'range of 1,000 keys, right after a restart',
    unit: 'ranges/s',
    group: 'read',
    isCold: true,
    load: ({ keys }) => ({ ...ranges(keys, 1000, 2, 0), extent: { calls: keys / 1000 } }),
  },
  {
    name: 'get',
    title: 'get, linearizable, 1,000 in flight',
    unit: 'gets/s',
    group: 'read',
    target: 8,
    load: ({ seconds, keys }) =>
      manyCalls({ type: 'get', keyCount: keys, serializable: false }, seconds),
  },
  {
    name: 'get-serializable',
    title: 'get, serializable, 1,000 in flight',
    unit: 'gets/s',
    group: 'read',
    target: 6,
    load: ({ seconds, keys }) =>
      manyCalls({ type: 'get', keyCount: keys, serializable: true }, seconds),
  },
  {
    name: 'range',
    title: 'range of 1,000 keys, 20 in flight',
    unit: 'ranges/s',
    group: 'read',
    target: 3,
    load: ({ seconds, keys }) => ranges(keys, 1000, 2, seconds),
  },
  {
    name: 'prefix',
    title: 'range of 10,000 keys, 10 in flight',
    unit: 'ranges/s',
    group: 'read',
    target: 1,
    load: ({ seconds, keys }) => ranges(keys, 10_000, 1, seconds),
  },
  {
    name: 'watch',
    title: '1,000 watchers of one prefix, 1 writer',
    unit: 'events/s',
    group: 'watch',
    target: 3,
    load: ({ seconds, keys }) => ({
      kind: 'watch',
      connections: CONNECTIONS,
      watchersPerConnection: WATCHERS_PER_CONNECTION,
      keyCount: keys,
      maxUndelivered: MAX_UNDELIVERED_PUTS,
      seconds: seconds + WARM_UP_SECONDS,
    }),
  },
  {
    name: 'catch-up',
    title: 'watch from the oldest revision',
    unit: 'events/s',
    group: 'watch',
    target: 1,
    load: ({ seconds, keys }) => ({ kind: 'catch-up', events: keys, seconds }),
  },
  {
    name: 'lease',
    title: 'keep leases alive, 1,000 in flight',
    unit: 'leases/s',
    group: 'lease',
    target: 1,
    load: ({ seconds, keys }) => ({
      kind: 'keep-alive',
      connections: CONNECTIONS,
      requests: STREAMS,
      leases: keys,
      seconds,
    }),
  },
  ...(['tls', 'auth'] as const).flatMap((group): RateWorkload[] => {
    const manner = group === 'tls' ? 'with client certificates' : 'with a token';
    return [
      {
        name: `${group}-put`,
        title: `put, 1,000 in flight, ${manner}`,
        unit: 'puts/s',
        group,
        target: 1,
        load: ({ seconds, keys }) => manyCalls({ type: 'put', keyCount: keys }, seconds),
      },
      {
        name: `${group}-get`,
        title: `get, linearizable, 1,000 in flight, ${manner}`,
        unit: 'gets/s',
        group,
        target: 1,
        load: ({ seconds, keys }) =>
          manyCalls({ type: 'get', keyCount: keys, serializable: false }, seconds),
      },
    ];
  }),
  {
    name: 'large-put',
    title: 'put of 1 MB, 10 in flight',
    unit: 'puts/s',
    group: 'large',
    target: 1,
    load: ({ seconds }) => largePuts(seconds),
  },
  {
    name: 'large-get',
    title: 'get of 1 MB, 10 in flight',
    unit: 'gets/s',
    group: 'large',
    target: 1,
    load: ({ seconds }) => ({
      ...manyCalls({ type: 'get', keyCount: LARGE_VALUES, serializable: false }, seconds),
      streams: 1,
      sampleEvery: 1,
    }),
  },
];

/** The workloads that are measured with and without an audit log. */
const AUDITED_NAMES: readonly WorkloadName[] = ['put', 'get', 'get-serializable'];
export const AUDITED_WORKLOADS: readonly RateWorkload[] = RATE_WORKLOADS.filter(({ name }) =>
  AUDITED_NAMES.includes(name),
);

/** The workloads that are measured with both values of `--grpc-transport`. */
export const TRANSPORT_WORKLOADS: readonly RateWorkload[] = RATE_WORKLOADS.filter(({ name }) =>
  ['put', 'get'].includes(name),
);

/**
 * Returns a load that fills the caches before a read workload, or undefined for other workloads.
 * The load is proportional to the number of keys, so that results for different key counts can be
 * compared.
 */
export function cacheWarmUp(load: Load): Load | undefined {
  if (load.kind !== 'calls') return undefined;
  const { shape } = load;
  if (shape.type === 'get') return { ...load, extent: { calls: WARM_UP_GETS * shape.keyCount } };
  if (shape.type !== 'range') return undefined;
  return { ...load, extent: { calls: (WARM_UP_RANGE_READS * shape.keyCount) / shape.width } };
}

function ranges(
  keys: number,
  width: number,
  streams: number,
  seconds: number,
): WithoutTarget<CallsJob> {
  const calls = manyCalls({ type: 'range', keyCount: keys, width }, seconds);
  return { ...calls, streams, sampleEvery: 1 };
}

/** Puts large values. Every key is written at least once, even if `seconds` is 0. */
export function largePuts(seconds: number): Load {
  return {
    kind: 'large-put',
    valueBytes: LARGE_VALUE_BYTES,
    keyCount: LARGE_VALUES,
    calls: LARGE_VALUES,
    seconds,
  };
}

/** Grants as many leases as there are keys. */
export function grantLoad(keys: number): WithoutTarget<CallsJob> {
  return { ...manyCalls({ type: 'grant' }, 0), extent: { calls: keys } };
}

/** Puts every key once, as fast as possible. */
export function fillLoad(keys: number): WithoutTarget<CallsJob> {
  return {
    ...manyCalls({ type: 'put', keyCount: keys }, 0),
    extent: { calls: keys },
  };
}

export function oneCall(shape: RequestShape, seconds: number): WithoutTarget<CallsJob> {
  return {
    kind: 'calls',
    shape,
    connections: 1,
    streams: 1,
    sampleEvery: 1,
    extent: { seconds, warmUpSeconds: WARM_UP_SECONDS },
  };
}

export function manyCalls(shape: RequestShape, seconds: number): WithoutTarget<CallsJob> {
  return {
    kind: 'calls',
    shape,
    connections: CONNECTIONS,
    streams: STREAMS,
    sampleEvery: SAMPLE_EVERY,
    extent: { seconds, warmUpSeconds: WARM_UP_SECONDS },
  };
}
