import { type CommandLine, givenFlags } from '../frame/args/flag-set.js';
import { UNPACK_FLAGS } from './source-flags.js';

/**
 * Returns the flags with which another command reads the same sources, for a command line that is
 * printed as advice. The caller quotes them for the shell.
 * @param names default: those of `--from`
 */
export function sourceWords(
  input: CommandLine,
  names: readonly string[] = Array.isArray(input.flags.from) ? input.flags.from : [],
): string[] {
  const others = givenFlags(input, [...Object.keys(UNPACK_FLAGS), 'wal-dir']);
  return [...names.map((name) => `--from=${name}`), ...others];
}
