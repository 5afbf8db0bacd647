import { readdir, readFile } from 'node:fs/promises';
import { IS_LINUX } from '../system.js';

/** Go's Prometheus library reports the maximum unsigned 64-bit number if there is no limit. */
const UNLIMITED = 2 ** 64;

/** What this process uses and may use. A value that cannot be read is 0 or undefined. */
export interface ResourceUse {
  readonly descriptors: number;
  readonly descriptorLimit: number;
  readonly addressSpaceLimit?: number | undefined;
  readonly traffic?: { readonly received: number; readonly sent: number } | undefined;
}

/** Only Linux tells these values. */
export async function resourceUse(): Promise<ResourceUse> {
  if (!IS_LINUX) return { descriptors: 0, descriptorLimit: 0 };
  const [limits, netstat, descriptors] = await Promise.all([
    readFile('/proc/self/limits', 'utf8').catch(() => ''),
    readFile('/proc/self/net/netstat', 'utf8').catch(() => ''),
    readdir('/proc/self/fd').catch(() => []),
  ]);
  return {
    // Do not count the descriptor that was used to read the directory.
    descriptors: Math.max(descriptors.length - 1, 0),
    descriptorLimit: softLimit(limits, 'Max open files') ?? 0,
    addressSpaceLimit: softLimit(limits, 'Max address space'),
    traffic: ipOctets(netstat),
  };
}

/** Returns a soft limit from /proc/self/limits; undefined if it is missing. */
export function softLimit(limits: string, name: string): number | undefined {
  const line = limits.split('\n').find((text) => text.startsWith(`${name} `));
  const value = line?.slice(name.length).trim().split(/ +/)[0];
  if (value === undefined) return undefined;
  return value === 'unlimited' ? UNLIMITED : Number(value);
}

/**
 * Returns the bytes of IP traffic from /proc/self/net/netstat, which has a line of names and a line
 * of values. As in Go's library, the numbers cover the whole network namespace.
 */
export function ipOctets(netstat: string): { received: number; sent: number } | undefined {
  const [names = [], values = []] = netstat
    .split('\n')
    .filter((line) => line.startsWith('IpExt: '))
    .map((line) => line.split(' '));
  const received = Number(values[names.indexOf('InOctets')]);
  const sent = Number(values[names.indexOf('OutOctets')]);
  return Number.isNaN(received) || Number.isNaN(sent) ? undefined : { received, sent };
}
