import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';

const ROUTES = '/proc/net/route';
/** Destination and mask of the default route. */
const ANY = '00000000';

/**
 * Returns the IPv4 address of the interface that has the default route.
 * @throws Error with etcd's text if there is no default route, or the interface has no IPv4 address
 */
export function defaultHost(): string {
  const [, ...lines] = readRoutes().split('\n');
  const routes = lines.map((line) => line.split('\t'));
  const route = routes.find(([, to, , , , , , mask]) => to === ANY && mask === ANY);
  if (route === undefined) throw new Error('could not find default route');
  const addresses = networkInterfaces()[route[0] ?? ''] ?? [];
  const address = addresses.find(({ family }) => family === 'IPv4');
  if (address === undefined) throw new Error('could not find default host');
  return address.address;
}

function readRoutes(): string {
  try {
    return readFileSync(ROUTES, 'latin1');
  } catch {
    // The file exists only on Linux. etcd finds no default host on other systems either.
    return '';
  }
}
