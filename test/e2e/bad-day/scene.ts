import { createHash } from 'node:crypto';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { readManifest } from '../../../src/cli/catalog/manifest.js';
import { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import { Permission, Permission_Type } from '../../../src/protocol/proto/gen/authpb/auth.js';
import type { StartEtcdOptions } from '../../../src/testing.js';
import { PATIENT_COMMAND, PATIENT_FLAGS } from '../../support/patience.js';
import { type CommandResult, runLine } from '../../support/run-command.js';
import { startEtcd } from '../../support/start-etcd.js';
import { TEST_CERTIFICATE } from '../../support/test-certificate.js';
import { until } from '../../support/until.js';

const ALL = Buffer.from([0]);
const DIRECTORY = new URL('../../../src/commands/', import.meta.url);

/** The words of the commands that etcd's tools do not have. */
export const OWN_COMMANDS: readonly string[] = [
  ...Object.values(readManifest(new URL('../../oclif.manifest.json', DIRECTORY)))
    .filter(({ programs }) => programs.join() === 'etcdkit')
    .map(({ id }) => id.replaceAll(':', ' ')),
  // These are also offered under the name etcdctl.
  'auth can-i',
  'batch',
];

export interface Ran extends CommandResult {
  readonly bytes: Buffer;
}

/** Runs a command in this process. */
export async function run(words: string, argv: readonly string[]): Promise<Ran> {
  const environment = { EDITOR: 'printf edited >' };
  const result = await runLine('etcdkit', [...words.split(' '), ...argv], { environment });
  const { stdout: bytes, exitCode } = result;
  const stderr = result.stderr.toString();
  const draft = /^Your text is kept in (.*)$/m.exec(stderr)?.[1];
  if (draft !== undefined) await rm(dirname(draft), { recursive: true });
  return { stdout: bytes.toString(), stderr, exitCode, bytes };
}

/** Runs a command that must succeed, and returns its output. */
export async function output(words: string, ...argv: string[]): Promise<string> {
  const { stdout, stderr, exitCode } = await run(words, argv);
  if (exitCode !== 0) throw new Error(`${words} exited with ${exitCode}: ${stderr}`);
  return stdout;
}

/** Text that compresses badly, so that values make up most of the bytes on every link. */
function valueFor(name: string): string {
  return createHash('shake256', { outputLength: 1500 }).update(name).digest('base64');
}

const CONFIG_MAPS = '/registry/configmaps/shop/';

function valueAt(key: string, salt: string): string {
  const value = valueFor(key + salt);
  if (!key.startsWith(CONFIG_MAPS)) return value;
  const metadata = { namespace: 'shop', name: key.slice(CONFIG_MAPS.length) };
  return JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { value } });
}

const keysBelow = (prefix: string): string[] =>
  Array.from({ length: 30 }, (_, at) => `${prefix}${at + 10}`);

/** The revision at which the keys below `/gone/` still exist. */
export const EARLIER = 3;
/** The revision of a seeded cluster. */
export const LATEST = 13;

export interface Cluster {
  readonly endpoint: string;
  /** The hash of each key's value, and under `history` whether old revisions can be read. */
  contents(): Promise<Record<string, string>>;
  stop(): Promise<void>;
}

export interface ClusterOptions extends StartEtcdOptions {
  /** Turns authentication on. The user `nobody` has no permissions. */
  readonly isGuarded?: boolean;
  /** Runs at the revision {@link EARLIER}. */
  readonly earlier?: (endpoint: string) => Promise<void>;
}

