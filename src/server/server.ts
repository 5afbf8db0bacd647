import type { Socket } from 'node:net';
import { errorMessage } from '../base/errors.js';
import { humanizeBytes } from '../base/go-format.js';
import type { Logger } from '../base/logger.js';
import type { Clock, Timer } from '../base/platform/time/clock.js';
import { ETCD_VERSION } from '../base/version.js';
import { MembershipAdmin } from '../member/admin/membership-admin.js';
import { plainPasswordHasher } from '../member/auth/plain-password.js';
import { createTokenProvider } from '../member/auth/token-options.js';
import type { TokenProvider } from '../member/auth/token-provider.js';
import {
  type MemberDirectories,
  makeDurableDirectory,
  memberDirectories,
} from '../member/bootstrap/directories.js';
import { checkMisplacedData } from '../member/bootstrap/misplaced-data.js';
import { type OpenedMember, openMember } from '../member/bootstrap/open-member.js';
import type { ConnectDiscovery } from '../member/bootstrap/v3-discovery.js';
import { CorruptionChecker } from '../member/corruption/corruption-checker.js';
import type { LocalMember } from '../member/local-member.js';
import { formatId } from '../member/membership/member.js';
import type { PeerCalls } from '../member/ports/peer-calls.js';
import { publish } from '../member/publish.js';
import { TimeKeeper } from '../member/times/time-keeper.js';
import { VersionMonitor } from '../member/version-monitor.js';
import type { WatchHub } from '../member/watch/watch-hub.js';
import { type CreateTransport, transportFactory } from '../protocol/grpc/create-transport.js';
import { etcdError } from '../protocol/proto/errors.js';
import { ExpiryWatch } from '../protocol/tls/server/expiry-watch.js';
import { type Backend, damageIn } from '../storage/backend/backend.js';
import { type AuditLog, openAuditLog } from './audit/open-audit-log.js';
import { backgroundJobs } from './background-jobs.js';
import type { LeaderBackups } from './backup/leader-backups.js';
import { createClientHandlers } from './client-handlers.js';
import type { ThreadedServer } from './client-threads.js';
import type { ServerConfig } from './config/server-config.js';
import { ConnectionRoom } from './http/connection-room.js';
import { versionSource } from './http-options.js';
import { Joining } from './joining.js';
import { advertisedClientUrls, logTraffic, prepareTls, watchedFiles } from './listeners.js';
import { memberSettings } from './member-config.js';
import { DescriptorWatch } from './metrics/descriptor-watch.js';
import { monitorEventLoop } from './metrics/event-loop-monitor.js';
import { partMetrics, promotionMetrics } from './metrics/part-metrics.js';
import { refreshProcessMetrics } from './metrics/process-metrics.js';
import { createServerMetrics, type ServerMetrics } from './metrics/server-metrics.js';
import { openLimits } from './open-limits.js';
import { PeerSide } from './peer-side.js';
import { nodePlatform, type ServerPlatform } from './platform.js';
import type { PprofEndpoints } from './profiling/pprof-endpoints.js';
import { repairHandlers } from './repair-handlers.js';
import { ServerPorts } from './server-ports.js';
import { requiresLeader } from './services/checks.js';
import { OpenStreams } from './services/open-streams.js';
import { newCallers } from './services/services.js';
import { Shutdown } from './shutdown.js';
import { startFields } from './start-fields.js';
import { startFollowing } from './start-following.js';
import type { Tracing } from './tracing/tracing.js';

/** Time until the first report, and between the later ones, in ms. */
const FIRST_REPORT_MILLIS = 10_000;
const REPORT_MILLIS = 30_000;
/** Time in which this member must answer at its own peer URL, in ms. */
const PROBE_MILLIS = 3000;

const LOST_MAJORITY_REMEDY =
  'If a majority of the members has lost its data for good, stop all members, and follow the advice of "etcdkit pick-survivor" for the data directories that are left';

const BYTES_PER_MEGABYTE = 1024 * 1024;

export interface StartServerOptions {
  readonly config: ServerConfig;
  readonly logger: Logger;
  readonly platform?: ServerPlatform;
  /** Runtime version that the metrics report, for example `node26.15.1`. */
  readonly runtimeVersion: string;
  /** Writes the audit log for `--audit-log=-`. If absent, `--audit-log=-` is an error. */
  readonly stdout?: (text: string) => void;
  /**
   * Set if the server runs on a copy of data that must not change. All writes are then refused with
   * this text as the reason, and leases do not expire.
   */
  readonly readOnlyReason?: string | undefined;
  /** Connects to the discovery service. If absent, discovery is not supported. */
  readonly connectDiscovery?: ConnectDiscovery | undefined;
  /**
   * Aborting this signal stops the server. If the server is still starting, `startServer` rejects.
   */
  readonly signal?: AbortSignal | undefined;
  /** Called at the end of the start, before the log says that the server is ready. */
  readonly beforeReady?: (() => void) | undefined;
  /** Called when the server has stopped because its member failed. */
  readonly onFatal: (error: unknown) => void;
}

