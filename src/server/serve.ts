import type { Logger } from '../base/logger.js';
import { failureText } from '../base/platform/files/file-error-text.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { DirectoryLockedError } from '../base/platform/locks/directory-lock.js';
import type {
  NotifyServiceManager,
  ServiceState,
} from '../base/platform/process/service-manager.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { PACKAGE_VERSION } from '../base/version.js';
import { type ConnectDiscovery, DiscoveryError } from '../member/bootstrap/v3-discovery.js';
import { MemberRemovedError } from '../member/local-member.js';
import { LostEntriesError } from '../member/repair/lost-entries-error.js';
import { damageIn } from '../storage/backend/backend.js';
import {
  type BuildInfo,
  parseServerConfig,
  type ReadConfigFile,
} from './config/parse-server-config.js';
import type { ServerConfig } from './config/server-config.js';
import type { AdmitConnection } from './http/port-multiplexer.js';
import { JoinError } from './join/join-error.js';
import { earlyLogger, openServerLog, replayLogs } from './logging/server-logger.js';
import { LimitsFileError } from './open-limits.js';
import { nodePlatform } from './platform.js';
import { Restarts } from './restarts.js';
import { type EtcdServer, startServer } from './server.js';

/** Signals that stop a server. */
export type StopSignal = 'SIGHUP' | 'SIGINT' | 'SIGTERM';

/** The interface between a server and the process in which it runs. */
export interface ServeHost {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly build: BuildInfo;
  /** Reads the configuration file; throws if it cannot be read. */
  readonly readFile: ReadConfigFile;
  /** Connects to the discovery service; absent: discovery is not supported. */
  readonly connectDiscovery?: ConnectDiscovery;
  readonly stdout: (text: string) => void;
  readonly stderr: (text: string) => void;
  readonly stderrIsTerminal: boolean;
  /**
   * Notifies the service manager when the server is ready and when it stops; absent if there is no
   * service manager.
   */
  readonly notifyServiceManager?: NotifyServiceManager;
  /** See {@link StartServerOptions}. */
  readonly readOnlyReason?: string | undefined;
  /** Keeps some connections from all ports. Default: all are served. */
  readonly admitConnection?: AdmitConnection | undefined;
  /** Called with the addresses of the client listeners when the server starts to serve clients. */
  readonly onServing?: ((addresses: readonly string[]) => void) | undefined;
  /** Sets the callback for the first stop signal. Later signals are ignored. */
  readonly onStopSignal: (callback: (signal: StopSignal) => void) => void;
}

/** How the process should end after the server has stopped. */
export type ServeEnd =
  | { readonly kind: 'exit'; readonly code: number }
  /**
   * The server stopped cleanly after this signal. The process should now end itself with the same
   * signal, as etcd does.
   */
  | { readonly kind: 'signal'; readonly signal: StopSignal };

const SIGNAL_NAMES: Readonly<Record<StopSignal, string>> = {
  SIGHUP: 'hangup',
  SIGINT: 'interrupt',
  SIGTERM: 'terminated',
};

/**
 * Runs `etcd` or `etcdkit serve` until the server stops. Never rejects: a failure becomes a log
 * line and an exit code.
 */
export async function runServe(argv: readonly string[], host: ServeHost): Promise<ServeEnd> {
  const parsed = parseServerConfig(argv, host.environment, host.readFile, host.build);
  if (parsed.kind === 'exit') {
    replayLogs(earlyLogger(nodeClock, host.stderr), parsed.logs);
    host.stdout(parsed.stdout);
    host.stderr(parsed.stderr);
    return { kind: 'exit', code: parsed.code };
  }
  const { config, logs } = parsed;
  try {
    const log = await openServerLog(config.log, {
      ...host,
      // See https://no-color.org.
      hasColours: (host.environment.NO_COLOR ?? '') === '',
      clock: nodeClock,
      fs: nodeFs,
      // A line of its own would surprise the programs that find a start by etcd's first lines.
      firstFields: { 'etcdkit-version': PACKAGE_VERSION, 'git-sha': host.build.gitSha },
    });
    try {
      replayLogs(log.logger, logs);
      return await serve(config, log.logger, host);
    } finally {
      await log.close();
    }
  } catch (error) {
    earlyLogger(nodeClock, host.stderr).fatal('cannot open the log', { error: failureText(error) });
    return { kind: 'exit', code: 1 };
  }
}

async function serve(config: ServerConfig, logger: Logger, host: ServeHost): Promise<ServeEnd> {
  const restarts = new Restarts(nodeClock);
  const stop = new StopRequest(host);
  for (;;) {
    const end = await serveOnce(config, logger, host, stop);
    if (end.kind !== 'failure') return end;
    // Like etcd, exit with 0 if the member was removed from its cluster.
    if (end.error instanceof MemberRemovedError) return { kind: 'exit', code: 0 };
    if (restarts.follow(end.error)) {
      const part = end.error instanceof LostEntriesError ? 'log' : 'database';
      logger.warn(`starting again to check and repair the ${part}`);
      continue;
    }
    if (end.hasServed) logger.fatal('server ended', { error: failureText(end.error) });
    else explainStart(end.error, config, logger);
    return { kind: 'exit', code: 1 };
  }
}

