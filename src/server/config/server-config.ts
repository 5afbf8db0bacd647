import { errorMessage } from '../../base/errors.js';
import { splitLogin } from '../../base/flags/secret-flags.js';
import { formatGoDuration, parseGoDuration, quoteGo } from '../../base/go-format.js';
import type { LogLevel } from '../../base/logger.js';
import { MINUTE } from '../../base/period.js';
import type { ClusterDiscovery } from '../../member/bootstrap/cluster-discovery.js';
import type { OpenMemberSettings } from '../../member/bootstrap/open-member-options.js';
import type { PurgeSettings } from '../../member/file-purger.js';
import type { TransportKind } from '../../protocol/grpc/create-transport.js';
import type { MemberUrl } from '../../protocol/net/address.js';
import { parseInitialCluster } from '../../protocol/net/urls.js';
import type { TlsConfig, TlsVersion } from '../../protocol/tls/server/tls-config.js';
import type { BackupConfig } from '../../tools/backup/making/due-backup.js';
import type { ServiceSettings } from '../services/services.js';
import { type AuditConfig, parseAudit } from './audit-config.js';
import { parseBackup } from './backup-config.js';
import type { DeferredLog } from './deferred-log.js';
import {
  type FeatureName,
  type FeatureSettings,
  parseFeatureGates,
  resolveFeatureGates,
} from './feature-gates.js';
import { type FollowConfig, parseFollow } from './follow-config.js';
import { type JoinConfig, parseJoin } from './join-config.js';
import { type LogRotation, parseLogRotation } from './log-rotation.js';
import { discoveryRefusal } from './retired-flags.js';
import type { FlagName, Settings } from './settings.js';
import { parseTracing, type TracingConfig } from './tracing-config.js';
import { ANY_ORIGIN } from './value-types.js';

/** How much history automatic compaction keeps. */
export type AutoCompaction =
  | { readonly mode: 'periodic'; readonly retentionMillis: number }
  | { readonly mode: 'revision'; readonly retentionRevisions: number };

/** The log output for systemd's journal. */
export const JOURNAL_OUTPUT = 'systemd/journal';

export interface LogConfig {
  readonly level: LogLevel;
  readonly format: 'json' | 'console';
  /** Whether the format was set explicitly. If so, it is also used on a terminal. */
  readonly formatIsSet: boolean;
  /** `default`, `stderr`, `stdout`, {@link JOURNAL_OUTPUT} or file names. */
  readonly outputs: readonly string[];
  readonly rotation: LogRotation | undefined;
}

/** Settings of a member that no flag sets directly. */
type NotConfigured =
  | 'applySliceMillis'
  | 'catchUpBytes'
  | 'leaseCheckpointMillis'
  | 'onProposed'
  | 'persistsLeaseCheckpoints'
  | 'prioritizesLeaseRevoke'
  | 'queueLimits'
  | 'walSegmentBytes';

/**
 * The configuration of one member. Durations are in milliseconds and sizes in bytes. Where 0 means
 * "default" in etcd's flags, the default is filled in, unless a field says otherwise.
 */
