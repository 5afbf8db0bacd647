import { boolFlag, type Flags, valueFlag } from '../args/flags.js';

/**
 * Returns the flags of the server, except ignored ones, in the same form as the flag declarations
 * of commands.
 */
export async function serverFlags(): Promise<Flags> {
  const { FLAG_SPECS } = await import('../../server/config/flag-table.js');
  const specs = FLAG_SPECS.filter(({ kind }) => kind !== 'ignored');
  return Object.fromEntries(
    specs.map(({ name, kind, help, choices }) => {
      if (kind === 'bool') return [name, boolFlag(help)];
      return [name, valueFlag('string', '', help, choices.length === 0 ? {} : { values: choices })];
    }),
  );
}
