import { errorMessage } from '../../base/errors.js';
import { quoteGo } from '../../base/go-format.js';
import { descriptorLimit } from '../../base/platform/process/descriptor-limit.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { joinHostPort, splitHostPort } from '../../protocol/net/address.js';
import { listen } from '../http/listener.js';
import { type DiscoveryFlags, discoverServers } from './discovery.js';
import { refuseOwnAddress } from './own-address.js';
import { notifyReady, openProxyLog, type ProxyHost, ProxyStartError } from './proxy-host.js';
import type { Remote } from './tcp/remotes.js';
import { TcpProxy } from './tcp/tcp-proxy.js';

/** The flags of `gateway start`. */
export interface GatewayFlags extends DiscoveryFlags {
  readonly 'listen-addr': string;
  readonly endpoints: readonly string[];
  readonly 'trusted-ca-file': string;
  /** Milliseconds. */
  readonly 'retry-delay': number;
}

/** A running gateway. */
export interface Gateway {
  /** `host:port` with the actual port. */
  readonly address: string;
  close(): Promise<void>;
}

/**
 * Starts a TCP proxy in front of a cluster.
 * @throws ProxyStartError
 */
export async function startGateway(
  flags: GatewayFlags,
  argv: readonly string[],
  host: ProxyHost,
): Promise<Gateway> {
  const logger = (await openProxyLog(host, 'info')).at('proxy/gateway.ts');
  logger.info('Running: ', { args: argv });
  const discovered = await discoverServers({
    ...flags,
    caFile: flags['trusted-ca-file'],
    clock: nodeClock,
    logger,
  });
  const remotes: Remote[] =
    discovered.length > 0
      ? discovered.map(({ name, ...record }) => ({ ...record, host: name }))
      : flags.endpoints.map(parseRemote);
  await refuseOwnAddress(flags['listen-addr'], remotes);
  if (remotes.length === 0) throw new ProxyStartError('no endpoints found', 'stdout');
  const proxy = new TcpProxy({
    remotes,
    retryMillis: flags['retry-delay'],
    descriptorLimit: await descriptorLimit(),
    clock: nodeClock,
    random: nodeRandom,
    logger: logger.at('proxy/tcp/tcp-proxy.ts'),
  });
  const url = { scheme: 'http', host: flags['listen-addr'], path: '', text: '' } as const;
  const listener = await listen(url, {
    onConnection: (socket) => void proxy.accept(socket),
  }).catch((error: unknown) => {
    proxy.close();
    throw new ProxyStartError(errorMessage(error));
  });
  await notifyReady(host, logger);
  logger.info('ready to proxy client requests', {
    address: listener.address,
    endpoints: remotes.map((remote) => joinHostPort(remote.host, remote.port)),
  });
  return {
    address: listener.address,
    close: async () => {
      await listener.close();
      proxy.close();
    },
  };
}

/** Parses an endpoint, given as `host:port` or as a URL. The scheme of a URL is ignored. */
function parseRemote(text: string): Remote {
  const address = /^[a-z][a-z0-9+.-]*:\/\/([^/?#]+)/i.exec(text)?.[1] ?? text;
  try {
    const { host, port } = splitHostPort(address);
    if (/^\d+$/.test(port) && Number(port) <= 65_535) return { host, port: Number(port) };
  } catch {
    // etcd reports every invalid address with the message below.
  }
  throw new ProxyStartError(`error parsing endpoint ${quoteGo(address)}`, 'stdout');
}