export interface ServerConfig
  extends Omit<OpenMemberSettings, NotConfigured>,
    PurgeSettings,
    ServiceSettings {
  readonly name: string;
  readonly dataDir: string;
  /** Undefined: inside the data directory. */
  readonly walDir: string | undefined;
  readonly electionMillis: number;

  readonly listenPeerUrls: readonly MemberUrl[];
  readonly listenClientUrls: readonly MemberUrl[];
  /** If not empty, HTTP is served on these URLs instead of `listenClientUrls`. */
  readonly listenClientHttpUrls: readonly MemberUrl[];
  readonly listenMetricsUrls: readonly MemberUrl[];
  readonly advertisePeerUrls: readonly MemberUrl[];
  readonly advertiseClientUrls: readonly MemberUrl[];
  /** Whether other processes may listen on the same ports. */
  readonly socketReusePort: boolean;
  /** Number of threads that serve the connections of clients. With 0 the main thread does. */
  readonly threads: number;
  readonly grpcTransport: TransportKind;
  /** Maximum size of the row cache, in bytes; undefined: it depends on the machine's memory. */
  readonly readCacheBytes?: number | undefined;
  readonly raftReadTimeoutMillis: number;
  readonly raftWriteTimeoutMillis: number;

  /** The text as given, for the log. */
  readonly initialClusterText: string;
  /** Maps each member name to its peer URLs. */
  readonly initialCluster: ReadonlyMap<string, readonly MemberUrl[]>;
  /**
   * Why `initialCluster` could not be parsed. Only a new member needs that setting, so only a new
   * member reports this error.
   */
  readonly initialClusterError: Error | undefined;
  readonly initialClusterState: 'new' | 'existing';
  readonly initialClusterToken: string;
  /** Where to find the members if they are not given by `--initial-cluster`. */
  readonly discovery: ClusterDiscovery | undefined;
  /** Why these settings can only restart a member; undefined if they can also create one. */
  readonly creationRefusal: string | undefined;
  /** Undefined without `--join`. */
  readonly join: JoinConfig | undefined;
  /** `major.minor`; undefined if the flag is not set. */
  readonly maxClusterVersion: string | undefined;
  readonly strictReconfigCheck: boolean;
  readonly forceNewCluster: boolean;

  readonly backendBatchMillis: number;
  readonly backendBatchLimit: number;
  readonly bootstrapDefragThresholdMegabytes: number;
  /** Whether the database stays in memory instead of being swapped out. */
  readonly memoryMlock: boolean;

  readonly maxConcurrentStreams: number;
  readonly keepAlive: {
    readonly minTimeMillis: number;
    readonly intervalMillis: number;
    readonly timeoutMillis: number;
  };
  readonly warningUnaryRequestMillis: number;
  /** Time limit of a request: 5 s plus two election timeouts. */
  readonly requestTimeoutMillis: number;

  readonly autoCompaction: AutoCompaction | undefined;
  readonly compactionBatchLimit: number;
  readonly compactionSleepMillis: number;
  /** 0: no check. */
  readonly corruptCheckMillis: number;
  readonly compactHashCheckMillis: number;
  /** 0: no check. */
  readonly downgradeCheckMillis: number;

  readonly clientTls: TlsConfig;
  readonly peerTls: TlsConfig;
  readonly authToken: string;
  readonly authTokenTtlSeconds: number;
  /** Allowed origins; `*` as the only entry allows all. */
  readonly cors: readonly string[];
  /** Allowed host names. If the list contains `*`, all host names are allowed. */
  readonly hostWhitelist: readonly string[];
  readonly enableGrpcGateway: boolean;
  readonly metrics: 'basic' | 'extensive';
  /** Whether clients can read profiles of this process. */
  readonly enablePprof: boolean;
  readonly log: LogConfig;
  readonly audit: AuditConfig;
  /** Empty if the operator sets no limits. */
  readonly limitsFile: string;
  /** Undefined if the member makes no backups. */
  readonly backup: BackupConfig | undefined;
  /** Undefined without `--follow`. */
  readonly follow: FollowConfig | undefined;
  /** Undefined if tracing is disabled. */
  readonly tracing: TracingConfig | undefined;

  readonly features: Readonly<Record<FeatureName, boolean>>;
  /** Gates that were set explicitly, for the log. */
  readonly explicitFeatures: FeatureSettings;
}

const MIN_RAFT_TIMEOUT_MILLIS = 5000;
const MIN_WATCH_PROGRESS_MILLIS = 100;
const RECOMMENDED_REQUEST_BYTES = 10 * 1024 * 1024;
const DEFAULT_BCRYPT_COST = 10;
const DEFAULT_INITIAL_CLUSTER = 'default=http://localhost:2380';

type Note = (level: LogLevel, message: string, fields?: DeferredLog['fields']) => void;

/**
 * Builds the configuration from validated settings. A flag that declares a `field` needs no code
 * here.
 * @throws Error with etcd's text, for errors that etcd reports only at start
 */
