import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/client.js';
import { CLIENTS_METHODS } from '../../../src/protocol/proto/clients-methods.js';
import { type RpcDefinition, SERVICES } from '../../../src/protocol/proto/services.js';
import { startSwitchedLink } from '../../support/switched-link.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { output, run } from '../bad-day/scene.js';
import {
  ALL,
  clientOf,
  command,
  enableLogins,
  promote,
  startFollower,
  startOurs,
  untilError,
} from './scene.js';

const ROOT = { user: 'root', password: 'pw' };
const APP = '--follow-prefix=/app/';

/** A source behind a link. Each source that takes its place has the same cluster id. */
async function replaceableSource() {
  const directory = await tempDir();
  const backup = join(directory, 'backup.db');
  const peers = ['--initial-advertise-peer-urls=http://127.0.0.1:1', '--name=m'];
  const cluster = [...peers, '--initial-cluster=m=http://127.0.0.1:1'];
  let count = 0;
  const startFrom = async (snapshot: string) => {
    const storage = { directory: join(directory, `${count++}`) };
    await output('snapshot restore', snapshot, `--data-dir=${storage.directory}`, ...cluster);
    return startOurs([], { storage });
  };
  const blank = join(directory, 'blank.db');
  await command((await startOurs()).endpoint, 'snapshot save', blank);
  const source = await startFrom(blank);
  const link = await startSwitchedLink(source.endpoint);
  onTestFinished(() => link.close());
  return {
    source,
    link,
    backUp: () => command(source.endpoint, 'snapshot save', backup),
    startEmpty: () => startFrom(blank),
    startRestored: () => startFrom(backup),
  };
}

async function keysOf(client: Client): Promise<string[]> {
  return (await client.kv.range({ ...ALL, serializable: true })).kvs.map(({ key }) => `${key}`);
}

function untilKeys(client: Client, keys: readonly string[]): Promise<void> {
  return until(`the keys are ${keys}`, async () => `${await keysOf(client)}` === `${keys}`);
}

async function compactAll(client: Client): Promise<void> {
  await client.kv.compact({ revision: (await client.put('/other', '')).header?.revision ?? 0 });
}

it.each([
  ['has a lower revision', 0],
  ['has passed the revision with other keys, and compacted them', 5],
])('keeps its keys and users if the source restarts empty and %s', async (_, writes) => {
  const { source, link, startEmpty } = await replaceableSource();
  await source.client.put('/app/secret', '1');
  await enableLogins(source.client);
  const standby = await startFollower(link.endpoint, ['--follow-user=root:pw', APP]);
  const empty = await startEmpty();
  for (let count = 0; count < writes; count++) await compactAll(empty.client);
  link.switchTo(empty.endpoint);
  const admin = clientOf(standby.endpoint, ROOT);
  await expect(admin.put('/app/new', '1')).rejects.toThrow();
  await untilError(admin, /the copy is kept/);
  await expect(keysOf(standby.client)).rejects.toThrow('user name is empty');
  expect(await keysOf(admin)).toEqual(['/app/secret']);
  expect(await empty.client.list('/app/')).toEqual([]);
});

it('keeps its users if a new source has keys but no authentication, until it has', async () => {
  const { source, link, startEmpty } = await replaceableSource();
  await source.client.put('/app/secret', '1');
  await enableLogins(source.client);
  const standby = await startFollower(link.endpoint, ['--follow-user=root:pw']);
  const empty = await startEmpty();
  await empty.client.put('/healthcheck', '1');
  link.switchTo(empty.endpoint);
  const admin = clientOf(standby.endpoint, ROOT);
  await untilError(admin, /enable authentication there/);
  await expect(keysOf(standby.client)).rejects.toThrow('user name is empty');
  expect(await keysOf(admin)).toEqual(['/app/secret']);
  await enableLogins(empty.client);
  await untilKeys(admin, ['/healthcheck']);
  await expect(keysOf(standby.client)).rejects.toThrow('user name is empty');
});

