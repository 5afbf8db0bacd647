import { lookup, reverse } from 'node:dns/promises';
import { quoteGo } from '../../../base/go-format.js';
import { hostProblem } from '../x509/host-name.js';
import type { CertificateCheck } from './client-checks.js';

/** DNS look-ups, replaceable in tests. */
export interface Resolver {
  /** Returns the names of an address. If it has no names, rejects or returns an empty list. */
  readonly reverse: (address: string) => Promise<readonly string[]>;
  /** Returns the addresses of a name. */
  readonly lookup: (name: string) => Promise<readonly string[]>;
}

/**
 * Thrown if a client presents a trusted certificate that is not valid for the client's address.
 * As in etcd, the connection must then be closed without a TLS alert.
 */
export class MisplacedCertificateError extends Error {
  override readonly name = 'MisplacedCertificateError';
}

export const systemResolver: Resolver = {
  reverse,
  lookup: async (name) => (await lookup(name, { all: true })).map(({ address }) => address),
};

/**
 * Requires a certificate that is valid for the client's address. The certificate must contain
 * either the address or a DNS name that matches the address in a forward or reverse look-up. A
 * certificate without alternative names is accepted from any address.
 */
export function addressCheck(resolver: Resolver): CertificateCheck {
  return async ([leaf], address) => {
    const { dnsNames, ipAddresses } = leaf;
    if (ipAddresses.length > 0) {
      const problem = hostProblem(leaf, address);
      if (problem === undefined) return;
      if (dnsNames.length === 0) throw new MisplacedCertificateError(problem);
    }
    if (dnsNames.length > 0 && !(await isNamed(address, dnsNames, resolver))) {
      const names = `[${dnsNames.map(quoteGo).join(' ')}]`;
      throw new MisplacedCertificateError(
        `tls: ${quoteGo(address)} does not match any of DNSNames ${names}`,
      );
    }
  };
}

async function isNamed(
  address: string,
  dnsNames: readonly string[],
  resolver: Resolver,
): Promise<boolean> {
  const ofAddress = (await resolver.reverse(address).catch(() => [])).map((name) =>
    name.replace(/\.$/, ''),
  );
  for (const dnsName of dnsNames) {
    const suffix = dnsName.startsWith('*.') ? dnsName.slice(1) : undefined;
    if (
      ofAddress.some((name) => (suffix === undefined ? name === dnsName : name.endsWith(suffix)))
    ) {
      return true;
    }
  }
  for (const dnsName of dnsNames.filter((name) => !name.startsWith('*.'))) {
    if ((await resolver.lookup(dnsName).catch((): string[] => [])).includes(address)) return true;
  }
  return false;
}
