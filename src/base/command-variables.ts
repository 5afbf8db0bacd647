/**
 * As in etcdctl, a flag is refused in a shell that has its ETCDCTL_* variable. A command that is
 * printed for the user must therefore leave those variables behind.
 */

/** Returns the variable that sets a flag: `command-timeout` -> `ETCDCTL_COMMAND_TIMEOUT`. */
export function variableOf(flag: string): string {
  return `ETCDCTL_${flag.toUpperCase().replaceAll('-', '_')}`;
}

/** Returns the names of the ETCDCTL_* variables of a shell. An empty one conflicts too. */
export function variablesIn(environment: Readonly<Record<string, string | undefined>>): string[] {
  return Object.keys(environment).filter((name) => name.startsWith(variableOf('')));
}

/** Variables that raise no conflict with a flag, but would take its place or add to it. */
const RIVALS: Readonly<Record<string, readonly string[]>> = {
  endpoints: ['discovery-srv'],
};

/**
 * Returns the words that run `etcdkit` with these arguments in a shell that has `variables`. They
 * work in a shell without the variables too.
 * @param unwanted flags whose variables must not apply either
 */
export function etcdkitWords(
  words: readonly string[],
  variables: readonly string[],
  unwanted: readonly string[] = [],
): string[] {
  const options = words.includes('--') ? words.slice(0, words.indexOf('--')) : words;
  const flags = options.flatMap((word) => /^--([^=]+)/.exec(word)?.[1] ?? []);
  const unset = [...flags, ...flags.flatMap((flag) => RIVALS[flag] ?? []), ...unwanted]
    .map(variableOf)
    .filter((name, at, all) => variables.includes(name) && all.indexOf(name) === at);
  const env = unset.length === 0 ? [] : ['env', ...unset.flatMap((name) => ['-u', name])];
  return [...env, 'etcdkit', ...words];
}
