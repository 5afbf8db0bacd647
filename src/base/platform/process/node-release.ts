import { IS_NODE } from '../system.js';

/** The first release that package.json accepts. */
const [MAJOR, MINOR] = [26, 10];

/**
 * Returns why this runtime cannot run the program, or undefined if it can. npm only warns of an older
 * Node.js, on which a command may fail half-way, and a server leaks the certificates of its peers.
 */
export function runtimeObstacle(): string | undefined {
  const found = process.versions.node;
  const [major = 0, minor = 0] = found.split('.').map(Number);
  if (!IS_NODE || major > MAJOR || (major === MAJOR && minor >= MINOR)) return undefined;
  return `etcdkit needs Node.js ${MAJOR}.${MINOR} or later, but ${process.execPath} is ${found}`;
}
