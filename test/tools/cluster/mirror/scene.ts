import { onTestFinished } from 'vitest';
import { nodeRandom } from '../../../../src/base/platform/random/node-random.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { Client, type ClientOptions } from '../../../../src/client/client.js';
import MakeMirror from '../../../../src/commands/make-mirror.js';
import { startEtcd } from '../../../../src/testing.js';
import { KeyMap } from '../../../../src/tools/cluster/mirror/key-map.js';
import { ResumableMirror } from '../../../../src/tools/cluster/mirror/resumable-mirror.js';
import { Side } from '../../../../src/tools/cluster/mirror/side.js';
import { PATIENCE_MILLIS, PATIENT_COMMAND } from '../../../support/patience.js';
import { runCommand } from '../../../support/run-command.js';
import { startSwitchedLink } from '../../../support/switched-link.js';

export const CHECKPOINT = '--checkpoint=mirror';

/** The flags that give clusters the same id, as a restore does. */
export const SAME_ID = [
  '--initial-advertise-peer-urls=http://127.0.0.1:1',
  '--initial-cluster=default=http://127.0.0.1:1',
];

export interface Endpoint {
  readonly endpoint: string;
}

export function clientOf({ endpoint }: Endpoint, options: Partial<ClientOptions> = {}): Client {
  const client = new Client({ endpoints: [endpoint], ...options });
  onTestFinished(() => client.close());
  return client;
}

/** Returns `KEY=VALUE` for each key with the prefix, followed by `@LEASE` if it has one. */
export async function contentsOf(client: Client, prefix = 'a/'): Promise<string[]> {
  const kvs = await client.list(prefix);
  return kvs.map(({ key, value, lease }) => `${key}=${value}${lease === 0n ? '' : `@${lease}`}`);
}

/** Applies `KEY=VALUE`, `KEY=VALUE@LEASE` (puts) or `KEY` (a deletion). */
export async function change(client: Client, ...changes: string[]): Promise<void> {
  for (const [key = '', value, lease = '0'] of changes.map((each) => each.split(/[=@]/))) {
    if (value === undefined) await client.delete(key);
    else await client.put(key, value, { lease: BigInt(lease) });
  }
}

export async function server(flags: readonly string[] = []) {
  const etcd = await startEtcd({ flags });
  onTestFinished(() => etcd.stop());
  const client = clientOf(etcd);
  const revision = async () => (await client.kv.range({ key: 'a/' })).header?.revision ?? 0;
  return {
    etcd,
    client,
    revision,
    endpoint: etcd.endpoint,
    contents: (prefix?: string) => contentsOf(client, prefix),
    change: (...changes: string[]) => change(client, ...changes),
    compact: async () => client.kv.compact({ revision: await revision() }),
  };
}

export async function linkTo({ endpoint }: Endpoint) {
  const link = await startSwitchedLink(endpoint);
  onTestFinished(() => link.close());
  return link;
}

/** Runs the command for the prefix `a/`, unless the flags name another. */
export function makeMirror(from: Endpoint, to: Endpoint, ...flags: string[]) {
  const shared = [`--endpoints=${from.endpoint}`, PATIENT_COMMAND, '--prefix=a/'];
  return runCommand(MakeMirror, [to.endpoint, ...shared, ...flags]);
}

/** Starts a mirror of `a/` with a checkpoint and leases, which a test can stop, unlike a command. */
export function startMirror(from: Endpoint, to: Endpoint) {
  const end = new AbortController();
  const notices: string[] = [];
  const options = {
    clock: nodeClock,
    timeoutMillis: PATIENCE_MILLIS,
    waitsForever: true,
    signal: end.signal,
    notify: (line: string) => notices.push(line),
  };
  const sides = {
    source: new Side('source', clientOf(from), options),
    destination: new Side('destination', clientOf(to), options),
    keys: new KeyMap(Buffer.from('a/'), Buffer.from('a/')),
    checkpointKey: Buffer.from('mirror'),
    withLeases: true,
    random: nodeRandom,
  };
  const abort = (error: unknown): void => end.abort(error);
  const settings = { deletesExtra: true, isOnce: false, maxTxnOps: 128, abort };
  const failure = ResumableMirror.open(sides, settings)
    .then((mirror) => mirror.run())
    .catch(String);
  /** Returns the error that the mirror has ended with. */
  const stop = () => {
    abort('stopped');
    return failure;
  };
  onTestFinished(async () => void (await stop()));
  return { notices, stop };
}
