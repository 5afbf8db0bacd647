import { hostname } from 'node:os';
import { CleanupStack } from '../../base/cleanup-stack.js';
import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { ETCD_VERSION } from '../../base/version.js';
import { Client } from '../../client/client.js';
import { tlsOfFlags } from '../../client/tls-files.js';
import type { ClientTlsOptions } from '../../client/transport/connection-options.js';
import { Clients, clientMemory } from '../../protocol/grpc/clients/clients.js';
import { Http2Transport } from '../../protocol/grpc/http2/http2-transport.js';
import type { Http2Listener } from '../../protocol/grpc/transport-options.js';
import { isSecure, type MemberUrl } from '../../protocol/net/address.js';
import { parseMemberUrl } from '../../protocol/net/urls.js';
import { prepareListenerTls } from '../../protocol/tls/server/listener-tls.js';
import type { ListenerTls } from '../../protocol/tls/server/tls-acceptor.js';
import { resolveFeatureGates } from '../config/feature-gates.js';
import { ConnectionRoom } from '../http/connection-room.js';
import { PortMultiplexer } from '../http/port-multiplexer.js';
import { createRpcMetrics } from '../metrics/rpc-metrics.js';
import { createServerMetrics } from '../metrics/server-metrics.js';
import { nodePlatform } from '../platform.js';
import type { PprofEndpoints } from '../profiling/pprof-endpoints.js';
import { Namespace } from './cluster/namespace.js';
import { createClusterClient, refuseCommonName, syncEndpoints } from './cluster-client.js';
import { discoverServers } from './discovery.js';
import { NewestRevision } from './grpc/kv/ordering.js';
import { loggedMethods } from './grpc/payload-log.js';
import { proxyServices } from './grpc/proxy-services.js';
import { Registration } from './grpc/registration.js';
import { checkGrpcProxyFlags, type GrpcProxyFlags, listenerTlsConfig } from './grpc-proxy-flags.js';
import { ClusterMetrics } from './http/cluster-metrics.js';
import { proxyCheck, readCheck } from './http/health.js';
import { createProxyHandler } from './http/proxy-handler.js';
import { notifyReady, openProxyLog, type ProxyHost, ProxyStartError } from './proxy-host.js';

/** Maximum size of a request message, as in Go's gRPC library. */
const MAX_REQUEST_BYTES = 4 * 1024 * 1024;
/** Pause between attempts to read from the cluster before the proxy starts. */
const RECOVERY_MILLIS = 1000;
/** How long open calls may take to finish when the proxy is closed. */
const CLOSE_MILLIS = 1000;

/** A running proxy. */
export interface GrpcProxy {
  /** `host:port` with the actual port. */
  readonly address: string;
  close(): Promise<void>;
}

/**
 * Starts a gRPC proxy in front of a cluster.
 * @throws ProxyStartError
 */
export async function startGrpcProxy(flags: GrpcProxyFlags, host: ProxyHost): Promise<GrpcProxy> {
  checkGrpcProxyFlags(flags);
  const log = await openProxyLog(host, flags.debug ? 'debug' : 'info');
  const cleanups = new CleanupStack();
  try {
    const address = await start(flags, host, log.at('proxy/grpc-proxy.ts'), cleanups);
    return { address, close: () => cleanups.unwind() };
  } catch (error) {
    await cleanups.unwind();
    throw error instanceof ProxyStartError ? error : new ProxyStartError(errorMessage(error));
  }
}

