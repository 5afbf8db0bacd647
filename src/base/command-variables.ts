/**
 * Builds every command of etcdkit that is printed for the user. Such a line may be pasted into a shell
 * whose ETCDCTL_* variables name another cluster, so it has to name its own: with the flags of
 * `cli/connection/target-flags.ts`, or, if it repeats what the user has typed, with the variables that
 * the typed line had.
 */

import { shellWord } from './shell-word.js';
import { withoutUrlSecrets } from './url-secrets.js';

/** Returns the variable that sets a flag: `command-timeout` -> `ETCDCTL_COMMAND_TIMEOUT`. */
export function variableOf(flag: string): string {
  return `ETCDCTL_${flag.toUpperCase().replaceAll('-', '_')}`;
}

const ADDRESSES = ['endpoints', 'discovery-srv'].map(variableOf);
const LOGIN = ['user', 'password', 'auth-jwt-token'].map(variableOf);
const ACCESS = [...['cacert', 'cert', 'key'].map(variableOf), ...LOGIN];

/** The variables that a command line sets for itself. An empty one counts as unset. */
export type ShellVariables = Readonly<Record<string, string>>;

type Environment = Readonly<Record<string, string | undefined>>;

/**
 * Returns the variables for a line that repeats the running command: those that name its cluster, and
 * those that were emptied for it. Either may have been set for that one command only.
 */
export function repeatedVariables(environment: Environment): ShellVariables {
  const repeated = Object.entries(environment).filter(
    ([name, value]) => ADDRESSES.includes(name) || (ACCESS.includes(name) && value === ''),
  );
  return Object.fromEntries(repeated.map(([name, value = '']) => [name, withoutUrlSecrets(value)]));
}

/** Returns the variables for a line that must not send the shell's login. */
export function withoutLogin(environment: Environment): ShellVariables {
  return Object.fromEntries(LOGIN.filter((name) => environment[name]).map((name) => [name, '']));
}

/**
 * Returns the first words of a line, for a caller that writes the others itself. They are quoted.
 * @param flags the names of its flags, without dashes. Each takes the place of its variable
 */
export function etcdkitWords(flags: Iterable<string>, variables: ShellVariables): string[] {
  const replaced = [...flags].map(variableOf);
  const settings = Object.entries(variables)
    .filter(([name]) => !replaced.includes(name))
    .map(([name, value]) => `${name}=${value && shellWord(value)}`);
  return [...settings, 'etcdkit'];
}

/** Returns the line that runs `etcdkit` with these arguments. */
export function etcdkitLine(words: readonly string[], variables: ShellVariables = {}): string {
  return [...etcdkitWords([], variables), ...words.map(shellWord)].join(' ');
}
