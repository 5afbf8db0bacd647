import type { PairFiles } from '../../src/protocol/tls/server/self-signed.js';
import type { RequestShape } from './requests.js';

/** A job for the load process, which runs one job and then exits. */
export type LoadJob =
  | CallsJob
  | WatchJob
  | CatchUpJob
  | KeepAliveJob
  | LargePutJob
  | ProbeJob
  | HoardJob
  | KubernetesJob;

/** How clients reach a server. */
export interface ServerAccess {
  /** Client port of the server on the loopback interface. */
  readonly port: number;
  /** The certificate that both the server and its clients use. If absent, TLS is off. */
  readonly tls?: PairFiles | undefined;
  /** The token that every call carries. If absent, authentication is off. */
  readonly token?: string | undefined;
}

interface JobTarget extends ServerAccess {
  /** Ids of the processes whose CPU time is measured: the server, or all members of a cluster. */
  readonly serverPids: readonly number[];
}

/** Unary calls in a closed loop: each completed call is followed by a new one. */
export interface CallsJob extends JobTarget {
  readonly kind: 'calls';
  readonly shape: RequestShape;
  readonly connections: number;
  /** Calls in flight on each connection. */
  readonly streams: number;
  /** The latency of every n-th call is measured. */
  readonly sampleEvery: number;
  /** Length of the load: either a duration after an unmeasured warm-up, or a number of calls. */
  readonly extent:
    | { readonly seconds: number; readonly warmUpSeconds: number }
    | { readonly calls: number };
}

/** One client puts while watchers of the whole prefix receive every event. */
export interface WatchJob extends JobTarget {
  readonly kind: 'watch';
  readonly connections: number;
  readonly watchersPerConnection: number;
  readonly keyCount: number;
  /**
   * Maximum number of puts whose events have not all been delivered yet. The writer pauses at this
   * limit, so that the measured rate is one that the server can sustain.
   */
  readonly maxUndelivered: number;
  readonly seconds: number;
}

/**
 * Runs one watcher after another. Each watches all keys from the oldest revision and is closed when
 * it has received `events` events.
 */
export interface CatchUpJob extends JobTarget {
  readonly kind: 'catch-up';
  readonly events: number;
  readonly seconds: number;
}

/** Keeps leases alive in a closed loop, through one stream on each connection. */
export interface KeepAliveJob extends JobTarget {
  readonly kind: 'keep-alive';
  readonly connections: number;
  /** Requests in flight on each connection. */
  readonly requests: number;
  /** Number of leases that exist, see `leaseId` in requests.ts. */
  readonly leases: number;
  readonly seconds: number;
}

/** Puts values that are too large for one frame of HTTP/2, in a closed loop. */
export interface LargePutJob extends JobTarget {
  readonly kind: 'large-put';
  readonly valueBytes: number;
  readonly keyCount: number;
  /** Calls in flight. */
  readonly calls: number;
  readonly seconds: number;
}

/** A modest client that measures its own delays. It needs the lease `leaseId(0)`. */
export interface ProbeJob extends JobTarget {
  readonly kind: 'probe';
  readonly seconds: number;
}

/** One connection that opens watches from the first revision, and asks for large ranges. */
export interface HoardJob extends JobTarget {
  readonly kind: 'hoard';
  readonly streams: number;
  readonly watchersPerStream: number;
  readonly ranges: number;
  readonly rangeKeys: number;
  readonly keyCount: number;
  /** Whether the client reads the responses. */
  readonly reads: boolean;
  readonly seconds: number;
}

/** The writes and watches of a Kubernetes cluster; see `kubernetes-traffic.ts`. */
export interface KubernetesJob extends JobTarget {
  readonly kind: 'kubernetes';
  readonly nodes: number;
  /** Multiplies the rate of updates. Default: 1. */
  readonly speed?: number;
  /** Either updates at the cluster's rate, or one write for a share of the objects, unwatched. */
  readonly extent: { readonly seconds: number } | { readonly share: number };
}

export interface Delays {
  readonly p99Millis: number;
  readonly maxMillis: number;
}

export type ProbeDelays = Readonly<Record<'keepAlives' | 'txns' | 'events', Delays>>;

export interface LoadResult {
  /** Number of calls, events or lease renewals completed in `seconds`. */
  readonly completed: number;
  readonly seconds: number;
  readonly failed: number;
  readonly firstFailure?: string;
  readonly p50Millis: number;
  readonly p99Millis: number;
  /** Only for a {@link ProbeJob}. */
  readonly delays?: ProbeDelays;
  /** Bytes of gRPC messages received, including their prefixes. */
  readonly responseBytes: number;
  /**
   * CPU seconds of the load process. A value close to `seconds` means that the load process was the
   * bottleneck.
   */
  readonly clientCpuSeconds: number;
  readonly serverCpuSeconds: number;
}
