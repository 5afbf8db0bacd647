import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { nodeClock } from '../time/node-clock.js';

export interface HostAddresses {
  /** Empty if the name does not resolve in time. */
  readonly addresses: readonly string[];
  /** Whether this machine has one of them, so that a server here can listen on it. */
  readonly isLocal: boolean;
}

/** @param host a name, or an IP address without brackets */
export async function hostAddresses(host: string, timeoutMillis: number): Promise<HostAddresses> {
  const addresses = await new Promise<string[]>((resolve) => {
    const timer = nodeClock.setTimer(timeoutMillis, () => resolve([]));
    lookup(host, { all: true })
      .then(
        (found) => resolve(found.map(({ address }) => address)),
        () => resolve([]),
      )
      .finally(() => timer.cancel());
  });
  const own = Object.values(networkInterfaces()).flatMap((list = []) =>
    list.map(({ address }) => address),
  );
  const isLocal = addresses.some(
    (address) => /^(127\.|0\.0\.0\.0$|::1?$)/.test(address) || own.includes(address),
  );
  return { addresses, isLocal };
}
