/**
 * The doctor's rules for two kinds of clients that overload a server: one that reads huge ranges,
 * and one that keeps opening watches. They need only metrics, and therefore work with etcd too.
 * `noisy-client.ts` has the rules that need etcdkit's list of clients.
 */

import { counted } from '../../../base/counted.js';
import { humanizeBytes } from '../../../base/go-format.js';
import type { ClientTraffic, ServerFacts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import { procedure } from '../procedure.js';
import { increase, type MetricsWindow, tailOf, total } from '../series/metrics.js';
import { type Advice, OBSERVED, type Rule, type Step } from '../verdict.js';
import { limitSteps } from './limit-steps.js';
import { rangeTexts } from './space.js';

/** Reads are reported if their responses total this many bytes and are also large on average. */
const LARGE_READS_BYTES = 32 * 1024 * 1024;
/** Average response size at which a client should paginate its reads. */
const LARGE_RESPONSE_BYTES = 1024 * 1024;
/** Among many small reads, large ones are sought from this traffic and average size on. */
const MIXED_READS = { bytesPerSecond: 8 * 1024 * 1024, averageBytes: 4096 };
/** No read of one key takes this long in the store, or gets this many bytes for each that it sends. */
const LONG_RANGE_SECONDS = 0.003;
const LARGE_READER_RATIO = 2000;

/** Reports a client that reads very large ranges at once. */
export const largeReads: Rule = (facts) =>
  answering(facts).flatMap((server) => {
    const { metrics } = server;
    if (metrics === undefined) return [];
    const isEvident = hasLargeReads(server);
    const signs = isEvident ? [] : signsOfHiddenReads(server, metrics);
    if (!isEvident && signs.length === 0) return [];
    const { bytes, responses } = reads(metrics);
    return [
      {
        id: 'large-reads',
        premises: [OBSERVED],
        title: isEvident
          ? 'A client reads very large ranges at once'
          : 'Clients read a lot of data, probably large ranges among many small reads',
        evidence: [
          `${serverName(facts, server)} sent ${humanizeBytes(bytes)} in ${counted(responses, 'response')} within ${metrics.seconds.toFixed(1)} s`,
          ...signs,
          ...rangeTexts(facts),
        ],
        next: [
          // A guess is no reason to stop a program.
          ...clientSteps(
            isEvident ? server : { ...server, clients: undefined },
            ({ receivedBytes }) => receivedBytes,
          ),
          { text: 'Make the client paginate: set a limit, and continue after the last key' },
          ...limitSteps(server, 'bytesPerSecond'),
        ],
      },
    ];
  });

export function hasLargeReads({ metrics }: ServerFacts): boolean {
  if (metrics === undefined) return false;
  const { bytes, size } = reads(metrics);
  return bytes >= LARGE_READS_BYTES && size >= LARGE_RESPONSE_BYTES;
}

/**
 * No metric has the sizes of single responses, and many small reads pull the average down. This
 * returns the signs that heavy traffic comes from a few large responses all the same.
 */
function signsOfHiddenReads(
  { status, clients = [] }: ServerFacts,
  metrics: MetricsWindow,
): string[] {
  const { bytes, responses, size } = reads(metrics);
  const keys = total(metrics.last, 'etcd_debugging_mvcc_keys_total') ?? 0;
  const keyBytes = (status?.usedBytes ?? 0) / Math.max(keys, 1);
  // Events for watchers are a part of the traffic, and may be all of it.
  const eventBytes = increase(metrics, 'etcd_debugging_mvcc_events_total') * keyBytes;
  const least = Math.max(LARGE_READS_BYTES, MIXED_READS.bytesPerSecond * metrics.seconds);
  if (bytes - eventBytes < least || size < MIXED_READS.averageBytes) return [];
  if (messagesSent(metrics, 'Watch') > responses / 2) return [];

  const [before = 0, now = 0] = [metrics.first, metrics.last].map(
    (samples) => tailOf(samples, 'etcd_server_range_duration_seconds', LONG_RANGE_SECONDS).count,
  );
  const long = Math.max(now - before, increase(metrics, 'etcd_server_slow_apply_total'));
  const readers = clients.filter(
    ({ sentBytes, receivedBytes }) =>
      receivedBytes >= Math.max(bytes / 5, LARGE_READER_RATIO * sentBytes),
  );
  const signs = readers.map(
    ({ address, sentBytes, receivedBytes }) =>
      `${address} got ${humanizeBytes(receivedBytes)} for ${humanizeBytes(sentBytes)} of requests`,
  );
  if (long > 1 && bytes / long >= LARGE_RESPONSE_BYTES) {
    signs.push(`${long} of the reads took much longer than a read of one key`);
  }
  return signs;
}

/**
 * Whether a server has sent large responses since it started, but no response between the samples.
 * A large read takes seconds, so another large read may still be in progress.
 */
export function mayReadMore({ metrics }: ServerFacts): boolean {
  if (metrics === undefined || reads(metrics).responses > 0) return false;
  return reads({ ...metrics, first: {} }).size > LARGE_RESPONSE_BYTES;
}

/**
 * Returns the number, the total size and the average size of the responses to reads. The metric for
 * bytes also counts a snapshot that is being sent, so during a backup the sizes are given as 0.
 */
function reads(metrics: MetricsWindow): {
  readonly bytes: number;
  readonly responses: number;
  readonly size: number;
} {
  const isBackup = messagesSent(metrics, 'Snapshot') > 0;
  const bytes = isBackup ? 0 : increase(metrics, 'etcd_network_client_grpc_sent_bytes_total');
  const responses = ['Range', 'RangeStream', 'Txn', 'Watch'].reduce(
    (sum, method) => sum + messagesSent(metrics, method),
    0,
  );
  return { bytes, responses, size: bytes / Math.max(responses, 1) };
}

function messagesSent(metrics: MetricsWindow, method: string): number {
  return increase(metrics, 'grpc_server_msg_sent_total', `grpc_method="${method}"`);
}

/**
 * Above this many requests per second, a client is certainly opening watches by mistake. A
 * Kubernetes API server has a few hundred watches and seldom opens a new one.
 */
const NEW_WATCHES_PER_SECOND = 500;
/**
 * The threshold, in requests per second, if most new watches are closed again. It is higher than
 * {@link NEW_WATCHES_PER_SECOND}, because the metric counts every message on a Watch stream,
 * including requests for progress.
 */
const WATCH_REQUESTS_PER_SECOND = 5000;
/**
 * With at least this many open watches, even a low rate of new watches is reported: each watch
 * takes memory, and each change is compared with every watch.
 */
export const MANY_WATCHES = 100_000;
const MORE_WATCHES_PER_SECOND = 10;

/** Reports a client that keeps opening new watches. */
export const runawayWatcher: Rule = (facts) =>
  answering(facts).flatMap((server) => {
    if (server.metrics === undefined || !hasTooManyWatches(server)) return [];
    const { open, perSecond, isGrowing } = watches(server.metrics);
    return [
      {
        id: 'runaway-watcher',
        premises: [OBSERVED],
        title: isGrowing
          ? 'A client keeps opening more watches'
          : 'A client opens and closes watches all the time',
        evidence: [
          `${serverName(facts, server)}: ${open} watches are open, and ${Math.round(perSecond)} watch requests arrive each second`,
        ],
        next: [
          ...clientSteps(server, ({ sentBytes }) => sentBytes),
          ...limitSteps(server, isGrowing ? 'watchers' : 'bytesPerSecond'),
        ],
      },
    ];
  });

/** Whether clients open watches too fast. Shortly after a restart, this is normal. */
export function hasTooManyWatches({ metrics }: ServerFacts): boolean {
  if (metrics === undefined) return false;
  const { open, perSecond, isGrowing } = watches(metrics);
  const limit = open < MANY_WATCHES ? NEW_WATCHES_PER_SECOND : MORE_WATCHES_PER_SECOND;
  return perSecond >= (isGrowing ? limit : WATCH_REQUESTS_PER_SECOND);
}

function watches(metrics: MetricsWindow): {
  readonly open: number;
  /** Requests per second on Watch streams. Most of these requests open a watch. */
  readonly perSecond: number;
  /** Whether most of these watches stay open. */
  readonly isGrowing: boolean;
} {
  const requests = increase(
    metrics,
    'grpc_server_msg_received_total',
    'grpc_method="Watch",grpc_service="etcdserverpb.Watch"',
  );
  return {
    open: total(metrics.last, 'etcd_debugging_mvcc_watcher_total') ?? 0,
    perSecond: requests / Math.max(metrics.seconds, 1),
    isGrowing: increase(metrics, 'etcd_debugging_mvcc_watcher_total') > requests / 2,
  };
}

/** Programs that are, or contain, an API server. Linux cuts a name after 15 characters. */
const API_SERVER = /-apise|apiserver|^(k3s|k0s|rke2|kubelite|hyperkube|microshift|kcp)\b/;
/** Stopping one of these would cut off all clients behind it. etcd is its own JSON gateway's client. */
const PROXY =
  /proxy|^(etcd$|envoy|nginx|traefik|socat|stunnel|ssh|kubelet|containerd|rootless|ztunnel)/;

export function trafficStep(endpoint: string): Step {
  const port = /:(\d+)\/?$/.exec(endpoint)?.[1] ?? '2379';
  return {
    text: 'On the server, find the client with the most traffic (bytes_acked, bytes_received)',
    command: `ss -tnpi state established '( sport = :${port} )'`,
  };
}

/** Returns the steps that stop the busiest client, as measured by `traffic`. */
function clientSteps(
  { endpoint, clients }: ServerFacts,
  traffic: (client: ClientTraffic) => number,
): readonly Advice[] {
  const [busiest] = (clients ?? []).toSorted((a, b) => traffic(b) - traffic(a));
  if (busiest === undefined || traffic(busiest) === 0) return [trafficStep(endpoint)];
  const { address, process } = busiest;
  if (process !== undefined && API_SERVER.test(process.name)) {
    const text = `The requests come through the Kubernetes API server (${process.name}), which only passes them on. Keep it running: its audit log names the caller in user.username and userAgent`;
    return [{ text }];
  }
  if (process !== undefined && PROXY.test(process.name)) {
    const text = `The requests come through ${process.name}, process ${process.id}, which may pass on those of other clients. Look for the caller among its connections`;
    return [{ text, command: `ss -tnpi state established | grep -A 1 'pid=${process.id},'` }];
  }
  if (process !== undefined) {
    const text = `It is the program ${process.name} on this machine, process ${process.id}. Stop it`;
    return [procedure(['kill'], [{ text, command: `kill ${process.id}` }])];
  }
  const port = address.slice(address.lastIndexOf(':') + 1);
  return [
    {
      text: `It is the client ${address}. To see which program that is, run this on its machine`,
      command: `ss -tnp state established '( sport = :${port} )'`,
    },
  ];
}
