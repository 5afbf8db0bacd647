import type { Flags } from '../../../base/flags/declaration.js';

/**
 * Returns the flags of `serve`, without the hidden ones that the server ignores. Completion and the
 * advice after a mistyped command read the flags of all other commands from oclif's manifest, which
 * does not have these. The server's table of flags is large, so it is loaded only when this is
 * called.
 */
export async function serverFlags(): Promise<Flags> {
  const { SERVER_FLAGS } = await import('../../../server/config/flag-table.js');
  return Object.fromEntries(Object.entries(SERVER_FLAGS).filter(([, { hidden }]) => !hidden));
}
