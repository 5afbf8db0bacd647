import { boolFlag, type Flags, valueFlag } from '../args/flags.js';

/**
 * Returns the server's flags in the form in which commands declare their flags. Flags that the
 * server ignores are omitted.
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
