import { createRequire } from 'node:module';

let tls: typeof import('node:tls') | undefined;

/**
 * Returns the module `node:tls`. The module is loaded on the first call, because most commands need
 * no TLS, and loading the module takes longer than running such a command.
 */
export function nodeTls(): typeof import('node:tls') {
  tls ??= createRequire(import.meta.url)('node:tls') as typeof import('node:tls');
  return tls;
}
