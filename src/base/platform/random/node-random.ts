import { createRequire } from 'node:module';
import type { Random } from './random.js';

let crypto: typeof import('node:crypto') | undefined;

/** Loads `node:crypto` when random bytes are first needed. Clients need only random numbers. */
function nodeCrypto(): typeof import('node:crypto') {
  crypto ??= createRequire(import.meta.url)('node:crypto') as typeof import('node:crypto');
  return crypto;
}

/** The random source of Node.js. `bytes` is suitable for secrets; `float` and `integer` are not. */
export const nodeRandom: Random = {
  float: () => Math.random(),
  integer: (bound) => Math.floor(Math.random() * bound),
  bytes: (count) => nodeCrypto().randomBytes(count),
};