export function buildServerConfig(settings: Settings, logs: DeferredLog[]): ServerConfig {
  const note: Note = (level, message, fields) => {
    logs.push({ level, message, fields });
  };
  refuseSharedHttpUrl(settings);
  return Object.freeze({
    ...settings.fields(),
    ...identity(settings, note),
    ...raft(settings, note),
    ...addresses(settings),
    ...cluster(settings),
    ...backend(settings),
    ...requests(settings, note),
    ...background(settings, note),
    ...access(settings, note),
    discardsV2Data: settings.get('v2-deprecation').includes('write-only-skip-check'),
    clientTls: clientTls(settings),
    peerTls: peerTls(settings),
    log: logging(settings),
    audit: parseAudit(settings),
    backup: parseBackup(settings),
    follow: parseFollow(settings),
    tracing: parseTracing(settings),
    // As in etcd, the log level debug enables the profiles, too.
    enablePprof: settings.get('enable-pprof') || logLevel(settings.get('log-level')) === 'debug',
    metrics: settings.get('metrics') === 'extensive' ? 'extensive' : 'basic',
    features: resolveFeatureGates(parseFeatureGates(settings.get('feature-gates'))),
    explicitFeatures: parseFeatureGates(settings.get('feature-gates')),
  } satisfies ServerConfig);
}

export function refuseSharedHttpUrl(settings: Settings): void {
  const grpcHosts = new Set(settings.urls('listen-client-urls').map(({ host }) => host));
  for (const url of settings.urls('listen-client-http-urls')) {
    if (grpcHosts.has(url.host) && !url.scheme.startsWith('unix')) {
      throw new Error(
        `cannot bind both --listen-client-urls and --listen-client-http-urls on the same url ${url.text}`,
      );
    }
  }
}

function identity(settings: Settings, note: Note) {
  const name = settings.get('name');
  let dataDir = settings.get('data-dir');
  if (dataDir === '') {
    dataDir = `${name}.etcd`;
    note('warn', "'data-dir' was empty; using default", { 'data-dir': dataDir });
  }
  return { dataDir, walDir: settings.get('wal-dir') || undefined };
}

function raft(settings: Settings, note: Note) {
  const heartbeatMillis = settings.number('heartbeat-interval');
  const electionMillis = settings.number('election-timeout');
  return {
    snapshotCount: orDefault(settings, 'snapshot-count', 10_000, note),
    snapshotCatchUpEntries: orDefault(settings, 'snapshot-catchup-entries', 5000, note),
    electionTicks: Math.floor(electionMillis / heartbeatMillis),
    raftReadTimeoutMillis: raftTimeout(settings, 'raft-read-timeout', note),
    raftWriteTimeoutMillis: raftTimeout(settings, 'raft-write-timeout', note),
  };
}

function orDefault(settings: Settings, flag: FlagName<'uint'>, value: number, note: Note): number {
  const given = settings.number(flag);
  if (given !== 0) return given;
  note('info', `set ${flag} to default`, { 'given-value': given, 'default-value': value });
  return value;
}

function raftTimeout(settings: Settings, flag: FlagName<'duration'>, note: Note): number {
  const given = settings.get(flag);
  if (given >= MIN_RAFT_TIMEOUT_MILLIS) return given;
  note('info', `${flag} increased to minimum value: 5s`);
  return MIN_RAFT_TIMEOUT_MILLIS;
}

function addresses(settings: Settings) {
  return {
    listenPeerUrls: settings.urls('listen-peer-urls'),
    listenClientUrls: settings.urls('listen-client-urls'),
    listenClientHttpUrls: settings.urls('listen-client-http-urls'),
    listenMetricsUrls: settings.urls('listen-metrics-urls'),
    advertisePeerUrls: settings.urls('initial-advertise-peer-urls'),
    advertiseClientUrls: settings.urls('advertise-client-urls'),
    threads: settings.number('threads'),
    grpcTransport: settings.get('grpc-transport') as TransportKind,
  };
}

function cluster(settings: Settings) {
  const name = settings.get('name');
  let initialClusterText = settings.get('initial-cluster');
  // As in etcd, detect the default by comparing the text. A configuration file that spells out the
  // default value is therefore treated like a file without this setting.
  if (initialClusterText === DEFAULT_INITIAL_CLUSTER && name !== 'default') {
    const own = settings.urls('initial-advertise-peer-urls').map(({ text }) => `${name}=${text}`);
    initialClusterText = own.join(',');
  }
  return {
    initialClusterText,
    ...initialMembers(initialClusterText),
    initialClusterState:
      settings.get('initial-cluster-state') === 'existing'
        ? ('existing' as const)
        : ('new' as const),
    discovery: discovery(settings),
    creationRefusal: discoveryRefusal(settings),
    join: parseJoin(settings),
    maxClusterVersion: settings.get('max-cluster-version') || undefined,
  };
}

