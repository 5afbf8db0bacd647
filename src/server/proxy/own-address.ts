import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { splitHostPort } from '../../protocol/net/address.js';
import { ProxyStartError } from './proxy-host.js';
import type { DialTarget } from './tcp/dial.js';

const WILDCARDS = ['0.0.0.0', '::'];

/**
 * Refuses endpoints that lead back to the gateway, because the gateway would connect to itself in
 * an endless loop.
 * @throws ProxyStartError
 */
export async function refuseOwnAddress(
  listenAddress: string,
  remotes: readonly DialTarget[],
): Promise<void> {
  let own: { readonly host: string; readonly port: string };
  try {
    own = splitHostPort(listenAddress);
  } catch {
    throw new ProxyStartError(`failed to validate listen address: ${listenAddress}`, 'stdout');
  }
  const addresses = await addressesOf(own.host, 'listen');
  const isWildcard = WILDCARDS.some((wildcard) => addresses.includes(wildcard));
  const interfaces = Object.values(networkInterfaces()).flatMap((known) => known ?? []);
  const local = isWildcard ? interfaces.map(({ address }) => address) : [];
  for (const { host, port } of remotes) {
    const targets = await addressesOf(host, 'endpoint');
    const found = targets.find((address) => [...addresses, ...local].includes(address));
    if (String(port) !== own.port || found === undefined) continue;
    throw new ProxyStartError(
      `SRV or endpoint (${host}:${port}->${found}:${port}) should not resolve to the gateway listen addr (${listenAddress})`,
      'stdout',
    );
  }
}

async function addressesOf(host: string, role: 'listen' | 'endpoint'): Promise<string[]> {
  try {
    const found = host === '' ? [] : await lookup(host, { all: true });
    if (found.length > 0) return found.map(({ address }) => address);
  } catch {
    // etcd reports every failed lookup with the message below.
  }
  throw new ProxyStartError(`failed to resolve ${role} host: ${host}`, 'stdout');
}
