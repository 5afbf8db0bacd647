import { type CommandLine, givenFlags } from '../args/flag-set.js';
import { UNPACK_FLAGS } from './source-flags.js';

/**
 * Returns the flags that make another command read the same sources as this one. They go into
 * command lines that are printed as advice, and the caller quotes them for the shell.
 * @param names the paths or URLs of the sources; default: the values of `--from`
 */
export function sourceWords(
  input: CommandLine,
  names: readonly string[] = Array.isArray(input.flags.from) ? input.flags.from : [],
): string[] {
  const others = givenFlags(input, [...Object.keys(UNPACK_FLAGS), 'wal-dir']);
  return [...names.map((name) => `--from=${name}`), ...others];
}