/** Starts a member that always has the same keys and the same history. */
export async function startSeeded(options: ClusterOptions = {}): Promise<Cluster> {
  const { isGuarded, earlier, ...serverOptions } = options;
  const etcd = await startEtcd({ ...serverOptions });
  const { endpoint } = etcd;
  let client = new Client({ endpoints: [endpoint] });
  const write = (keys: readonly string[], salt = '') =>
    client.kv.txn({
      success: keys.map((key) =>
        operation.put({ key: Buffer.from(key), value: Buffer.from(valueAt(key, salt)) }),
      ),
    });
  await write([...keysBelow('/app/'), ...keysBelow(CONFIG_MAPS).slice(0, 4), '/other/a']);
  await write([...keysBelow('/gone/'), '/other/b']);
  await earlier?.(endpoint);
  for (const key of keysBelow('/app/').slice(0, 8)) await write([key], 'changed');
  await client.kv.deleteRange({ key: '/gone/', rangeEnd: '/gone0' });
  await client.kv.deleteRange({ key: '/other/b' });
  const { auth } = client;
  const readable = { permType: Permission_Type.READ, key: Buffer.from('/app/10') };
  await auth.roleAdd('reader');
  await auth.roleGrantPermission('reader', Permission.create(readable));
  await auth.userAdd({ name: 'alice', options: { noPassword: true } });
  await auth.userGrantRole('alice', 'reader');
  if (isGuarded) {
    for (const name of ['root', 'nobody']) await auth.userAdd({ name, password: 'pw' });
    await auth.userGrantRole('root', 'root');
    await auth.enable();
    client.close();
    client = new Client({ endpoints: [endpoint], user: 'root', password: 'pw' });
  }
  return {
    endpoint,
    async contents() {
      const { kvs } = await client.kv.range({ key: ALL, rangeEnd: ALL });
      const history = await client.kv.range({ key: '/app/10', revision: 2 }).then(
        () => 'kept',
        (error: unknown) => String(error),
      );
      const hash = (value: Uint8Array) => createHash('sha1').update(value).digest('hex');
      // The claim of a promotion ends with a random id.
      const name = (key: Buffer) => `${key}`.replace(/^(etcdkit\/promoted\/).*/, '$1');
      return {
        history,
        ...Object.fromEntries(kvs.map(({ key, value }) => [name(key), hash(value)])),
      };
    },
    async stop() {
      client.close();
      await etcd.stop();
    },
  };
}

/** Starts a member that follows the keys below `/app/` of a seeded cluster. */
export async function startFollowerOf(
  source: Cluster,
  phase: 'following' | 'promoted',
  isGuarded: boolean,
): Promise<Pick<Cluster, 'endpoint' | 'stop'>> {
  const login = (flag: string) => (isGuarded ? [`${flag}=root:pw`] : []);
  const flags = [`--follow=${source.endpoint}`, '--follow-prefix=/app/', ...login('--follow-user')];
  const etcd = await startEtcd({ flags });
  await until('the member has a copy', async () => (await fetch(`${etcd.url}/health`)).ok);
  if (phase === 'promoted') {
    const patient = [...PATIENT_FLAGS, ...login('--user')];
    await output('promote', `--endpoints=${etcd.endpoint}`, '--quiet-time=0s', ...patient);
  }
  return etcd;
}

/**
 * Fills a directory with what commands read. The snapshot, the backups and `gone.jsonl` are from the
 * revision {@link EARLIER}.
 * @param stores further places that get the backup
 */
export async function writeInputs(directory: string, stores: readonly string[]): Promise<void> {
  const earlier = async (endpoint: string): Promise<void> => {
    const flags = [`--endpoints=${endpoint}`, PATIENT_COMMAND];
    await output('snapshot save', ...flags, join(directory, 'snapshot.db'));
    for (const to of [join(directory, 'backups'), ...stores]) {
      await output('backup run', ...flags, `--to=${to}`);
    }
    const gone = await output('get', ...flags, '/gone/', '--prefix', '-w=jsonl');
    await writeFile(join(directory, 'gone.jsonl'), gone);
  };
  const storage = { directory: join(directory, 'data') };
  // A log cannot be replayed to the cluster that wrote it, so this cluster gets another id.
  const cluster = await startSeeded({
    storage,
    earlier,
    flags: ['--initial-cluster-token=inputs'],
  });
  await cluster.stop();
  const puts = keysBelow('/new/').map((key) => `put ${key} ${valueFor(key)}\n`);
  await writeFile(join(directory, 'puts.txt'), puts.join(''));
  const contexts = 'contexts: {a: {endpoints: a.invalid}}';
  await writeFile(join(directory, 'contexts.yaml'), contexts, { mode: 0o600 });
  await writeFile(join(directory, 'server.crt'), TEST_CERTIFICATE);
  await mkdir(join(directory, 'bin'));
  await writeFile(join(directory, 'bin/etcdctl'), '#!/bin/sh\n', { mode: 0o755 });
}