export interface EtcdServer {
  readonly member: LocalMember;
  /**
   * The bound address for each of `--listen-client-urls`: `host:port` with the actual port, or the
   * path of a unix socket.
   */
  readonly clientAddresses: readonly string[];
  /** The bound address for each of `--listen-metrics-urls`, in the same format. */
  readonly metricsAddresses: readonly string[];
  /** Resolves when `--join` has done its work, or has long been unable to remove the old member. */
  readonly joined: Promise<void>;
  /** The watchers that clients have created. */
  readonly watches: WatchHub;
  /** Serves gRPC without TLS on a connection that none of the server's listeners has accepted. */
  acceptRpc(socket: Socket): void;
  /** Like `acceptRpc`, for HTTP/1. */
  acceptHttp(socket: Socket): void;
  /**
   * Stops serving clients, then stops the member. When the promise resolves, all acknowledged
   * changes are on disk.
   */
  stop(): Promise<void>;
  /**
   * Stops like a killed process: connections break at once, and the leadership is not handed over.
   */
  kill(): Promise<void>;
}

/** Options and objects shared by the startup steps. */
interface Setup extends StartServerOptions {
  readonly platform: ServerPlatform;
  readonly metrics: ServerMetrics;
  readonly shutdown: Shutdown;
  /** Undefined if tracing is disabled. */
  readonly tracing: Tracing | undefined;
}

/**
 * Starts a server: binds its listeners, opens the data directory, joins the cluster, and serves
 * clients once the cluster knows the member.
 * @throws ListenError, DirectoryLockedError, DataDirectoryError, WalError, BackendOpenError, or an
 *   Error with etcd's message. Nothing is left running after an error.
 */
export async function startServer(options: StartServerOptions): Promise<EtcdServer> {
  const { config, platform = nodePlatform, runtimeVersion, onFatal } = options;
  const logger = options.logger.at('server/server.ts');
  const metrics = createServerMetrics({
    serverVersion: ETCD_VERSION,
    runtimeVersion,
    features: config.features,
  });
  const shutdown = new Shutdown({ name: config.name, logger, onFatal });
  try {
    const tracing = await startTracing(config, logger, platform, shutdown);
    return await start({ ...options, logger, platform, metrics, shutdown, tracing });
  } catch (error) {
    // If the member has failed, `error` only says that it is stopped. Report the cause of the
    // failure instead.
    const cause = shutdown.failure?.error ?? error;
    await shutdown.stop().catch((stopError: unknown) => {
      logger.error('failed to stop after a failed start', { error: String(stopError) });
    });
    throw cause;
  }
}