async function start(
  flags: GrpcProxyFlags,
  host: ProxyHost,
  logger: Logger,
  cleanups: CleanupStack,
): Promise<string> {
  const { clock, random } = nodePlatform;
  const listenUrl = { scheme: 'http', host: flags['listen-addr'], path: '', text: '' } as const;
  const listenerTls = await clientSideTls(flags, listenUrl, logger);
  const { client, tls, endpoints } = await connectToCluster(flags, logger);
  cleanups.add(() => client.close());
  const stop = new AbortController();
  cleanups.add(() => stop.abort());

  const metrics = createServerMetrics({
    serverVersion: ETCD_VERSION,
    runtimeVersion: host.runtimeVersion,
    features: resolveFeatureGates(new Map()),
  });
  const self = clientOfProxy(flags, logger);
  cleanups.add(() => self?.close());
  const [member = ''] = [...endpoints].sort(() => random.float() - 0.5);
  const profiles = flags['enable-pprof'] ? await startProfiles(logger) : undefined;
  cleanups.add(() => profiles?.close());
  const http = createProxyHandler({
    clusterMetrics: new ClusterMetrics(member, tls),
    clusterCheck: readCheck(client),
    proxyCheck: proxyCheck(self),
    metrics,
    profiles,
    logger,
  });
  const namespace = new Namespace(flags.namespace);
  const registration = new Registration({
    prefix: flags['resolver-prefix'],
    ttlSeconds: flags['resolver-ttl'],
    address: flags['advertise-client-url'],
    hostName: hostname(),
    namespace,
    client,
    logger,
    signal: stop.signal,
  });
  const newestRevision = flags['experimental-serializable-ordering']
    ? new NewestRevision()
    : undefined;
  const methods = proxyServices({
    client,
    namespace,
    newestRevision,
    cacheMaxAgeMillis: flags['cache-max-age'],
    leasingPrefix: flags['experimental-leasing-prefix'],
    advertisedUrl: flags['advertise-client-url'],
    hostName: hostname(),
    registeredProxies: () => registration.proxies,
    metrics: metrics.grpcProxy,
    logger,
    signal: stop.signal,
  });
  const isLogged = flags['experimental-enable-grpc-logging'];
  const rpc = new Http2Transport({
    methods: isLogged ? loggedMethods(methods, logger) : methods,
    clock,
    clients: new Clients({ clock, capacity: clientMemory(0), logger }),
    maxReceiveBytes: MAX_REQUEST_BYTES,
    maxConcurrentStreams: Number(flags['max-concurrent-streams']),
    keepAlive: {
      minTimeMillis: flags['grpc-keepalive-min-time'],
      intervalMillis: flags['grpc-keepalive-interval'],
      timeoutMillis: flags['grpc-keepalive-timeout'],
    },
    observer: createRpcMetrics({ metrics, clock, extensive: false }),
    // Node's HTTP/2 requests and responses have all properties that the HTTP/1 handlers use.
    http: http as unknown as Http2Listener,
  });

  const room = new ConnectionRoom(clock, logger);
  room.setLimit(await nodePlatform.descriptorLimit());
  const shared = { clock, logger, room, http };
  const clients = new PortMultiplexer({ ...shared, rpc });
  cleanups.add(() => clients.close(CLOSE_MILLIS));
  const { address } = await clients.listen(listenUrl, listenerTls);
  logger.info('listening for gRPC proxy client requests', { address });
  const scrapes = new PortMultiplexer({ ...shared, kind: 'metrics' });
  cleanups.add(() => scrapes.close(0));
  if (flags['metrics-addr'] !== '') {
    const url = metricsUrl(flags['metrics-addr'], listenerTls);
    await scrapes.listen(url, isSecure(url) ? listenerTls : undefined);
    logger.info('gRPC proxy listening for metrics', { address: url.text });
  }

  if (newestRevision !== undefined) await recoverOrdering(client, newestRevision, logger);
  if (flags['resolver-prefix'] !== '') registration.start();
  const interval = flags['endpoints-auto-sync-interval'];
  if (interval > 0) {
    const timer = syncEndpoints(client, interval, logger);
    cleanups.add(() => timer.cancel());
  }
  clients.start();
  scrapes.start();
  logger.info('started gRPC proxy', { address });
  await notifyReady(host, logger);
  return address;
}