/** The signal that stops the process. Until a server has served, signals end the process at once. */
class StopRequest {
  signal: StopSignal | undefined;
  readonly #host: ServeHost;
  #signalled: Promise<StopSignal> | undefined;

  constructor(host: ServeHost) {
    this.#host = host;
  }

  /** Undefined until {@link listen} is called. */
  get signalled(): Promise<StopSignal> | undefined {
    return this.#signalled;
  }

  listen(): Promise<StopSignal> {
    this.#signalled ??= new Promise((resolve) =>
      this.#host.onStopSignal((signal) => {
        this.signal = signal;
        resolve(signal);
      }),
    );
    return this.#signalled;
  }
}

interface Failure {
  readonly kind: 'failure';
  readonly error: unknown;
  readonly hasServed: boolean;
}

async function serveOnce(
  config: ServerConfig,
  logger: Logger,
  host: ServeHost,
  stop: StopRequest,
): Promise<ServeEnd | Failure> {
  let fail: (error: unknown) => void = () => {};
  const failed = new Promise<unknown>((resolve) => {
    fail = resolve;
  });
  // A later start may wait for its repair or for a leader.
  const starting = new AbortController();
  let server: EtcdServer | undefined;
  void stop.signalled?.then(() => server === undefined && starting.abort());
  try {
    server = await startServer({
      // A read-only copy has no peers, and their port would show its data without a login.
      config: host.readOnlyReason === undefined ? config : { ...config, listenPeerUrls: [] },
      logger,
      platform: { ...nodePlatform, admitConnection: host.admitConnection },
      runtimeVersion: host.build.runtime,
      stdout: host.stdout,
      connectDiscovery: host.connectDiscovery,
      readOnlyReason: host.readOnlyReason,
      signal: starting.signal,
      // Whoever reads the ready line may send a signal at once, and expects a clean stop.
      beforeReady: () => void stop.listen(),
      onFatal: fail,
    });
  } catch (error) {
    if (stop.signal !== undefined) return { kind: 'signal', signal: stop.signal };
    return { kind: 'failure', error, hasServed: false };
  }
  const signalled = stop.listen();
  // A script that replaces one member after the other can thus wait for the service manager.
  void server.joined.then(() => notify(host, logger, 'READY=1'));
  host.onServing?.(server.clientAddresses);
  const end = await Promise.race([
    signalled.then((signal) => ({ signal })),
    failed.then((error) => ({ error })),
  ]);
  if ('error' in end) return { kind: 'failure', error: end.error, hasServed: true };
  logger.info('received signal; shutting down', { signal: SIGNAL_NAMES[end.signal] });
  notify(host, logger, 'STOPPING=1');
  try {
    await server.stop();
  } catch (error) {
    logger.fatal('failed to stop cleanly', { error: failureText(error) });
    return { kind: 'exit', code: 1 };
  }
  return { kind: 'signal', signal: end.signal };
}

/** Notifies the service manager without waiting for it. A failure does not affect the server. */
function notify(host: ServeHost, logger: Logger, state: ServiceState): void {
  host.notifyServiceManager?.(state).then(
    () => logger.info('notified init daemon', { state }),
    (error: unknown) =>
      logger.warn('failed to notify init daemon', { state, error: failureText(error) }),
  );
}

/**
 * Logs why the start failed, with etcd's messages. An error of the discovery service is logged as
 * two warnings about the discovery token. Errors that etcd has too are logged as `discovery failed`,
 * even if they have nothing to do with discovery; the field `error` names the cause.
 */
function explainStart(error: unknown, config: ServerConfig, logger: Logger): void {
  if (error instanceof DirectoryLockedError) {
    logger.fatal('discovery failed', {
      error: `data directory ${config.dataDir} is in use by another server; stop it, or choose another --data-dir`,
    });
    return;
  }
  if (error instanceof LimitsFileError) {
    logger.fatal('cannot use the limits file', { error: error.message });
    return;
  }
  if (error instanceof JoinError) {
    logger.fatal('cannot join the cluster', { error: error.message });
    return;
  }
  if (error instanceof Error && error.cause instanceof LostEntriesError) {
    logger.fatal('the log has lost entries', { error: failureText(error) });
    return;
  }
  if (damageIn(error) !== undefined) {
    logger.fatal('the database is damaged', { error: failureText(error) });
    return;
  }
  if (error instanceof DiscoveryError) {
    const { discovery } = config;
    logger.warn('failed to bootstrap; discovery token was already used', {
      ...(discovery?.kind === 'service'
        ? { 'discovery-token': discovery.token, 'discovery-endpoints': discovery.endpoints }
        : {}),
      error: error.message,
    });
    logger.warn('do not reuse discovery token; generate a new one to bootstrap a cluster');
    return;
  }
  logger.fatal('discovery failed', { error: failureText(error) });
}
