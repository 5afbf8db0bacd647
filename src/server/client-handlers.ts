import type { Logger } from '../base/logger.js';
import { BatchClock } from '../base/platform/time/batch-clock.js';
import type { MembershipAdmin } from '../member/admin/membership-admin.js';
import type { TokenProvider } from '../member/auth/token-provider.js';
import type { OpenedMember } from '../member/bootstrap/open-member.js';
import type { TimeKeeper } from '../member/times/time-keeper.js';
import { Clients, clientMemory } from '../protocol/grpc/clients/clients.js';
import type { CreateTransport } from '../protocol/grpc/create-transport.js';
import type { Http2Listener } from '../protocol/grpc/transport-options.js';
import { SHA256_PROGRAM } from '../storage/snap/sha256.js';
import type { AuditLog } from './audit/open-audit-log.js';
import type { ServerConfig } from './config/server-config.js';
import { gatewayEndpoint } from './gateway/endpoint.js';
import { JsonGateway } from './gateway/json-gateway.js';
import { maxJsonBytes } from './gateway/request-messages.js';
import type { GatewaySockets } from './gateway/web-sockets.js';
import { AccessControl } from './http/access-control.js';
import { createClientHandler, createMetricsHandler } from './http/http-handler.js';
import type { WebSocketListener } from './http/port-multiplexer.js';
import { httpOptions } from './http-options.js';
import { clientListMethod } from './limits/client-list.js';
import { readCacheBytes } from './member-config.js';
import { addClientMetrics } from './metrics/client-metrics.js';
import { readMetrics } from './metrics/part-metrics.js';
import { createRpcMetrics } from './metrics/rpc-metrics.js';
import type { ServerMetrics } from './metrics/server-metrics.js';
import type { EnforceLimits } from './open-limits.js';
import type { ServerPlatform } from './platform.js';
import type { PprofEndpoints } from './profiling/pprof-endpoints.js';
import type { ClientHandlers } from './server-ports.js';
import {
  clientVersionCheck,
  guardedMethods,
  memoryShareCheck,
  requireLeaderCheck,
} from './services/checks.js';
import type { Following } from './services/following.js';
import { guardLearner } from './services/learner-guard.js';
import { LocalTransport } from './services/local-transport.js';
import type { OpenStreams } from './services/open-streams.js';
import { refuseWrites } from './services/read-only-guard.js';
import { ReadObserver } from './services/reads/read-observer.js';
import { withRequestStats } from './services/request-stats.js';
import { clientServices, MESSAGE_OVERHEAD_BYTES, newCallers } from './services/services.js';
import { timesMethod } from './services/times-service.js';
import type { Tracing } from './tracing/tracing.js';

export interface ClientHandlersOptions {
  readonly config: ServerConfig;
  readonly platform: ServerPlatform;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  readonly createTransport: CreateTransport;
  /** Maximum number of file descriptors of this process; undefined: no limit. */
  readonly descriptorLimit: number | undefined;
  readonly opened: OpenedMember;
  readonly membership: MembershipAdmin;
  readonly times: TimeKeeper;
  readonly tokens: TokenProvider;
  /** Undefined if no audit log is configured. */
  readonly audit: AuditLog | undefined;
  /** Why writes are refused; undefined if they are not. */
  readonly readOnlyReason: string | undefined;
  /** Undefined without `--limits-file`. */
  readonly enforceLimits: EnforceLimits | undefined;
  /** Undefined without `--follow`. */
  readonly following: Following | undefined;
  /** Undefined if tracing is disabled. */
  readonly tracing: Tracing | undefined;
  /** Undefined if profiles are disabled. */
  readonly profiles: PprofEndpoints | undefined;
  /** Tracks all open streams of clients. */
  readonly streams: OpenStreams;
  /** Tracks the open streams of clients that require a leader. */
  readonly leaderStreams: OpenStreams;
}

