import { onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../../src/client/client.js';
import type { StartEtcdOptions } from '../../../src/testing.js';
import { PATIENCE_MILLIS, PATIENT_FLAGS } from '../../support/patience.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { startEtcd } from '../../support/start-etcd.js';
import { until } from '../../support/until.js';
import { run } from '../bad-day/scene.js';

export const ALL = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
export const SOURCES = hasRealEtcd ? ['etcdkit', 'etcd'] : ['etcdkit'];

export function clientOf(endpoints: string, options: Partial<ClientOptions> = {}): Client {
  const client = new Client({ endpoints, callTimeoutMillis: PATIENCE_MILLIS, ...options });
  onTestFinished(() => client.close());
  return client;
}

/** Starts a server in this process for the running test. */
export async function startOurs(flags: readonly string[] = [], options: StartEtcdOptions = {}) {
  const etcd = await startEtcd({ flags, ...options });
  onTestFinished(() => etcd.stop());
  return { ...etcd, client: clientOf(etcd.endpoint) };
}

export async function startSource(kind = 'etcdkit') {
  if (kind === 'etcdkit') return startOurs(['--initial-cluster-token=source']);
  const etcd = await startRealEtcd();
  onTestFinished(() => etcd.stop());
  return { endpoint: etcd.endpoint, client: clientOf(etcd.endpoint) };
}

/** Starts a member that follows, and waits until it has a copy. */
export async function startFollower(
  source: string,
  flags: readonly string[] = [],
  options: StartEtcdOptions = {},
) {
  const follower = await startOurs([`--follow=${source}`, ...flags], options);
  await untilHealthy(follower.url);
  return follower;
}

/** Adds the user `root` with the password `pw`, and enables authentication. */
export async function enableLogins({ auth }: Client): Promise<void> {
  await auth.userAdd({ name: 'root', password: 'pw' });
  await auth.userGrantRole('root', 'root');
  await auth.enable();
}

export function untilHealthy(url: string): Promise<void> {
  return until('the member has a copy', async () => (await fetch(`${url}/health`)).ok);
}

/** Waits until the status of a member has a matching error. */
export function untilError(client: Client, pattern: RegExp): Promise<void> {
  return until(`the status has the error ${pattern}`, async () => {
    const { errors } = await client.maintenance.status();
    if (errors.some((error) => pattern.test(error))) return true;
    throw new Error(errors.join());
  });
}

/** Runs a command of etcdkit against an endpoint. */
export function command(endpoint: string, words: string, ...argv: string[]) {
  const patient = PATIENT_FLAGS;
  return run(words, [`--endpoints=${endpoint}`, ...patient, ...argv]);
}

export function promote(endpoint: string, ...argv: string[]) {
  return command(endpoint, 'promote', '--quiet-time=0s', ...argv);
}

/** Collects the events of a watch as `revision:key=value`, and its error. */
export async function watched(client: Client, prefix: string) {
  const seen: string[] = [];
  const rangeEnd = `${prefix.slice(0, -1)}0`;
  const watcher = client.watch.watch({ key: prefix, rangeEnd });
  await watcher.established;
  void (async () => {
    for await (const { events, error } of watcher) {
      for (const { kv } of events) seen.push(`${kv?.modRevision}:${kv?.key}=${kv?.value}`);
      if (error !== undefined) seen.push(error.message);
    }
  })();
  return seen;
}
