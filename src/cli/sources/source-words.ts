import { UNPACK_FLAGS } from './source-flags.js';

interface CommandLine {
  readonly flags: Readonly<Record<string, unknown>>;
  readonly given: ReadonlySet<string>;
}

/**
 * Returns the flags with which another command reads the same sources. They are not quoted.
 * @param names default: those of `--from`
 */
export function sourceWords(
  { flags, given }: CommandLine,
  names: readonly string[] = Array.isArray(flags.from) ? flags.from : [],
): string[] {
  const others = [...Object.keys(UNPACK_FLAGS), 'wal-dir'].filter((name) => given.has(name));
  return [
    ...names.map((name) => `--from=${name}`),
    ...others.map((name) => `--${name}=${flags[name]}`),
  ];
}
