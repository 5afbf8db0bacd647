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
/** If one of these was emptied, the shell's value is for another cluster, so it stays empty. */
const CLUSTER_VARIABLES = [
  ...['endpoints', 'discovery-srv', 'cacert'].map(variableOf),
  ...CERTIFICATE,
  ...LOGIN_VARIABLES,
];

/** The ETCDCTL_* variables of a shell by name, and whether a command may use the value of each. */
export type ShellVariables = Readonly<Record<string, boolean>>;

export function variablesIn(
  environment: Readonly<Record<string, string | undefined>>,
): ShellVariables {
  const own = Object.entries(environment).filter(([name]) => name.startsWith(variableOf('')));
  return Object.fromEntries(own.map(([name, value]) => [name, Boolean(value)]));
}

/**
 * Returns the variables for a command that repeats the flags of the running one. It empties only
 * what was emptied for that one, so that both reach the same cluster with the same login.
 */
export function emptiedIn(
  environment: Readonly<Record<string, string | undefined>>,
): ShellVariables {
  return Object.fromEntries(Object.entries(variablesIn(environment)).filter(([, isSet]) => !isSet));
}

export function hasLogin(variables: ShellVariables): boolean {
  return LOGIN_VARIABLES.some((name) => variables[name]);
}

/** Returns the variables for a command that must not send the login that is in them. */
export function withoutLogin(variables: ShellVariables): ShellVariables {
  const login = LOGIN_VARIABLES.filter((name) => name in variables);
  return { ...variables, ...Object.fromEntries(login.map((name) => [name, false])) };
}

/** Returns the variables that are expected to be empty for a command with these flags. */
export function emptiedFor(flags: readonly string[]): string[] {
  return [...conflictsOf(flags), ...LOGIN_VARIABLES];
}

function conflictsOf(flags: readonly string[]): string[] {
  // Discovery raises no error, but its records would take the place of the endpoints.
  return [...flags, ...(flags.includes('endpoints') ? ['discovery-srv'] : [])].map(variableOf);
}

function namesToEmpty(flags: readonly string[], variables: ShellVariables): string[] {
  const conflicts = conflictsOf(flags);
  return Object.keys(variables).filter(
    (name) => conflicts.includes(name) || (CLUSTER_VARIABLES.includes(name) && !variables[name]),
  );
}

/**
 * Returns the first words of a command with these flags, such as `ETCDCTL_ENDPOINTS=` and `etcdkit`,
 * for a caller that writes the others itself.
 * @param flags their names, without dashes
 */
export function etcdkitWords(flags: Iterable<string>, variables: ShellVariables): string[] {
  return [...namesToEmpty([...flags], variables).map((name) => `${name}=`), 'etcdkit'];
}

/**
 * Returns the line that runs `etcdkit` with these arguments in a shell that has `variables`. It
 * reaches the same members from a shell without them.
 * @param words a flag and its value are one word, as in `--endpoints=HOST:PORT`
 */
export function etcdkitLine(words: readonly string[], variables: ShellVariables): string {
  const options = words.includes('--') ? words.slice(0, words.indexOf('--')) : words;
  const flags = options.flatMap((word) => /^--([^=]+)/.exec(word)?.[1] ?? []);
  const emptied = namesToEmpty(flags, variables);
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
