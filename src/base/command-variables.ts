/**
 * As in etcdctl, a flag is refused in a shell that has its ETCDCTL_* variable. A command that is
 * printed for the user therefore begins by emptying such variables. It does not unset them, so that
 * the commands which it prints in turn can do the same.
 */

import { shellWord } from './shell-word.js';

/** Returns the variable that sets a flag: `command-timeout` -> `ETCDCTL_COMMAND_TIMEOUT`. */
export function variableOf(flag: string): string {
  return `ETCDCTL_${flag.toUpperCase().replaceAll('-', '_')}`;
}

export const LOGIN_VARIABLES = ['user', 'password', 'auth-jwt-token'].map(variableOf);
const CERTIFICATE = ['cert', 'key'].map(variableOf);
const ENDPOINTS = variableOf('endpoints');

/** The ETCDCTL_* variables of a shell by name, and whether a command may use the value of each. */
export type ShellVariables = Readonly<Record<string, boolean>>;

export function variablesIn(
  environment: Readonly<Record<string, string | undefined>>,
): ShellVariables {
  const own = Object.entries(environment).filter(([name]) => name.startsWith(variableOf('')));
  return Object.fromEntries(own.map(([name, value]) => [name, Boolean(value)]));
}

export function hasLogin(variables: ShellVariables): boolean {
  return LOGIN_VARIABLES.some((name) => variables[name]);
}

/** Returns the variables for a command that must not send the login that is in them. */
export function withoutLogin(variables: ShellVariables): ShellVariables {
  const login = LOGIN_VARIABLES.filter((name) => name in variables);
  return { ...variables, ...Object.fromEntries(login.map((name) => [name, false])) };
}

/** Returns the variables that {@link etcdkitLine} may empty for a command with these flags. */
export function emptiedFor(flags: readonly string[]): string[] {
  return [...conflictsOf(flags), ...LOGIN_VARIABLES];
}

function conflictsOf(flags: readonly string[]): string[] {
  // Discovery raises no error, but its records would take the place of the endpoints.
  return [...flags, ...(flags.includes('endpoints') ? ['discovery-srv'] : [])].map(variableOf);
}

/**
 * Returns the line that runs `etcdkit` with these arguments in a shell that has `variables`. It
 * reaches the same members from a shell without them.
 * @param words a flag and its value are one word, as in `--endpoints=HOST:PORT`
 */
export function etcdkitLine(words: readonly string[], variables: ShellVariables): string {
  const options = words.includes('--') ? words.slice(0, words.indexOf('--')) : words;
  const flags = options.flatMap((word) => /^--([^=]+)/.exec(word)?.[1] ?? []);
  const conflicts = conflictsOf(flags);
  const emptied = Object.keys(variables).filter(
    (name) => conflicts.includes(name) || (LOGIN_VARIABLES.includes(name) && !variables[name]),
  );
  // A context takes a login from variables only if a variable names the cluster too.
  const needsVariable =
    flags.includes('context') &&
    ENDPOINTS in variables &&
    [...LOGIN_VARIABLES, ...CERTIFICATE].some((name) => variables[name] && !emptied.includes(name));
  const moved = needsVariable ? options.find((word) => word.startsWith('--endpoints=')) : undefined;
  const settings = emptied.map((name) =>
    name === ENDPOINTS && moved
      ? `${name}=${shellWord(moved.replace('--endpoints=', ''))}`
      : `${name}=`,
  );
  const own = words.filter((word) => word !== moved).map(shellWord);
  return [...settings, 'etcdkit', ...own].join(' ');
}
