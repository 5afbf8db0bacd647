/**
 * Builds every command of etcdkit that is printed for the user. Such a line may be pasted into a shell
 * whose ETCDCTL_* variables name another cluster, so it names its own with the flags of
 * `cli/connection/target-flags.ts`. It sets a variable only to empty it: an address in a variable would
 * get the login of that shell.
 */

import { shellWord } from './shell-word.js';

/** Returns the variable that sets a flag: `command-timeout` -> `ETCDCTL_COMMAND_TIMEOUT`. */
export function variableOf(flag: string): string {
  return `ETCDCTL_${flag.toUpperCase().replaceAll('-', '_')}`;
}

const LOGIN = ['user', 'password', 'auth-jwt-token'].map(variableOf);
const CLUSTER = [
  ...['endpoints', 'discovery-srv', 'cacert', 'cert', 'key'].map(variableOf),
  ...LOGIN,
];

type Environment = Readonly<Record<string, string | undefined>>;

/** Returns the variables that were emptied for the running command, for a line that repeats it. */
export function emptiedIn(environment: Environment): string[] {
  return CLUSTER.filter((name) => environment[name] === '');
}

/** Returns the variables that a line must empty, so that it does not send the shell's login. */
export function loginVariables(environment: Environment): string[] {
  return LOGIN.filter((name) => environment[name]);
}

/**
 * Returns the line that runs `etcdkit` with these arguments.
 * @param emptied the variables that it must not use
 */
export function etcdkitLine(words: readonly string[], emptied: readonly string[] = []): string {
  return [...emptied.map((name) => `${name}=`), 'etcdkit', ...words.map(shellWord)].join(' ');
}
