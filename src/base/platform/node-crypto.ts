import { createRequire } from 'node:module';

let crypto: typeof import('node:crypto') | undefined;

/** Loads `node:crypto` when it is first needed. A client without TLS starts faster without it. */
export function nodeCrypto(): typeof import('node:crypto') {
  crypto ??= createRequire(import.meta.url)('node:crypto') as typeof import('node:crypto');
  return crypto;
}