/** Runs the startup steps and registers their cleanup functions in `shutdown.cleanups`. */
async function start(setup: Setup): Promise<EtcdServer> {
  const { config, logger, platform, metrics, shutdown } = setup;
  const { clock } = platform;
  const { cleanups } = shutdown;

  const backups = await openBackups(setup);
  const enforceLimits = await openLimits(setup);
  const room = new ConnectionRoom(clock, logger);
  const descriptorLimit = await platform.descriptorLimit();
  room.setLimit(descriptorLimit);
  const tls = await prepareTls(config, platform, logger);
  const peerSide = new PeerSide({ config, platform, logger, metrics, tls: tls.peer });
  const ports = new ServerPorts({
    config,
    clock,
    logger,
    room,
    peerHandler: peerSide.handle,
    admit: platform.admitConnection,
    interceptClient: platform.interceptors?.connection,
  });
  cleanups.add(() => ports.close());
  const addresses = await ports.bind(tls);
  // Until the member runs, requests from peers are refused with status 503.
  ports.servePeers();

  const tokens = await openTokens(setup);
  const directories = await lockDirectories(setup);
  const audit = await openAudit(setup);
  cleanups.add(async () => {
    // Close the peer connections before the directory is unlocked, because a peer may be sending a
    // snapshot.
    await peerSide.close();
    await ports.closePeers();
  });
  const joining = await Joining.open({ ...setup, directories, peerSide });
  const opened = await openOwnMember(setup, directories, tokens, peerSide, joining, ports);
  const { member } = opened;
  const maxClusterVersion = await joining.holdVersion(member);
  const versions = new VersionMonitor({ ...config, member, logger, maxClusterVersion });
  if (opened.isRestart && config.features.InitialCorruptCheck) await checkKeys(member, logger);
  shutdown.throwFailure();

  const membership = new MembershipAdmin({
    member,
    isStrict: config.strictReconfigCheck,
    metrics: promotionMetrics(metrics),
  });
  const times = await TimeKeeper.open({
    ...opened,
    fs: platform.fs,
    logger,
    memberDirectory: directories.member,
  });
  shutdown.throwFailure();
  times.start();
  cleanups.add(() => times.stop());
  // Serve peers before clients, because the member needs its peers to elect a leader and to commit
  // entries.
  const callersOf = (trustsCertificates: boolean) =>
    newCallers({ member, tokens, trustsCertificates });
  peerSide.serve({
    member,
    membership,
    versions: versionSource(member, versions),
    times,
    callers: callersOf(false),
  });
  platform.interceptors?.onMember(member);
  member.start();
  // Stop leases from expiring in read-only mode, because an expired lease would delete its keys.
  if (setup.readOnlyReason !== undefined) member.leases.stop();

  const leaderStreams = new OpenStreams(requiresLeader);
  const jobs = [
    ...backgroundJobs({ config, platform, logger, member, directories, leaderStreams, versions }),
    new ExpiryWatch({ files: watchedFiles(tls), clock, logger, notAfter: metrics.tls.notAfter }),
    new DescriptorWatch({ clock, logger, count: () => refreshProcessMetrics(metrics.process) }),
  ];
  for (const job of jobs) {
    job.start();
    cleanups.add(() => job.stop());
  }
  const profiles = await openProfiles(setup);
  const clientUrls = advertisedClientUrls(config, addresses.client);
  // `publish` waits for a leader, and no leader is elected without a majority of the members. An
  // abort must end this wait.
  setup.signal?.throwIfAborted();
  setup.signal?.addEventListener('abort', () => {
    // The caller of `startServer` or `stop` gets the error.
    shutdown.stop().catch(() => {});
  });
  const published = publish(member, { name: config.name, clientUrls }, logger, versions);
  await reportWaiting({ config, member, calls: peerSide.calls, clock, logger }, published);
  shutdown.throwFailure();
  const callers = callersOf(config.clientTls.clientCertAuth);
  const following = await startFollowing({ ...setup, member, callers, directories });
  if (backups !== undefined) {
    const job = backups.jobOf(member, following);
    job.start();
    cleanups.add(() => job.stop());
  }

  const streams = new OpenStreams();
  const createTransport =
    (await openConnectionThreads({ ...setup, room, tls: tls.client, ports })) ??
    (await transportFactory(config.grpcTransport));
  ports.serveClients(
    createClientHandlers({
      config,
      platform,
      logger,
      metrics,
      createTransport,
      descriptorLimit,
      opened,
      membership,
      times,
      tokens,
      audit,
      following,
      enforceLimits,
      readOnlyReason: setup.readOnlyReason,
      tracing: setup.tracing,
      profiles,
      streams,
      leaderStreams,
    }),
  );
  const eventLoop = monitorEventLoop(clock, metrics.eventLoop);
  cleanups.add(() => eventLoop.stop());
  cleanups.add(async () => {
    // End the running CPU profile. Otherwise its request would stay open until the profile is
    // finished.
    await profiles?.close();
    if (shutdown.failure === undefined) await member.handOver();
    opened.watches.close();
    streams.close(etcdError('Stopped'));
    await ports.closeClients(config.requestTimeoutMillis);
    if (damageIn(shutdown.failure?.error) !== undefined) await member.handOver();
  });
  setup.beforeReady?.();
  logger.info('ready to serve client requests');
  logTraffic(config, addresses.client, logger);
  return {
    member,
    clientAddresses: addresses.client,
    metricsAddresses: addresses.metrics,
    joined: joining.finish(member),
    watches: opened.watches,
    acceptRpc: (socket) => ports.acceptRpc(socket),
    acceptHttp: (socket) => ports.acceptClientHttp(socket),
    stop: () => shutdown.stop(),
    kill: () => {
      room.breakAll();
      return shutdown.kill();
    },
  };
}

/** OpenTelemetry's packages are loaded only if tracing is enabled. */
async function startTracing(
  config: ServerConfig,
  logger: Logger,
  { clock }: ServerPlatform,
  { cleanups }: Shutdown,
): Promise<Tracing | undefined> {
  if (config.tracing === undefined) return undefined;
  const { openTracing } = await import('./tracing/open-tracing.js');
  const tracing = openTracing({ config: config.tracing, clock, logger });
  cleanups.add(() => tracing.close());
  logger.info('distributed tracing setup enabled');
  return tracing;
}