it('refuses every call but the status until it knows the users', async () => {
  const { source, link } = await replaceableSource();
  await enableLogins(source.client);
  link.switchTo(undefined);
  const standby = await startOurs([`--follow=${link.endpoint}`, '--follow-user=root:pw']);
  const { auth, cluster, kv, lease, maintenance } = SERVICES;
  const open: readonly unknown[] = [maintenance.status, auth.authenticate];
  const methods = [auth, cluster, kv, lease, maintenance, CLIENTS_METHODS]
    .flatMap((service) => Object.values(service) as RpcDefinition<object, unknown, 'unary'>[])
    .filter((method) => method.kind === 'unary' && !open.includes(method));
  expect(methods.length).toBeGreaterThan(30);
  const answers = await Promise.all(
    methods.map((method) => standby.client.call(method, {}).then(() => method.path, String)),
  );
  expect(answers.filter((answer) => !/copying the keys of its source/.test(answer))).toEqual([]);
  const admin = clientOf(standby.endpoint, ROOT);
  expect((await admin.maintenance.status()).follow?.phase).toBe('copying');
  link.switchTo(source.endpoint);
  await until('root is served', async () => (await admin.cluster.memberList()).members.length > 0);
  await expect(standby.client.cluster.memberList()).rejects.toThrow('user name is empty');
});

it('never overwrites a saved copy, shows it, and waits if it cannot save another', async () => {
  const { source, link, backUp, startEmpty, startRestored } = await replaceableSource();
  await source.client.put('/old', '1');
  await source.client.put('/old', '2');
  await backUp();
  const standby = await startFollower(link.endpoint, [], { storage: 'disk' });
  const { client } = standby;
  await client.put('/today', 'paid');
  const empty = await startEmpty();
  await empty.client.put('/heartbeat', '1');
  link.switchTo(empty.endpoint);
  await untilKeys(client, ['/heartbeat']);
  link.switchTo((await startRestored()).endpoint);
  await untilKeys(client, ['/old']);

  const directory = join(standby.dataDirectory ?? '', 'member');
  const saved = ['earlier-copy.db', 'earlier-copy-2.db'].map((name) => join(directory, name));
  const status = await command(standby.endpoint, 'endpoint status', '-w=json');
  expect(JSON.parse(status.stdout)[0].Status.follow.saved_copies).toEqual(saved);
  expect((await command(standby.endpoint, 'endpoint status')).stdout).toContain(saved[0]);
  expect(
    (await command(standby.endpoint, 'diff', saved[0] ?? '', standby.endpoint)).stdout,
  ).toContain('/today');

  expect((await run('doctor', [standby.endpoint])).stdout).toContain(`has ${saved[0]}`);

  const more = [3, 4, 5, 6, 7, 8, 9, 10].map((at) => join(directory, `earlier-copy-${at}.db`));
  for (const path of more) await writeFile(path, '');
  link.switchTo(empty.endpoint);
  await untilError(client, /the copy is kept until it can be saved: .* move or delete some/);
  expect(await keysOf(client)).toEqual(['/old']);
  for (const path of more) await rm(path);
  await untilKeys(client, ['/heartbeat']);
  expect((await readdir(directory)).filter((name) => name.includes('copy'))).toHaveLength(3);
});

it('notices a restored source that ends with the same change at the same revision', async () => {
  const { source, link, backUp, startRestored } = await replaceableSource();
  await backUp();
  const { client } = await startFollower(link.endpoint);
  await client.put('/first', '1');
  await client.put('/heartbeat', '1');
  const restored = await startRestored();
  await restored.client.put('/second', '1');
  await restored.client.put('/heartbeat', '1');
  link.switchTo(restored.endpoint);
  await untilKeys(client, ['/heartbeat', '/second']);
  expect(await keysOf(source.client)).toEqual(['/first', '/heartbeat']);
});

it.each([
  ['has passed the old revision', false, /it was restored or replaced/],
  ['has also compacted that revision', true, /may have been restored.*: \/app\/order/],
])('deletes no key of a restored source that %s', async (_, compacts, message) => {
  const { source, link, backUp, startRestored } = await replaceableSource();
  await backUp();
  for (const value of '12345') await source.client.put('/app/a', value);
  const { client, endpoint } = await startFollower(link.endpoint, [APP]);
  await source.stop();
  expect(await promote(endpoint, '--source-is-lost')).toMatchObject({ exitCode: 0 });
  const restored = await startRestored();
  await restored.client.put('/app/order', 'paid');
  for (const value of '123456') await restored.client.put('/other', value);
  if (compacts) await compactAll(restored.client);
  link.switchTo(restored.endpoint);
  await untilError(client, /may have been restored or replaced, and has keys .*: \/app\/order$/);
  const refused = await command(endpoint, 'delete-moved', '--yes');
  expect(refused).toMatchObject({ exitCode: 7, stderr: expect.stringMatching(message) });
  expect(await keysOf(restored.client)).toEqual(['/app/order', '/other']);
});
