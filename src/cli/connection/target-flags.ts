/**
 * The flags with which a printed command reaches the cluster of the running one. They name it even if
 * a variable or the default has, because the next shell may have other variables.
 */

import { resolve } from 'node:path';
import { emptiedIn, etcdkitLine, variableOf } from '../../base/command-variables.js';
import { repeatedValue } from '../../base/flags/secret-flags.js';
import { contextNameIn } from '../../tools/sources/endpoint-text.js';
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

function namesCluster(flags: readonly string[]): boolean {
  return [...ADDRESS_FLAGS, 'context'].some((name) => flags.includes(name));
}

/** Returns the connection flags of a command line, and those that its variables stand for. */
export function targetFlags({ flags, given }: CommandLine, environment: Environment): string[] {
  const ofShell = CONNECTION_FLAGS.filter((name) => environment[variableOf(name)]);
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

/** Returns a command line that has the cluster of `--to` as its own, with the login that that had. */
export function atTarget({ flags, given }: CommandLine): CommandLine {
  const context = contextNameIn(String(flags.to));
  const isOwnLogin = context === undefined && !namesCluster([...given]);
  const ofFirst = [
    'to',
    ...ADDRESS_FLAGS,
    'context',
    ...(isOwnLogin ? [] : ['user', 'cert', 'key']),
  ];
  const dropped = context === undefined ? ofFirst : [...ofFirst, ...CONNECTION_FLAGS];
  const kept = [...given].filter((name) => !dropped.includes(name));
  if (context !== undefined)
    return { flags: { ...flags, context }, given: new Set([...kept, 'context']) };
  return withEndpoints({ flags, given: new Set(kept) }, String(flags.to));
}

/** What a typed line has taken from its shell or its batch, and what its correction must repeat. */
export interface Surroundings {
  readonly emptied: readonly string[];
  /** The flags that name the cluster. There are none for the default endpoint. */
  readonly target: readonly string[];
}

export const NO_SURROUNDINGS: Surroundings = { emptied: [], target: [] };

/** @param batch the command line of `batch`, if that runs the typed line */
export function surroundingsOf(environment: Environment, batch?: CommandLine): Surroundings {
  const ofBatch = batch ? typedFlags(batch) : [];
  const address = ADDRESS_FLAGS.filter((name) => environment[variableOf(name)]);
  const flags = Object.fromEntries(address.map((name) => [name, environment[variableOf(name)]]));
  const ofShell = namesCluster([...(batch?.given ?? [])])
    ? []
    : typedFlags({ flags, given: new Set(address) });
  return { emptied: emptiedIn(environment), target: [...ofShell, ...ofBatch] };
}

/**
 * Returns `etcdkit` with the surroundings of a typed line, quoted. The line's own words follow.
 * @param typed the names of its flags
 */
export function programText(typed: readonly string[], { emptied, target }: Surroundings): string {
  const isTyped = (word: string): boolean => typed.some((name) => word.startsWith(`--${name}=`));
  return etcdkitLine(namesCluster(typed) ? [] : target.filter((word) => !isTyped(word)), emptied);
}

/** Returns the flags that say how the cluster's objects are read. */
export function objectFlags(input: CommandLine): string[] {
  return givenFlags(input, ['encryption-provider-config', 'registry-prefix', 'kubeconfig']);
}