/**
 * Returns undefined if the main thread serves all client connections. The threading code is loaded
 * only if it is needed.
 */
async function openConnectionThreads(
  options: ThreadedServer,
): Promise<CreateTransport | undefined> {
  if (!options.config.threads) return undefined;
  const { openClientThreads } = await import('./client-threads.js');
  return openClientThreads(options);
}

/** Loads the code for backups only if it is needed. */
async function openBackups({
  config,
  platform,
  logger,
  metrics,
}: Setup): Promise<LeaderBackups | undefined> {
  if (config.backup === undefined) return undefined;
  const { LeaderBackups } = await import('./backup/leader-backups.js');
  return LeaderBackups.open({
    config: config.backup,
    clock: platform.clock,
    logger: logger.at('backup/leader-backups.ts'),
    registry: metrics.registry,
    program: platform.workerProgram('server/backup-worker.js'),
    async startMember(directory, flags) {
      const { startWithoutPorts } = await import('./without-ports.js');
      return startWithoutPorts(startServer, directory, flags);
    },
  });
}

/** Loads the code for profiles only if it is needed. */
async function openProfiles({
  config,
  platform,
  logger,
  shutdown,
}: Setup): Promise<PprofEndpoints | undefined> {
  if (!config.enablePprof) return undefined;
  const { PprofEndpoints } = await import('./profiling/pprof-endpoints.js');
  const profiles = await PprofEndpoints.open(platform.clock);
  shutdown.cleanups.add(() => profiles.close());
  logger.info('pprof is enabled', { path: '/debug/pprof' });
  return profiles;
}

function openTokens({ config, platform, logger }: Setup): Promise<TokenProvider> {
  const { clock, random, readConfigFile } = platform;
  return createTokenProvider({
    text: config.authToken,
    simpleTtlSeconds: config.authTokenTtlSeconds,
    clock: platform.interceptors?.tokenClock ?? clock,
    random,
    logger,
    readFile: readConfigFile,
  });
}

/** Creates the directory of the member and locks it for this process. */
async function lockDirectories(setup: Setup): Promise<MemberDirectories> {
  const { config, platform, logger, shutdown } = setup;
  const directories = memberDirectories(config.dataDir, config.walDir ?? '');
  await checkMisplacedData(platform.fs, directories, logger);
  await makeDurableDirectory(platform.fs, directories.member);
  const unlock = await platform.lockDirectory(directories.member);
  shutdown.cleanups.add(unlock);
  return directories;
}

async function openAudit(setup: Setup): Promise<AuditLog | undefined> {
  const { config, platform, logger, metrics, shutdown } = setup;
  const audit = await openAuditLog({
    config: config.audit,
    fs: platform.fs,
    clock: platform.clock,
    logger,
    metrics: metrics.audit,
    thread: platform.workerProgram('server/audit/audit-worker.js'),
    stdout: setup.stdout,
    timeoutMillis: config.requestTimeoutMillis,
  });
  shutdown.cleanups.add(async () => {
    await audit?.close().catch((error: unknown) => {
      logger.error('failed to close the audit log', { error: String(error) });
    });
  });
  return audit;
}

async function openOwnMember(
  setup: Setup,
  directories: MemberDirectories,
  tokens: TokenProvider,
  peerSide: PeerSide,
  joining: Joining,
  ports: ServerPorts,
): Promise<OpenedMember> {
  const { config, platform, logger, metrics, shutdown } = setup;
  const { fs, clock, random, passwordHasher } = platform;
  const opening = openMember({
    fs,
    clock,
    random,
    logger,
    directories,
    ...joining.bootstrap(),
    forceNewCluster: config.forceNewCluster,
    connectDiscovery: setup.connectDiscovery,
    settings: { ...memberSettings(config), onProposed: setup.tracing?.onProposed },
    auth: { tokens, hashPlainPassword: plainPasswordHasher(passwordHasher, config.bcryptCost) },
    openBackend: (onFatal) => openServerBackend({ ...setup, directory: directories.snap, onFatal }),
    createTransport: peerSide.createTransport,
    calls: peerSide.calls,
    metrics: partMetrics(metrics),
    onFatal: (error) => shutdown.fail(error),
    onRepair: (part) => ports.serveClients(repairHandlers(part)),
    signal: setup.signal,
  });
  const opened = await shutdown.cleanups.own(opening, ({ member }) => member.stop());
  logger.info('starting an etcd server', startFields(config, opened.member, opened.isRestart));
  return opened;
}

