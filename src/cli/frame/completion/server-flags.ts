import type { Flags } from '../../../base/flags/declaration.js';

/** Returns the server's flags, without those that it ignores. Loads them only when it is called. */
export async function serverFlags(): Promise<Flags> {
  const { SERVER_FLAGS } = await import('../../../server/config/flag-table.js');
  return Object.fromEntries(Object.entries(SERVER_FLAGS).filter(([, { hidden }]) => !hidden));
}
