/**
 * Under the name `etcdkit`, `--endpoints` wins over ETCDCTL_ENDPOINTS, so that a printed command works
 * in any shell. The shell's certificates and login belong to the cluster that its variables name. They
 * count only if the flag names members of that cluster.
 */

import { variableOf } from '../../base/command-variables.js';
import { defaultValues } from '../../base/flags/flag-set.js';
import { CONNECTION_FLAGS, GLOBAL_FLAGS, USER_FLAGS } from '../catalog/global-flags.js';
import type { Terminal } from '../terminal/terminal.js';
import type { EnvironmentTarget } from './environment.js';

const ADDRESSES = ['endpoints', 'discovery-srv'];
const CLUSTER_FLAGS = [...new Set([...CONNECTION_FLAGS, ...USER_FLAGS])];

/** What the variables say about a cluster whose address a flag has replaced. */
export interface ShellCluster {
  /** The variables of its address. */
  readonly address: readonly string[];
  /** Its other variables that the command would use: for TLS and the login. */
  readonly access: readonly string[];
  /** The command's flags without those that were typed for the other address. */
  readonly flags: Pick<EnvironmentTarget, 'values' | 'given'>;
}

/** Returns undefined unless both flags and variables give an address. */
export function shellCluster(
  values: Readonly<Record<string, unknown>>,
  typed: ReadonlySet<string>,
  environment: Terminal['environment'],
): ShellCluster | undefined {
  const isSet = (name: string): boolean => Boolean(environment[variableOf(name)]);
  if (!ADDRESSES.some(isSet) || !ADDRESSES.some((name) => typed.has(name))) return undefined;
  const defaults: Record<string, unknown> = defaultValues(GLOBAL_FLAGS);
  const reset = Object.fromEntries(CLUSTER_FLAGS.map((name) => [name, defaults[name]]));
  // `--user NAME` may take its password from the variable.
  const isUsed = (name: string): boolean => name === 'user' || !typed.has(name);
  const access = CLUSTER_FLAGS.filter((name) => !ADDRESSES.includes(name) && isUsed(name));
  return {
    address: ADDRESSES.filter(isSet).map(variableOf),
    access: access.filter(isSet).map(variableOf),
    flags: { values: { ...values, ...reset }, given: new Set() },
  };
}