/** Prepares TLS for the clients of the proxy; undefined: plaintext. */
async function clientSideTls(
  flags: GrpcProxyFlags,
  url: MemberUrl,
  logger: Logger,
): Promise<ListenerTls | undefined> {
  const tls = await prepareListenerTls({
    ...nodePlatform,
    endpoint: 'client',
    fixture: 'proxy',
    config: listenerTlsConfig(flags),
    urls: [url],
    dataDir: flags['data-dir'],
    readFile: nodePlatform.readConfigFile,
    logger,
  });
  if (tls === undefined && flags['trusted-ca-file'] !== '') {
    throw new ProxyStartError(
      `cannot listen on TLS for ${url.host}: KeyFile and CertFile are not presented`,
    );
  }
  return tls;
}

async function connectToCluster(
  flags: GrpcProxyFlags,
  logger: Logger,
): Promise<{
  readonly client: Client;
  readonly tls: ClientTlsOptions | undefined;
  readonly endpoints: readonly string[];
}> {
  const { clock } = nodePlatform;
  const discovered = await discoverServers({ ...flags, caFile: flags.cacert, clock, logger });
  const endpoints = discovered.length > 0 ? discovered.map(({ url }) => url) : flags.endpoints;
  const tls = tlsOfFlags(
    {
      cert: flags.cert,
      key: flags.key,
      ca: flags.cacert,
      insecureSkipVerify: flags['insecure-skip-tls-verify'],
    },
    (certificate) => refuseCommonName(certificate, flags.cert),
  );
  if (tls?.insecureSkipVerify === true) {
    logger.warn(
      '--insecure-skip-tls-verify was given: the certificates of the etcd servers are not checked',
    );
  }
  const client = createClusterClient(endpoints, tls, flags, logger.named('client'));
  return { client, tls, endpoints };
}

/**
 * Creates the client that the proxy uses to check its own health. Returns undefined if the proxy
 * advertises no URL.
 */
function clientOfProxy(flags: GrpcProxyFlags, logger: Logger): Client | undefined {
  const url = flags['advertise-client-url'];
  if (url === '') return undefined;
  const isAutomatic = listenerTlsConfig(flags).isAutomatic;
  const tls = tlsOfFlags({
    cert: flags['cert-file'],
    key: flags['key-file'],
    ca: flags['trusted-ca-file'],
    insecureSkipVerify: isAutomatic,
  });
  return new Client({ endpoints: [url], tls, logger: logger.named('client') });
}

async function startProfiles(logger: Logger): Promise<PprofEndpoints> {
  const { PprofEndpoints } = await import('../profiling/pprof-endpoints.js');
  const profiles = await PprofEndpoints.open(nodePlatform.clock);
  logger.info('gRPC proxy enabled pprof', { path: '/debug/pprof' });
  return profiles;
}

function metricsUrl(text: string, tls: ListenerTls | undefined): MemberUrl {
  const url = parseMemberUrl(text);
  if (isSecure(url) && tls === undefined) {
    throw new ProxyStartError(
      `cannot listen on TLS for ${url.host}: KeyFile and CertFile are not presented`,
    );
  }
  return url;
}

/**
 * Waits, like etcd's proxy, until the cluster answers a linearizable read. The revision of that
 * response becomes the minimum for all later reads, because clients may already have seen that
 * revision before the proxy restarted.
 */
async function recoverOrdering(
  client: Client,
  newest: NewestRevision,
  logger: Logger,
): Promise<void> {
  logger.info('waiting for linearized read from cluster to recover ordering');
  for (;;) {
    try {
      const { header } = await client.kv.range({ key: Buffer.from('_'), keysOnly: true });
      newest.note(header?.revision ?? 0);
      return;
    } catch (error) {
      logger.warn('ordering recovery failed, retrying in 1s', { error: errorMessage(error) });
    }
    await new Promise<void>((resolve) => {
      client.caller.clock.setTimer(RECOVERY_MILLIS, resolve);
    });
  }
}