function initialMembers(
  text: string,
): Pick<ServerConfig, 'initialCluster' | 'initialClusterError'> {
  try {
    return { initialCluster: parseInitialCluster(text), initialClusterError: undefined };
  } catch (error) {
    return { initialCluster: new Map(), initialClusterError: error as Error };
  }
}

function backend(settings: Settings) {
  return {
    backendBatchMillis: settings.get('backend-batch-interval') || 100,
    backendBatchLimit: settings.get('backend-batch-limit') || 10_000,
  };
}

function requests(settings: Settings, note: Note) {
  const maxRequestBytes = settings.number('max-request-bytes');
  if (maxRequestBytes > RECOMMENDED_REQUEST_BYTES) {
    note('warn', 'exceeded recommended request limit', {
      'max-request-bytes': maxRequestBytes,
      'recommended-request-bytes': RECOMMENDED_REQUEST_BYTES,
    });
  }
  return {
    keepAlive: {
      minTimeMillis: settings.get('grpc-keepalive-min-time'),
      intervalMillis: settings.get('grpc-keepalive-interval'),
      timeoutMillis: settings.get('grpc-keepalive-timeout'),
    },
    warningUnaryRequestMillis: settings.get('warning-unary-request-duration') || 300,
    requestTimeoutMillis: 5000 + 2 * settings.number('election-timeout'),
  };
}

function background(settings: Settings, note: Note) {
  return {
    autoCompaction: autoCompaction(settings),
    readCacheBytes: settings.number('read-cache-bytes') || undefined,
    compactionBatchLimit: settings.get('compaction-batch-limit') || 1000,
    compactionSleepMillis: settings.get('compaction-sleep-interval') || 10,
    watchProgressNotifyMillis: watchProgress(settings, note),
  };
}

function watchProgress(settings: Settings, note: Note): number {
  const given = settings.get('watch-progress-notify-interval') || 10 * MINUTE;
  if (given >= MIN_WATCH_PROGRESS_MILLIS) return given;
  note('warn', 'adjusting watch progress notify interval to minimum period', {
    'min-watch-progress-notify-interval': formatGoDuration(MIN_WATCH_PROGRESS_MILLIS * 1e6),
  });
  return MIN_WATCH_PROGRESS_MILLIS;
}

/**
 * Parses the retention. A plain number means hours or revisions, depending on the mode; anything
 * else must be a duration.
 */
export function autoCompaction(settings: Settings): AutoCompaction | undefined {
  const text = settings.get('auto-compaction-retention');
  const count = /^\+?\d+$/.test(text) ? Number(text) : undefined;
  let nanoseconds: number;
  try {
    nanoseconds = count === undefined ? parseGoDuration(text) : count * 3600e9;
  } catch (error) {
    throw new Error(`error parsing CompactionRetention: ${errorMessage(error)}`);
  }
  const revisions = settings.get('auto-compaction-mode') === 'revision';
  // As in etcd, a duration in revision mode counts as its number of nanoseconds.
  const amount = revisions ? (count ?? nanoseconds) : nanoseconds / 1e6;
  if (amount <= 0) return undefined;
  return revisions
    ? { mode: 'revision', retentionRevisions: amount }
    : { mode: 'periodic', retentionMillis: amount };
}

function access(settings: Settings, note: Note) {
  const origins = settings.get('cors');
  return {
    bcryptCost: bcryptCost(settings, note),
    cors: origins.length === 0 ? [ANY_ORIGIN] : origins,
  };
}

function bcryptCost(settings: Settings, note: Note): number {
  const given = settings.number('bcrypt-cost');
  if (given >= 4 && given <= 31) return given;
  note('warn', 'use default bcrypt cost instead of the invalid given cost', {
    'min-cost': 4,
    'max-cost': 31,
    'default-cost': DEFAULT_BCRYPT_COST,
    'given-cost': given,
  });
  return DEFAULT_BCRYPT_COST;
}

