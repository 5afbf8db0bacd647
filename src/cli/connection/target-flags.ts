/**
 * The flags with which a printed command reaches the cluster of the running one. They name it even if
 * a variable or the default has, because the next shell may have other variables.
 */

import { resolve } from 'node:path';
import { variableOf } from '../../base/command-variables.js';
import { repeatedValue } from '../../base/flags/secret-flags.js';
import { type CommandLine, givenFlags } from '../args/flag-set.js';
import {
  ADDRESS_FLAGS,
  CONNECTION_FLAGS,
  CONTEXT_FLAGS,
  GLOBAL_FLAGS,
} from '../catalog/global-flags.js';
import type { Terminal } from '../terminal/terminal.js';

type Environment = Terminal['environment'];

const FLAGS = [...Object.keys(CONTEXT_FLAGS), ...CONNECTION_FLAGS];
/** The next shell may be in another directory too. */
const PATH_FLAGS = ['contexts-file', 'static-pod', 'cacert', 'cert', 'key'];

/** Returns the connection flags of a command line, and those that its variables stand for. */
export function targetFlags({ flags, given }: CommandLine, environment: Environment): string[] {
  const ofShell = CONNECTION_FLAGS.filter((name) => environment[variableOf(name)]);
  const namesCluster = (names: readonly string[]): boolean =>
    [...ADDRESS_FLAGS, 'context'].some((name) => names.includes(name));
  // If flags name the cluster, the variables may be of another one, and a context may not take them.
  const isShellInDoubt =
    given.has('context') || (namesCluster([...given]) && namesCluster(ofShell));
  const taken = isShellInDoubt ? [] : ofShell.filter((name) => !given.has(name));
  const values = Object.fromEntries(taken.map((name) => [name, environment[variableOf(name)]]));
  const names = [...given, ...taken];
  return typedFlags({
    flags: { ...flags, ...values },
    given: new Set(namesCluster(names) ? names : [...names, 'endpoints']),
  });
}

/** Returns only the connection flags that were typed, without a password. */
export function typedFlags({ flags, given }: CommandLine): string[] {
  const paths = PATH_FLAGS.filter((name) => flags[name]).map((name) => [
    name,
    resolve(String(flags[name])),
  ]);
  const user = repeatedValue(GLOBAL_FLAGS.user, flags.user);
  return givenFlags({ flags: { ...flags, ...Object.fromEntries(paths), user }, given }, FLAGS);
}

/** Returns a command line that names the cluster at these endpoints, such as those of `--from`. */
export function withEndpoints({ flags, given }: CommandLine, endpoints: string): CommandLine {
  return { flags: { ...flags, endpoints }, given: new Set([...given, 'endpoints']) };
}

/** Returns the flags that say how the cluster's objects are read. */
export function objectFlags(input: CommandLine): string[] {
  return givenFlags(input, ['encryption-provider-config', 'registry-prefix', 'kubeconfig']);
}