/** Compares this member's data with its peers' data to detect corruption. */
async function checkKeys(member: LocalMember, logger: Logger): Promise<void> {
  try {
    await new CorruptionChecker(member, logger).initialCheck();
  } catch (error) {
    logger.error('checkInitialHashKV failed', { error: errorMessage(error) });
    throw error;
  }
}

interface OpenBackendOptions {
  readonly config: ServerConfig;
  readonly platform: ServerPlatform;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  /** The directory of the database file. */
  readonly directory: string;
  readonly onFatal: (error: unknown) => void;
}

/** Opens the database, and defragments it if that frees enough space. */
async function openServerBackend(options: OpenBackendOptions): Promise<Backend> {
  const { config, platform, logger, metrics, directory, onFatal } = options;
  const backend = await platform.openBackend({
    ...config,
    directory,
    batchIntervalMillis: config.backendBatchMillis,
    batchLimit: config.backendBatchLimit,
    locksMemory: config.memoryMlock,
    metrics: metrics.backend,
    logger,
    onFatal,
  });
  const thresholdBytes = config.bootstrapDefragThresholdMegabytes * BYTES_PER_MEGABYTE;
  if (thresholdBytes > 0) await defragmentIfWorthwhile(backend, thresholdBytes, logger);
  return backend;
}

async function defragmentIfWorthwhile(
  backend: Backend,
  thresholdBytes: number,
  logger: Logger,
): Promise<void> {
  const { allocated, inUse } = backend.size();
  const fields = {
    'current-db-size-bytes': allocated,
    'current-db-size': humanizeBytes(allocated),
    'current-db-size-in-use-bytes': inUse,
    'current-db-size-in-use': humanizeBytes(inUse),
    'bootstrap-defrag-threshold-bytes': thresholdBytes,
    'bootstrap-defrag-threshold': humanizeBytes(thresholdBytes),
  };
  if (allocated - inUse < thresholdBytes) {
    logger.info('Skipping defragmentation', fields);
    return;
  }
  logger.info('defragmenting', fields);
  try {
    await backend.defragment();
    const after = humanizeBytes(backend.size().allocated);
    logger.info('finished defragmenting directory', { 'current-db-size': after });
  } catch (error) {
    // The defragmented copy may not fit on the disk. The old file is still complete, so keep using
    // it.
    logger.error('failed to defragment the database', { error: errorMessage(error) });
  }
}

interface StartReportOptions {
  readonly config: Pick<ServerConfig, 'advertisePeerUrls'>;
  readonly member: Pick<LocalMember, 'leaderId' | 'appliedIndex' | 'cluster' | 'history'>;
  readonly calls: Pick<PeerCalls, 'members'>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Logs from time to time what a member that does not serve yet waits for, until `start` ends. */
async function reportWaiting(options: StartReportOptions, start: Promise<void>): Promise<void> {
  const { member, clock, logger } = options;
  let isWaiting = true;
  const report = async (): Promise<void> => {
    const reason = await reasonToWait(options);
    if (!isWaiting) return;
    logger.warn('this member is still waiting for its cluster', {
      'local-member-id': formatId(member.cluster.localMemberId),
      'applied-index': member.appliedIndex,
      reason,
      ...remedyOf(member),
    });
    timer = clock.setTimer(REPORT_MILLIS, report);
  };
  let timer: Timer = clock.setTimer(FIRST_REPORT_MILLIS, report);
  try {
    await start;
  } finally {
    isWaiting = false;
    timer.cancel();
  }
}

/** Names the command that ends a wait for a leader, in case that the wait does not end by itself. */
function remedyOf({ leaderId, cluster, history }: StartReportOptions['member']) {
  if (leaderId !== 0n) return {};
  const refused = cluster.members().filter(({ id }) => history.refuses(id));
  if (refused.length === 0) return { remedy: LOST_MAJORITY_REMEDY };
  return {
    'members-of-another-history': refused.map(({ id, name }) => name || formatId(id)),
    remedy: history.remedy,
  };
}

async function reasonToWait({ config, member, calls }: StartReportOptions): Promise<string> {
  const urls = config.advertisePeerUrls.map(({ text }) => text);
  const state =
    member.leaderId === 0n
      ? `it has heard from no leader; a majority must run, and reach this member at ${urls.join()}`
      : `it is not up to date with the leader, which sends the data to ${urls.join()}`;
  try {
    await calls.members(urls, PROBE_MILLIS);
    return state;
  } catch (error) {
    return `${state}. This member cannot reach itself there (${errorMessage(error)}); check --initial-advertise-peer-urls, --listen-peer-urls and the firewall`;
  }
}