function logging(settings: Settings): LogConfig {
  const outputs = [...new Set(settings.get('log-outputs'))];
  const discarded = outputs.includes('/dev/null');
  return {
    level: logLevel(settings.get('log-level')),
    format: settings.get('log-format') === 'console' ? 'console' : 'json',
    formatIsSet: settings.isSet('log-format'),
    outputs: discarded ? ['/dev/null'] : outputs,
    rotation: settings.get('enable-log-rotation')
      ? parseLogRotation(settings.get('log-rotation-config-json'), outputs)
      : undefined,
  };
}

const LOG_LEVELS: readonly LogLevel[] = [
  'debug',
  'info',
  'warn',
  'error',
  'dpanic',
  'panic',
  'fatal',
];

function logLevel(text: string): LogLevel {
  const lower = text.toLowerCase();
  const level = LOG_LEVELS.find((name) => name === (lower === 'warning' ? 'warn' : lower));
  if (level === undefined) throw new TypeError(`unrecognized level: ${quoteGo(text)}`);
  return level;
}

/** Returns the discovery settings; undefined if no discovery is configured. */
function discovery(settings: Settings): ClusterDiscovery | undefined {
  const domain = settings.get('discovery-srv');
  if (domain !== '') {
    return { kind: 'dns', domain, serviceName: settings.get('discovery-srv-name') };
  }
  const endpoints = settings.get('discovery-endpoints');
  if (endpoints.length === 0) return undefined;
  return {
    kind: 'service',
    token: settings.get('discovery-token'),
    endpoints,
    dialTimeoutMillis: settings.get('discovery-dial-timeout'),
    requestTimeoutMillis: settings.get('discovery-request-timeout'),
    keepAliveMillis: settings.get('discovery-keepalive-time'),
    keepAliveTimeoutMillis: settings.get('discovery-keepalive-timeout'),
    isInsecure: settings.get('discovery-insecure-transport'),
    skipsVerification: settings.get('discovery-insecure-skip-tls-verify'),
    certFile: settings.get('discovery-cert'),
    keyFile: settings.get('discovery-key'),
    caFile: settings.get('discovery-cacert'),
    user: splitLogin(settings.get('discovery-user'), settings.get('discovery-password')).user,
    password: settings.get('discovery-password'),
  };
}

function clientTls(settings: Settings): TlsConfig {
  return {
    certFile: settings.get('cert-file'),
    keyFile: settings.get('key-file'),
    clientCertFile: settings.get('client-cert-file'),
    clientKeyFile: settings.get('client-key-file'),
    trustedCaFile: settings.get('trusted-ca-file'),
    clientCertAuth: settings.get('client-cert-auth'),
    crlFile: settings.get('client-crl-file'),
    allowedCommonNames: [],
    allowedHostnames: settings.get('client-cert-allowed-hostname'),
    isAutomatic: settings.get('auto-tls'),
    skipClientSanVerification: false,
    ...shared(settings),
  };
}

function peerTls(settings: Settings): TlsConfig {
  return {
    certFile: settings.get('peer-cert-file'),
    keyFile: settings.get('peer-key-file'),
    clientCertFile: settings.get('peer-client-cert-file'),
    clientKeyFile: settings.get('peer-client-key-file'),
    trustedCaFile: settings.get('peer-trusted-ca-file'),
    clientCertAuth: settings.get('peer-client-cert-auth'),
    crlFile: settings.get('peer-crl-file'),
    allowedCommonNames: settings.get('peer-cert-allowed-cn'),
    allowedHostnames: settings.get('peer-cert-allowed-hostname'),
    isAutomatic: settings.get('peer-auto-tls'),
    skipClientSanVerification: settings.get('peer-skip-client-san-verification'),
    ...shared(settings),
  };
}

function shared(settings: Settings) {
  return {
    selfSignedYears: settings.number('self-signed-cert-validity'),
    cipherSuites: settings.get('cipher-suites'),
    minVersion: version(settings.get('tls-min-version'), 'TLSv1.2'),
    maxVersion: version(settings.get('tls-max-version'), 'TLSv1.3'),
  };
}

function version(text: string, unset: TlsVersion): TlsVersion {
  if (text === '') return unset;
  return text === 'TLS1.3' ? 'TLSv1.3' : 'TLSv1.2';
}
