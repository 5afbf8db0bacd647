/** Turns the flags of `context set` into the changes that `ContextsFile.change` stores. */

import { resolve } from 'node:path';
import type { Flags } from '../../base/flags/declaration.js';
import { hasPrivateKey } from '../../base/private-keys.js';
import { hasUrlSecret } from '../../base/url-secrets.js';
import { EMPTY_HINT } from '../args/empty-values.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { ADDRESS_FLAGS } from '../catalog/global-flags.js';
import { badArguments } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';
import {
  BACKUPS,
  CONTEXT_SETTINGS,
  type Context,
  IN_HOME,
  isPath,
  PROMETHEUS_CREDENTIALS,
} from './contexts-file.js';

/** The path that a shell passes for `<(command)`. It is valid only while this process runs. */
const PIPE_PATH = /^\/(dev|proc\/self)\/fd\//;

/**
 * Returns the new value of each setting that changes, with undefined for one that is removed. Warns
 * about flags that will not have the effect that the user expects.
 * @param ownSettings the flags of `context set` itself, which are stored beside the global flags
 * @throws CommandFailure if a value cannot be stored
 */
export function contextChanges(
  { flags, given, givenEmpty }: ParsedArguments<Flags>,
  ownSettings: readonly string[],
  terminal: Terminal,
): Partial<Context> {
  const ignored = [...given].find((flag) => flag === 'auth-jwt-token' || flag.includes('timeout'));
  if (ignored !== undefined) terminal.error(`Warning: a context does not store --${ignored}\n`);
  if (givenEmpty.has('endpoints')) {
    throw badArguments('--endpoints must not be empty', { hint: EMPTY_HINT });
  }
  const settings = [...CONTEXT_SETTINGS, ...ownSettings]
    .filter((setting) => given.has(setting))
    .map((setting) => [setting, flags[setting] as Context[string]] as const);
  for (const [setting, value] of settings) {
    if (!isPath(setting, value) || !PIPE_PATH.test(String(value))) continue;
    terminal.error(
      `Warning: --${setting} names a pipe of this command; a context stores only its name\n`,
    );
  }
  const changes: Record<string, Context[string] | undefined> = {};
  for (const setting of outdatedSettings(given)) changes[setting] = undefined;
  for (const [setting, value] of settings) changes[setting] = storedValue(setting, value);
  return changes;
}

/**
 * Returns the stored settings that the given flags make wrong. A new user must not get the former
 * user's password, and a new `--static-pod` must not be overridden by the former `endpoints`.
 */
function outdatedSettings(given: ReadonlySet<string>): string[] {
  const hasNewAddress = ADDRESS_FLAGS.some((setting) => given.has(setting));
  return [...(given.has('user') ? ['password'] : []), ...(hasNewAddress ? ADDRESS_FLAGS : [])];
}

/** Returns the changes that remove a credential of Prometheus, if its URL or its kind is replaced. */
export function outdatedPrometheus(
  stored: Context | undefined,
  changes: Partial<Context>,
): Partial<Context> {
  const hasMoved =
    stored?.prometheus && 'prometheus' in changes && changes.prometheus !== stored.prometheus;
  if (!hasMoved && !PROMETHEUS_CREDENTIALS.some((setting) => changes[setting])) return {};
  return Object.fromEntries(PROMETHEUS_CREDENTIALS.map((setting) => [setting, undefined]));
}

/** Returns undefined for an empty value, which removes the setting. */
function storedValue(setting: string, value: Context[string]): Context[string] | undefined {
  if (setting === BACKUPS) return storedBackupLocations(value as readonly string[]);
  if (value === '') return undefined;
  return isPath(setting, value) ? storedPath(String(value)) : value;
}

/**
 * Makes a path absolute, because the context will be used from other directories. A path that
 * begins with `~/` is stored as it is, and expanded when it is read: a shell does not expand the
 * tilde in `--backups=~/etcd`.
 */
function storedPath(path: string): string {
  if (hasPrivateKey(path)) throw badArguments('a private key is given where a path belongs');
  return IN_HOME.test(path) ? path : resolve(path);
}

/** @throws CommandFailure */
function storedBackupLocations(locations: readonly string[]): string[] | undefined {
  if (locations.join() === '') return undefined;
  if (locations.includes(''))
    throw badArguments('--backups must not be empty', { hint: EMPTY_HINT });
  // `context list` and warnings print the URL, and would reveal credentials in it.
  if (locations.some(hasUrlSecret))
    throw badArguments('the URL of --backups must not contain credentials');
  return locations.map((each) => (each.includes('://') ? each : storedPath(each)));
}
