import { resolve } from 'node:path';

/*
 * Sorts the user's flags for a real etcd. Releases differ in their flags, so etcd itself judges all
 * those that the test cluster need not know.
 */

/** The test cluster gives these their effect. It has the ports, and writes the log. */
const FOR_CLUSTER =
  /^(name|data-dir|wal-dir|(listen|advertise)-client-urls|initial-cluster-token|log-(level|outputs?|format|rotation-config-json)|enable-log-rotation|config-file|version|help|h)$/;
const FOR_BOTH =
  /^(auto-tls|(cert|key|trusted-ca)-file|client-cert-auth|auth-token|listen-metrics-urls)$/;

const REFUSALS: readonly [names: RegExp, reason: string][] = [
  [
    /^((listen|initial-advertise)-peer-urls|initial-cluster(-state)?|force-new-cluster|(discovery|proxy|peer)(-.*)?)$/,
    'its members reach only each other, through private sockets',
  ],
  [/^listen-client-http-urls$/, 'faults would not reach those clients'],
  [/^client-cert-allowed-hostname$/, 'the faults could not connect to it'],
  [/^logger$/, 'its log is read as JSON; --log-format chooses how it is shown'],
];

export interface SortedFlags {
  /** For `TestSettings`. */
  readonly forCluster: readonly string[];
  readonly forEtcd: readonly string[];
}

/** @throws Error if a flag cannot be used */
export function sortFlags(words: readonly string[]): SortedFlags {
  const forCluster: string[] = [];
  const forEtcd: string[] = [];
  for (const [name, value] of namesAndValues(words)) {
    const [, reason] = REFUSALS.find(([names]) => names.test(name)) ?? [];
    if (reason !== undefined)
      throw new Error(`--${name} cannot be used with a real etcd: ${reason}`);
    const flag = value === undefined ? `--${name}` : `--${name}=${value}`;
    if (FOR_CLUSTER.test(name) || FOR_BOTH.test(name)) forCluster.push(flag);
    if (FOR_CLUSTER.test(name)) continue;
    forEtcd.push(value ? `--${name}=${withAbsolutePaths(name, value)}` : flag);
  }
  return { forCluster, forEtcd };
}

/** A word that is no flag is the value of the flag before it. */
function namesAndValues(words: readonly string[]): [name: string, value: string | undefined][] {
  const flags: [string, string | undefined][] = [];
  for (const word of words) {
    const [, name, value] = /^--?([a-z][^=]*)(?:=(.*))?$/s.exec(word) ?? [];
    const last = flags.at(-1);
    if (name !== undefined) flags.push([name, value]);
    else if (last !== undefined && last[1] === undefined) last[1] = word;
    else throw new Error(`'${word}' is not a valid flag`);
  }
  return flags;
}

/** A member works in a directory of its own, and the user's paths are relative to this one. */
function withAbsolutePaths(name: string, value: string): string {
  if (name.endsWith('-file')) return resolve(value);
  if (name !== 'auth-token') return value;
  return value.replace(/(?<=,(?:pub|priv)-key=)[^,]+/g, (path) => resolve(path));
}
