/**
 * As in etcdctl, each global flag can also be set by an environment variable, such as
 * ETCDCTL_ENDPOINTS for `--endpoints`. This file reads those variables, and prints the resulting
 * settings for `--debug`.
 */

import { variableOf } from '../../base/command-variables.js';
import type { Flag, Flags } from '../../base/flags/declaration.js';
import { assignFlag } from '../../base/flags/flag-set.js';
import { isSameValue, maskedValue, maskedVariable } from '../../base/flags/secret-flags.js';
import { formatGoMillis } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import { ADDRESS_FLAGS, OWN_GLOBAL_FLAGS, USER_FLAGS } from '../catalog/global-flags.js';
import { CommandFailure, ExitCode } from '../exit.js';

const PREFIX = 'ETCDCTL_';
/** Earlier releases of etcdctl knew this variable, so its value is known to be no secret. */
const API_CHOICE = /^ETCDCTL_API=[23]$/;

/** The flags that {@link applyEnvironment} reads and sets. */
export interface EnvironmentTarget {
  /** The flags that variables can set: the global flags and the flags of the command's group. */
  readonly flags: Flags;
  readonly values: Record<string, unknown>;
  /**
   * Names of the flags that the command line sets. {@link applyEnvironment} adds the flags that it
   * sets from variables.
   */
  readonly given: Set<string>;
}

/**
 * Returns the variables that `etcdkit` passes over without a word, unlike etcdctl:
 * - ETCDCTL_API=3, which asks for what happens anyway. Cron would mail the warning after every run.
 * - One whose flag is typed.
 * - An empty login, and any empty one if a flag names the cluster. Otherwise a script may have emptied
 *   ETCDCTL_ENDPOINTS by mistake, and would reach the default endpoint.
 */
export function overruledVariables(
  environment: Readonly<Record<string, string | undefined>>,
  { flags, values, given }: EnvironmentTarget,
): string[] {
  const namesCluster = [...ADDRESS_FLAGS, 'context'].some((name) => given.has(name));
  const mayBeEmpty = (name: string): boolean =>
    namesCluster || USER_FLAGS.some((each) => each === name);
  const overruled = Object.keys(flags)
    .filter((name) => given.has(name) || (environment[variableOf(name)] === '' && mayBeEmpty(name)))
    .map(variableOf);
  const { ETCDCTL_API: api, ETCDCTL_USER: login } = environment;
  if (api === '3') overruled.push('ETCDCTL_API');
  // The shell's password is that of the shell's user.
  if (login && given.has('user') && !namesShellUser(values, login))
    overruled.push(variableOf('password'));
  return overruled;
}

/** A printed command has the name of its user, and takes the password from the shell if that can be. */
export function takeShellLogin(
  environment: Readonly<Record<string, string | undefined>>,
  { flags, values, given }: EnvironmentTarget,
): void {
  const login = environment.ETCDCTL_USER;
  if (login && flags.user && given.has('user') && !values.password && namesShellUser(values, login))
    assignFlag(values, given, 'user', flags.user, login);
}

function namesShellUser({ user }: EnvironmentTarget['values'], login: string): boolean {
  return isSameValue(user, login.split(':')[0]);
}

function flagOf(variable: string, flags: Flags): string | undefined {
  const name = variable.slice(PREFIX.length).toLowerCase().replaceAll('_', '-');
  if (Object.hasOwn(OWN_GLOBAL_FLAGS, name)) return undefined;
  return Object.hasOwn(flags, name) && variableOf(name) === variable ? name : undefined;
}

/**
 * Sets flags from ETCDCTL_* variables. A value that cannot be parsed is ignored silently, as in
 * etcdctl. An unknown or empty variable only causes a warning: many scripts still set
 * ETCDCTL_API=3, which etcdctl has not recognized since 3.6.
 * @param known variables that the command reads itself
 * @throws CommandFailure if both a variable and its flag are set, even if the variable is empty
 */
export function applyEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
  target: EnvironmentTarget,
  logger: Logger,
  known: readonly string[],
): void {
  const givenByUser = new Set(target.given);
  for (const [variable, value = ''] of Object.entries(environment)) {
    if (!variable.startsWith(PREFIX) || known.includes(variable)) continue;
    const name = flagOf(variable, target.flags);
    if (name !== undefined && givenByUser.has(name)) throw shadowed(variable, logger);
    const flag = name === undefined ? undefined : target.flags[name];
    if (name === undefined || flag === undefined || value === '') {
      const setting = `${variable}=${value}`;
      logger.warn('unrecognized environment variable', {
        'environment-variable': API_CHOICE.test(setting)
          ? setting
          : maskedVariable(variable, value),
      });
      continue;
    }
    try {
      assignFlag(target.values, target.given, name, flag, value);
    } catch {
      // The value cannot be parsed: keep the default, as documented above.
    }
  }
}

function shadowed(variable: string, logger: Logger): CommandFailure {
  logger.fatal(
    'conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))',
    { 'environment-variable': variable },
  );
  return new CommandFailure(ExitCode.Error);
}

/**
 * Returns the output of `--debug`: every flag as the variable that would set it, sorted by name.
 * Unlike in etcdctl, passwords and tokens are masked.
 */
export function debugLines(values: Readonly<Record<string, unknown>>, flags: Flags): string {
  return Object.entries(flags)
    .filter(([name]) => !Object.hasOwn(OWN_GLOBAL_FLAGS, name))
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([name, flag]) => `${variableOf(name)}=${shown(values[name], flag)}\n`)
    .join('');
}

function shown(value: unknown, flag: Flag): string {
  if (Array.isArray(value)) return `[${maskedValue(flag, value)}]`;
  return flag.kind === 'duration' ? formatGoMillis(Number(value)) : maskedValue(flag, value);
}
