import { isError } from '../base/errors.js';
import { resolveServices, withoutDot } from '../base/platform/network/dns-services.js';

/** An address from an SRV record. */
interface SrvRecord {
  readonly name: string;
  readonly port: number;
  readonly priority?: number;
  readonly weight?: number;
}

/** A client endpoint from an SRV record. `name` has no trailing dot. */
export interface DiscoveredEndpoint extends SrvRecord {
  readonly url: string;
}

/** Looks up SRV records. Rejects with Node's DNS errors. */
export type SrvResolver = (name: string) => Promise<SrvRecord[]>;

/** The lookups of both services have failed. The message is etcd's. */
class DiscoveryError extends Error {
  override readonly name = 'DiscoveryError';
}

/**
 * Returns the client URLs listed in a domain's SRV records. URLs with TLS come first.
 * @param serviceSuffix appended to the service names after a dash; empty for none
 * @throws DiscoveryError if both lookups fail
 */
export async function discoverEndpoints(
  domain: string,
  serviceSuffix: string,
  resolve: SrvResolver = resolveServices,
): Promise<string[]> {
  return (await discoverRecords(domain, serviceSuffix, resolve)).map(({ url }) => url);
}

/** Like {@link discoverEndpoints}, with the priorities and weights of the records. */
export async function discoverRecords(
  domain: string,
  serviceSuffix: string,
  resolve: SrvResolver = resolveServices,
): Promise<DiscoveredEndpoint[]> {
  const suffix = serviceSuffix === '' ? '' : `-${serviceSuffix}`;
  const lookUp = async (service: string, scheme: string) => {
    const name = `_${service}${suffix}._tcp.${domain}`;
    const records = await resolve(name);
    return records.map((record) => {
      const host = withoutDot(record.name);
      return { ...record, name: host, url: `${scheme}://${host}:${record.port}` };
    });
  };
  const outcomes = await Promise.allSettled([
    lookUp('etcd-client-ssl', 'https'),
    lookUp('etcd-client', 'http'),
  ]);
  const failures = outcomes.flatMap((outcome, at) =>
    outcome.status === 'rejected'
      ? [failureText(at === 0 ? 'etcd-client-ssl' : 'etcd-client', suffix, domain, outcome.reason)]
      : [],
  );
  if (failures.length === outcomes.length) {
    throw new DiscoveryError(`dns lookup errors: ${failures.join(' and ')}`);
  }
  return outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? outcome.value : []));
}

function failureText(service: string, suffix: string, domain: string, reason: unknown): string {
  const code = isError(reason) && 'code' in reason ? reason.code : undefined;
  const missing = code === 'ENOTFOUND' || code === 'ENODATA';
  const cause = missing ? 'no such host' : isError(reason) ? reason.message : reason;
  const name = `_${service}${suffix}`;
  return `lookup ${name}._tcp.${domain}: ${cause}`;
}