/** Creates the handlers for gRPC calls, HTTP requests and metrics of a member. */
export function createClientHandlers(options: ClientHandlersOptions): ClientHandlers {
  const { config, platform, logger, metrics, opened, audit, tracing } = options;
  const { clock, random, passwordHasher } = platform;
  const requestClock = new BatchClock(clock);
  const { member, watches } = opened;
  const clients = new Clients({
    clock,
    capacity: clientMemory(readCacheBytes(config)),
    logger: logger.at('clients/clients.ts'),
  });
  addClientMetrics(metrics.registry, clients);
  const trustsCertificates = config.clientTls.clientCertAuth;
  const callers = newCallers({ member, tokens: options.tokens, trustsCertificates });
  const parts = { member, clients, callers, registry: metrics.registry };
  const limits = options.enforceLimits?.(parts);
  const services = clientServices({
    ...config,
    member,
    membership: options.membership,
    watches,
    clock,
    random,
    streams: options.streams,
    logger,
    readObserver: new ReadObserver({
      clock,
      requestClock,
      logger: logger.at('services/kv-service.ts'),
      metrics: readMetrics(metrics),
      warningMillis: config.warningApplyMillis,
    }),
    watchMetrics: metrics.watch,
    tokens: options.tokens,
    following: options.following,
    passwordHasher,
    hashProgram: platform.workerProgram(SHA256_PROGRAM),
    trustsCertificates,
    watcherQuota: limits?.watcherQuota,
    suspendsOnDefragment: config.features.StopGRPCServiceOnDefrag,
    trace: tracing === undefined ? undefined : (methods) => tracing.traceRequests(methods),
  });
  const { readOnlyReason } = options;
  const allowed = readOnlyReason === undefined ? services : refuseWrites(services, readOnlyReason);
  const intercepted = platform.interceptors?.methods(allowed) ?? allowed;
  const tracked = options.leaderStreams.track(guardLearner(intercepted, member));
  const list = [clientListMethod(parts, limits), timesMethod(options.times, callers, clock)];
  const methods = [
    ...(limits?.wrap(tracked) ?? tracked),
    ...(options.following?.guard(list) ?? list),
  ];
  const checks = [clientVersionCheck, requireLeaderCheck(member), memoryShareCheck];
  // Calls refused by a check must be logged, too, so with an audit log the checks run inside its
  // wrapper.
  const audited =
    audit === undefined ? methods : audit.track(guardedMethods(methods, checks), requestClock);
  const observer = createRpcMetrics({ metrics, clock, extensive: config.metrics === 'extensive' });
  const served = {
    methods: withRequestStats(tracing === undefined ? audited : tracing.traceCalls(audited), {
      clock: {
        monotonicMillis: () => requestClock.monotonicMillis(),
        wallMillis: () => clock.wallMillis(),
      },
      logger: logger.at('services/request-stats.ts'),
      warningMillis: config.warningUnaryRequestMillis,
      logsAll: config.log.level === 'debug',
    }),
    checks: audit === undefined ? checks : [],
    clock,
    maxReceiveBytes: config.maxRequestBytes + MESSAGE_OVERHEAD_BYTES,
    observer: tracing === undefined ? observer : tracing.observe(observer),
  };
  const gateway = config.enableGrpcGateway
    ? new JsonGateway({ ...served, transport: new LocalTransport(served) })
    : undefined;
  const endpoints = httpOptions(member, metrics, config, logger, options.descriptorLimit);
  const access = {
    ...endpoints,
    refusesCommonNames: () =>
      gateway !== undefined && config.clientTls.clientCertAuth && member.auth.enabled,
  };
  const http = createClientHandler({
    ...access,
    gateway: gateway && gatewayEndpoint(gateway, clients),
    profiles: options.profiles,
  });
  let sockets: Promise<GatewaySockets> | undefined;
  const webSocket: WebSocketListener | undefined =
    gateway &&
    ((request, socket, head) => {
      sockets ??= import('./gateway/web-sockets.js').then(
        ({ GatewaySockets }) =>
          new GatewaySockets({
            gateway,
            clients,
            access: new AccessControl(access),
            logger,
            maxMessageBytes: maxJsonBytes(served.maxReceiveBytes),
          }),
      );
      // The socket has no owner while the library is being loaded.
      socket.on('error', () => socket.destroy());
      sockets
        .then((loaded) => loaded.accept(request, socket, head))
        .catch((error: unknown) => {
          sockets = undefined;
          logger.warn('failed to accept a WebSocket', { error });
          socket.destroy();
        });
    });
  const sharesPort = config.listenClientHttpUrls.length === 0;
  const rpc = options.createTransport({
    ...served,
    clients,
    maxConcurrentStreams: config.maxConcurrentStreams,
    keepAlive: config.keepAlive,
    // Node's HTTP/2 requests and responses have all properties that the HTTP/1 handlers use.
    http: sharesPort ? (http as unknown as Http2Listener) : undefined,
  });
  return {
    rpc,
    http,
    webSocket,
    metrics: createMetricsHandler(endpoints),
  };
}
