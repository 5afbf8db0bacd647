import { type ClientList, loadsBetween } from '../../../../client/client-loads.js';
import { clientHost } from '../../../../protocol/net/address-set.js';
import type { ClientGroup } from '../facts.js';

/** For each figure, this many of the groups with the highest values are kept. */
const MAX_GROUPS = 3;
const FIGURES = [
  'timeShare',
  'requestsPerSecond',
  'bytesPerSecond',
  'watchers',
  'heldBytes',
] as const;

/** Adds up the connections of each user, or else certificate, or else host; returns the largest. */
export function clientGroups(before: ClientList, after: ClientList): ClientGroup[] {
  const groups = new Map<string, ClientGroup>();
  for (const load of loadsBetween(before, after)) {
    const { user, certificate, address } = load;
    const by = user !== '' ? 'user' : certificate !== '' ? 'certificate' : 'address';
    const name = by === 'address' ? clientHost(address) : load[by];
    const known = groups.get(`${by} ${name}`);
    const sum = (figure: (typeof FIGURES)[number]) => load[figure] + (known?.[figure] ?? 0);
    groups.set(`${by} ${name}`, {
      by,
      name,
      address: known?.address ?? address,
      connections: 1 + (known?.connections ?? 0),
      timeShare: sum('timeShare'),
      requestsPerSecond: sum('requestsPerSecond'),
      bytesPerSecond: sum('bytesPerSecond'),
      watchers: sum('watchers'),
      heldBytes: sum('heldBytes'),
    });
  }
  const largest = FIGURES.flatMap((figure) =>
    [...groups.values()].sort((a, b) => b[figure] - a[figure]).slice(0, MAX_GROUPS),
  );
  return [...new Set(largest)];
}
