import { errorMessage } from '../../base/errors.js';
import { quoteGo } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import {
  type DiscoveredEndpoint,
  discoverRecords,
  type SrvResolver,
} from '../../client/srv-discovery.js';
import { readNamed } from '../../protocol/tls/server/certificate-source.js';
import { parseTrustedCertificates } from '../../protocol/tls/x509/trusted-certificates.js';
import { nodePlatform } from '../platform.js';
import { ProxyStartError } from './proxy-host.js';
import { dial } from './tcp/dial.js';

/** The flags of a proxy that concern DNS discovery. */
export interface DiscoveryFlags {
  /** The domain to look up; empty: no discovery. */
  readonly 'discovery-srv': string;
  readonly 'discovery-srv-name': string;
  readonly 'insecure-discovery': boolean;
}

export interface DiscoveryOptions extends DiscoveryFlags {
  /** File with the trusted CA certificates for the discovered servers; empty: none given. */
  readonly caFile: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Default: the DNS of this system. */
  readonly resolve?: SrvResolver;
}

/**
 * Returns the endpoints in the SRV records of a domain, or an empty list if `--discovery-srv` is
 * empty. Without `--insecure-discovery`, it returns only endpoints that use TLS and accept a
 * connection, and no endpoints at all if the CA certificate file is unusable.
 * @throws ProxyStartError if no records are found
 */
export async function discoverServers(options: DiscoveryOptions): Promise<DiscoveredEndpoint[]> {
  const { clock, logger, resolve } = options;
  const domain = options['discovery-srv'];
  if (domain === '') return [];
  const suffix = options['discovery-srv-name'];
  const found = await discoverRecords(domain, suffix, resolve).catch((error: unknown) => {
    throw new ProxyStartError(errorMessage(error));
  });
  const fields = { 'srv-server': domain, endpoints: found.map(({ url }) => url) };
  logger.info('discovered cluster from SRV', fields);
  if (options['insecure-discovery']) return found;
  logger.info('validating discovered SRV endpoints', fields);
  const caFault = await authoritiesFault(options.caFile);
  const faults = await Promise.all(found.map((endpoint) => caFault ?? faultOf(endpoint, clock)));
  const valid = found.filter((_, position) => faults[position] === undefined);
  const endpoints = valid.map(({ url }) => url);
  const error = [...new Set(faults.filter((fault) => fault !== undefined))].join(',');
  if (error === '') {
    logger.info('using validated discovered SRV endpoints', { ...fields, endpoints });
  } else {
    logger.warn('failed to validate discovered endpoints', { ...fields, endpoints, error });
  }
  return valid;
}

/** Returns why the CA certificates cannot be read, or undefined if they are readable. */
async function authoritiesFault(path: string): Promise<string | undefined> {
  if (path === '') return undefined;
  try {
    parseTrustedCertificates(await readNamed(nodePlatform.readConfigFile, path));
    return undefined;
  } catch (error) {
    return errorMessage(error);
  }
}

async function faultOf(
  { url, name, port }: DiscoveredEndpoint,
  clock: Clock,
): Promise<string | undefined> {
  if (!url.startsWith('https://')) return `${quoteGo(url)} is insecure`;
  try {
    (await dial({ host: name, port }, clock)).destroy();
    return undefined;
  } catch (error) {
    return `${quoteGo(url)} failed to dial (${errorMessage(error)})`;
  }
}
