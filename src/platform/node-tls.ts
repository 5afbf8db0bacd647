import { createRequire } from 'node:module';

let tls: typeof import('node:tls') | undefined;

/**
 * Returns the module `node:tls`. It is loaded by the first call, because most commands need no TLS
 * and loading it takes longer than running such a command.
 */
export function nodeTls(): typeof import('node:tls') {
  tls ??= createRequire(import.meta.url)('node:tls') as typeof import('node:tls');
  return tls;
}
