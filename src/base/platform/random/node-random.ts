import { nodeCrypto } from '../node-crypto.js';
import type { Random } from './random.js';

/** The random source of Node.js. `bytes` is suitable for secrets; `float` and `integer` are not. */
export const nodeRandom: Random = {
  float: () => Math.random(),
  integer: (bound) => Math.floor(Math.random() * bound),
  bytes: (count) => nodeCrypto().randomBytes(count),
};
