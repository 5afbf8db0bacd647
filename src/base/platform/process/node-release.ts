import { IS_NODE } from '../system.js';

/**
 * The first release that package.json accepts. In earlier ones `process.exit` can hang for ever: it
 * waits for V8's background threads, and they for a garbage collection (nodejs/node#54918).
 */
const OLDEST = [26, 15, 1];

/**
 * Returns why this runtime cannot run the program, or undefined if it can. npm only warns of an older
 * Node.js, on which a command may fail half-way, or never end.
 */
export function runtimeObstacle(): string | undefined {
  const found = process.versions.node;
  const numbers = found.split('.').map((part) => Number.parseInt(part, 10));
  const differences = OLDEST.map((needed, at) => (numbers[at] ?? 0) - needed);
  const isOlder = (differences.find((difference) => difference !== 0) ?? 0) < 0;
  if (!IS_NODE || !isOlder) return undefined;
  return `etcdkit needs Node.js ${OLDEST.join('.')} or later, but ${process.execPath} is ${found}`;
}
