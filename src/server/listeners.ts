import type { Logger } from '../base/logger.js';
import { isSecure, type MemberUrl } from '../protocol/net/address.js';
import type { WatchedFile } from '../protocol/tls/server/expiry-watch.js';
import { prepareListenerTls, withAddressCheck } from '../protocol/tls/server/listener-tls.js';
import type { ListenerTls } from '../protocol/tls/server/tls-acceptor.js';
import type { TlsConfig } from '../protocol/tls/server/tls-config.js';
import type { ServerConfig } from './config/server-config.js';
import type { PortMultiplexer } from './http/port-multiplexer.js';
import type { ServerPlatform } from './platform.js';

/** The TLS settings of each kind of listener; undefined for listeners without a certificate. */
export interface ServerTls {
  readonly peer: ListenerTls | undefined;
  readonly client: ListenerTls | undefined;
  readonly metrics: ListenerTls | undefined;
}

/** @throws Error with etcd's text if files, names or their combination are invalid */
export async function prepareTls(
  config: ServerConfig,
  platform: ServerPlatform,
  logger: Logger,
): Promise<ServerTls> {
  const shared = {
    ...platform,
    readFile: platform.readConfigFile,
    dataDir: config.dataDir,
    logger,
  };
  const peer = await prepareListenerTls({
    ...shared,
    endpoint: 'peer',
    config: config.peerTls,
    urls: config.listenPeerUrls,
  });
  const client = await prepareListenerTls({
    ...shared,
    endpoint: 'client',
    config: config.clientTls,
    urls: [...config.listenClientUrls, ...config.listenClientHttpUrls],
  });
  return { peer, client, metrics: client === undefined ? undefined : withAddressCheck(client) };
}

/** Returns the certificate files of all listeners, without duplicates. */
export function watchedFiles({ peer, client }: ServerTls): WatchedFile[] {
  const all = [...(peer?.watched ?? []), ...(client?.watched ?? [])];
  return [...new Map(all.map((file) => [file.path, file])).values()];
}

/** The listeners of one kind. */
export interface ListenerGroup {
  readonly kind: 'peer' | 'client' | 'metrics';
  readonly multiplexer: PortMultiplexer;
  readonly urls: readonly MemberUrl[];
  readonly tls: ListenerTls | undefined;
  readonly settings: TlsConfig;
  readonly logger: Logger;
}

/**
 * Binds listeners; URLs that share an address share a listener.
 * @returns the bound address for each URL, with the actual port
 * @throws ListenError, or Error with etcd's text for TLS without a certificate
 */
export async function bindListeners(group: ListenerGroup): Promise<string[]> {
  const { kind, multiplexer, urls, tls, logger } = group;
  for (const url of urls) checkSecurity(group, url);
  const bound = new Map<string, string>();
  const addresses: string[] = [];
  for (const url of urls) {
    const key = addressOf(url);
    let address = bound.get(key);
    if (address === undefined) {
      const same = urls.filter((other) => addressOf(other) === key);
      const isPlain = same.some((other) => !isSecure(other));
      const listener = await multiplexer.listen(
        url,
        same.some(isSecure) ? tls : undefined,
        isPlain,
      );
      ({ address } = listener);
      bound.set(key, address);
      logger.info(`listening for ${kind} traffic`, { address });
    }
    addresses.push(address);
  }
  return addresses;
}

function addressOf({ scheme, host, path }: MemberUrl): string {
  return scheme.startsWith('unix') ? `unix:${host}${path}` : host;
}

function checkSecurity({ kind, tls, settings, logger }: ListenerGroup, url: MemberUrl): void {
  if (isSecure(url)) {
    if (tls === undefined) throw new Error(missingCertificate(kind, url));
    return;
  }
  if (kind === 'metrics') return;
  const [scheme, field, flag] =
    kind === 'peer'
      ? (['HTTP', 'peer-url', '--peer-client-cert-auth'] as const)
      : (['http or unix', 'client-url', '--client-cert-auth'] as const);
  if (tls !== undefined) {
    logger.warn(
      `scheme is ${scheme} while key and cert files are present; ignoring key and cert files`,
      { [field]: url.text },
    );
  }
  if (settings.clientCertAuth) {
    logger.warn(
      `scheme is ${scheme} while ${flag} is enabled; ignoring client cert auth for this URL`,
      { [field]: url.text },
    );
  }
}

/** Returns etcd's error text for a TLS URL without a certificate. */
function missingCertificate(kind: ListenerGroup['kind'], url: MemberUrl): string {
  switch (kind) {
    case 'peer':
      return `cannot listen on TLS for ${url.host}: KeyFile and CertFile are not presented`;
    case 'metrics':
      return 'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url';
    default:
      return `TLS key/cert (--cert-file, --key-file) must be provided for client url ${url.text} with HTTPS scheme`;
  }
}

/**
 * Returns the advertised client URLs. A URL with port 0 gets the actual address of the listener at
 * the same position.
 */
export function advertisedClientUrls(config: ServerConfig, addresses: readonly string[]): string[] {
  return config.advertiseClientUrls.map(({ text, scheme }, position) => {
    const address = addresses[position];
    return text.endsWith(':0') && address !== undefined ? `${scheme}://${address}` : text;
  });
}

export function logTraffic(
  config: ServerConfig,
  addresses: readonly string[],
  logger: Logger,
): void {
  const traffic = config.listenClientHttpUrls.length === 0 ? 'grpc+http' : 'grpc';
  for (const [position, url] of config.listenClientUrls.entries()) {
    logger.info(
      isSecure(url)
        ? 'serving client traffic securely'
        : 'serving client traffic insecurely; this is strongly discouraged!',
      { traffic, address: addresses[position] },
    );
  }
}
