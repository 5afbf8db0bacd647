import { BlockList, isIP } from 'node:net';

/** The host of all clients on a unix socket. */
const UNIX = 'unix';

/** Returns the host in the address of a client, which is `host:port` or `@`. */
export function clientHost(address: string): string {
  if (address === '@') return UNIX;
  return address.replace(/:\d+$/, '').replace(/^\[([^%]*).*\]$/, '$1');
}

/** A set of IP addresses and networks. */
export class AddressSet {
  readonly #networks = new BlockList();
  #hasUnix = false;

  /** Adds `10.0.0.1`, `10.0.0.0/8`, `fd00::/8` or `unix`. Returns false for any other text. */
  add(text: string): boolean {
    if (text === UNIX) {
      this.#hasUnix = true;
      return true;
    }
    const [, host = '', bits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
    const version = isIP(host);
    const allBits = version === 4 ? 32 : 128;
    const prefix = Number(bits ?? allBits);
    if (version === 0 || prefix > allBits) return false;
    this.#networks.addSubnet(host, prefix, version === 4 ? 'ipv4' : 'ipv6');
    return true;
  }

  /** @param host the result of {@link clientHost} */
  has(host: string): boolean {
    if (host === UNIX) return this.#hasUnix;
    return this.#networks.check(host, host.includes(':') ? 'ipv6' : 'ipv4');
  }
}
