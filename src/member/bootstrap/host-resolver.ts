import { lookup } from 'node:dns/promises';
import { resolveServices } from '../../base/platform/network/dns-services.js';

/** One answer to a query for SRV records. */
interface SrvRecord {
  /** The host, with or without the trailing dot. */
  readonly name: string;
  readonly port: number;
}

/** The DNS queries that the bootstrap of a member needs. */
export interface HostResolver {
  /**
   * Returns the address of a host. If the host has several addresses, the first IPv4 address is
   * preferred.
   * @throws Error if the host has no address
   */
  address(host: string): Promise<string>;
  /**
   * Returns the SRV records of a name.
   * @throws Error if the name has no SRV records
   */
  services(name: string): Promise<readonly SrvRecord[]>;
}

/** The operating system's resolver. */
export const systemResolver: HostResolver = {
  async address(host) {
    const addresses = await lookup(host, { all: true });
    const chosen = addresses.find(({ family }) => family === 4) ?? addresses[0];
    if (chosen === undefined) throw new Error(`lookup ${host}: no such host`);
    return chosen.address;
  },
  services: (name) => resolveServices(name),
};
