import { readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { execa } from 'execa';
import { describe, expect, it, onTestFinished } from 'vitest';
import { prefixRange } from '../../../src/base/key-range.js';
import type { Change, Lane } from '../../../src/cli/ui/page/api.js';
import type { Query } from '../../../src/cli/ui/page/query.js';
import { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import { Permission } from '../../../src/protocol/proto/gen/authpb/auth.js';
import { type StartEtcdOptions, startCluster } from '../../../src/testing.js';
import { startBackedUp } from '../../commands/sources/support.js';
import { AGED_SERVERS, agedDirectory, keysAt } from '../../support/aged/aged-directory.js';
import { binaryPath } from '../../support/binary.js';
import { describeReleases } from '../../support/describe-releases.js';
import { CHEAP_HASHES } from '../../support/patience.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { startUi, type Ui, uiForTest } from '../../support/ui.js';

async function startServer(options?: StartEtcdOptions) {
  const server = await startBackedUp(options);
  onTestFinished(() => server.stop());
  return server;
}

/** Follows the link to older changes to the end. Returns the changes, oldest first. */
async function allChanges(ui: Ui, query: Query = {}): Promise<Change[]> {
  const found: Change[] = [];
  let before: string | undefined;
  do {
    const { changes, next } = await ui.ask('changes', { ...query, routine: '1', before });
    found.push(...changes);
    before = next;
  } while (before !== undefined);
  return found.reverse();
}

/** Opens every directory and every page of the tree. */
async function allKeys(ui: Ui, query: Query): Promise<string[]> {
  const { entries, next } = await ui.ask('level', query);
  const keys: string[] = [];
  for (const { name, isDirectory } of entries) {
    keys.push(...(isDirectory ? await allKeys(ui, { rev: query.rev, prefix: name }) : [name]));
  }
  return next === undefined ? keys : [...keys, ...(await allKeys(ui, { ...query, from: next }))];
}

const total = (lanes: readonly Lane[], kind: 'writes' | 'deletions'): number =>
  lanes.flatMap((lane) => lane[kind]).reduce((a, b) => a + b, 0);

/** Runs a command from the page in a shell. */
async function paste(command: string | undefined, variables = {}): Promise<void> {
  const cwd = await tempDir();
  await symlink(binaryPath('etcdkit'), join(cwd, 'etcdkit'));
  const line = command?.replace(' revert ', ' revert --yes ');
  const env = { PATH: `${cwd}:${process.env.PATH}`, ETCDCTL_COMMAND_TIMEOUT: '60s', ...variables };
  await execa('bash', ['-c', line ?? 'false'], { env, cwd });
}

describe.each(AGED_SERVERS)('an aged directory of %s', (server) => {
  it('shows what its clients were told', async () => {
    const { members, record } = await agedDirectory(server, 'purged');
    const ui = await uiForTest(members[0]?.dataDirectory ?? '');
    const { revisions, kind, damage } = await ui.ask('overview');
    const { revision, compacted } = record;
    expect([kind, revisions, damage]).toEqual(['directory', { current: revision, compacted }, []]);
    const expected = record.changes.filter((change) => change.revision > compacted);
    const lines = (changes: readonly (readonly unknown[])[]) => changes.map(String).sort();
    const shown = await allChanges(ui);
    expect(
      lines(shown.map((each) => [each.revision, each.key, each.action === 'deleted'])),
    ).toEqual(lines(expected.map((each) => [each.revision, each.key, each.value === undefined])));
    const named = shown.filter(({ user }) => user !== undefined);
    const userAt = (at: number) => expected.find((each) => each.revision === at)?.user;
    expect(named.length).toBeGreaterThan(0);
    expect(named.map(({ user }) => user)).toEqual(named.map((each) => userAt(each.revision)));
    const { lanes } = await ui.ask('activity', { routine: '1' });
    expect(total(lanes, 'writes') + total(lanes, 'deletions')).toBe(expected.length);
    for (const at of [compacted, revision]) {
      expect(await allKeys(ui, { rev: String(at) })).toEqual([...keysAt(record, at).keys()]);
    }
    const { entries, file } = await ui.ask('space');
    expect(entries.reduce((sum, { keys }) => sum + keys, 0)).toBe(keysAt(record).size);
    expect(file).toBeDefined();
    expect(await ui.ask('health')).toMatchObject({
      members: [{ state: 'this directory' }],
      findings: [],
    });
    await expect(ui.ask('level', { rev: String(compacted - 1) })).rejects.toThrow('is compacted');
  });
});

describeReleases('a running etcd', ['main', 4], (release) => {
  it('shows the end of a long history, large revisions in pages, and compactions', async () => {
    const etcd = await startRealEtcd({ release, flags: ['--max-txn-ops=2000'] });
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(async () => {
      client.close();
      await etcd.stop();
    });
    const keysOf = (round: number, length: number) =>
      Array.from({ length }, (_, at) => `/big/${round}/${at + 1000}`);
    const write = (keys: string[]) =>
      client.kv.txn({ success: keys.map((key) => operation.put({ key: Buffer.from(key) })) });
    await write(keysOf(0, 250));
    await client.kv.deleteRange({ key: '/big/0/', rangeEnd: '/big/00' });
    for (let round = 1; round <= 12; round++) await write(keysOf(round, 1000));
    const ui = await uiForTest(etcd.endpoint);
    expect(await ui.ask('activity')).toMatchObject({ from: 6, to: 15, axis: { unit: 'revision' } });
    const { lanes } = await ui.ask('activity', { from: '1' });
    expect([total(lanes, 'writes'), total(lanes, 'deletions')]).toEqual([12_250, 250]);
    const oldest = await allChanges(ui, { from: '2', to: '3' });
    expect(oldest.map(({ key }) => key)).toEqual([...keysOf(0, 250), ...keysOf(0, 250)]);
    expect(await ui.ask('deleted', { prefix: '/big/', from: '1' })).toMatchObject({
      entries: [{ name: '/big/0/', isDirectory: true, keys: 250 }],
    });
    await expect(ui.ask('activity', { from: '5m' })).rejects.toThrow('this source has no times');

    await client.kv.compact({ revision: 10, physical: true });
    await expect.poll(async () => (await ui.ask('activity', { from: '1' })).from).toBe(11);
    await expect(ui.ask('changes', { from: '2', to: '3' })).rejects.toThrow('is compacted');
    const { takeBack, diff } = await ui.ask('change', { key: '/big/1/1000', rev: '4' });
    expect([takeBack.command, diff.length > 0]).toEqual([undefined, true]);
  });
});

describe('the command that takes a change back', () => {
  const keys = [`-a b'"$(touch x)\`*\``, '/app/\xff\n\x1b', '/app/\xc3\xa4'];

  it.each(['cluster', 'snapshot', 'backups'])('works with any key, from the %s', async (kind) => {
    const server = await startServer();
    const { client } = server;
    const [changed, deleted, created] = keys.map((key) => Buffer.from(key, 'latin1')) as [
      Buffer,
      Buffer,
      Buffer,
    ];
    await client.put(changed, 'before');
    await client.put(deleted, 'before');
    await client.put(changed, 'after');
    await client.delete(deleted);
    await client.put(created, 'after');
    await client.put(`${created}, longer`, 'stays');
    const path = join(await tempDir(), 'my data');
    if (kind === 'snapshot') await server.save(path);
    if (kind === 'backups') await server.backUp(path);
    const ui = await uiForTest(server.endpoints, ...(kind === 'cluster' ? [] : [path]));
    for (const [at, key] of keys.entries()) {
      await paste((await ui.ask('change', { key, rev: String(at + 4) })).takeBack.command);
    }
    const { kvs } = await client.kv.range({ key: '\0', rangeEnd: '\0' });
    expect(kvs.map(({ key, value }) => [key.toString('latin1'), `${value}`])).toEqual([
      [keys[0], 'before'],
      [`${keys[2]}, longer`, 'stays'],
      [keys[1], 'before'],
    ]);
  });

  it('is left out for a key that went with its lease, but not while the lease lives', async () => {
    const { client, endpoints } = await startServer();
    for (const ID of [1n, 2n]) {
      await client.lease.grant({ ID, TTL: 3600 });
      await client.kv.put({ key: `/leader${ID}`, value: 'pg1', lease: ID });
    }
    await client.lease.revoke(1n);
    await client.delete('/leader2');
    const ui = await uiForTest(endpoints);
    const { takeBack } = await ui.ask('change', { key: '/leader1', rev: '4' });
    expect(takeBack).toEqual({ text: 'No undo: the lease has ended.' });
    await paste((await ui.ask('change', { key: '/leader2', rev: '5' })).takeBack.command);
    expect(await client.list('/leader')).toMatchObject([{ lease: 2n }]);
  });

  it('takes back a span, in shells with and without the variable of the endpoints', async () => {
    const { put, del, client, endpoints } = await startServer();
    for (const key of ['/app/a', '/app/b', '/other']) await put(key, 'before');
    await put('/app/a', 'after');
    await put('/other', 'after');
    await del('/app/b');
    const environment = { ETCDCTL_ENDPOINTS: endpoints.replace('--endpoints=', '') };
    const ui = await startUi([], { environment });
    onTestFinished(async () => void (await ui.stop()));
    const commandOf = async (query: Query) =>
      (await ui.ask('changes', { from: '5', to: '7', whole: '1', ...query })).takeBack?.command;
    const values = async () => (await client.list('/')).map(({ value }) => `${value}`);
    await paste(await commandOf({ prefix: '/app/' }));
    expect(await values()).toEqual(['before', 'before', 'after']);
    await paste(await commandOf({ from: '6', to: '6' }), environment);
    expect(await values()).toEqual(['before', 'before', 'before']);
  });

  it("keeps the login of the shell's own cluster out of the commands for another", async () => {
    const [usual, other] = [await startServer(), await startServer()];
    const addressOf = ({ endpoints }: typeof usual) => endpoints.replace('--endpoints=', '');
    const environment = { ETCDCTL_ENDPOINTS: addressOf(usual), ETCDCTL_USER: 'root:secret' };
    for (const shown of [usual, other]) {
      await shown.put('/a', 'value');
      const ui = await startUi([addressOf(shown)], { environment });
      onTestFinished(async () => void (await ui.stop()));
      const { command } = (await ui.ask('change', { key: '/a', rev: '2' })).takeBack;
      // The shell's login goes to no other cluster that a flag names, unless the line asks for it.
      expect(command).toContain(shown.endpoints);
      expect(command).not.toMatch(/--user|ETCDCTL_/);
      await paste(command, environment);
      expect(await shown.client.list('/')).toEqual([]);
    }
  });
});

it('serves a user who may read only a prefix', async () => {
  const { client, put, endpoints } = await startServer({ flags: [CHEAP_HASHES] });
  for (const key of ['/app/a', '/other']) await put(key, 'value');
  const { auth } = client;
  await auth.roleAdd('reader');
  await auth.roleGrantPermission('reader', Permission.create(prefixRange(Buffer.from('/app/'))));
  for (const name of ['root', 'reader']) {
    await auth.userAdd({ name, password: 'the-password' });
    await auth.userGrantRole(name, name);
  }
  await auth.enable();
  const login = [endpoints, '--user=reader:the-password'];
  await expect(uiForTest(...login)).rejects.toThrow('--prefix names the keys');
  const ui = await uiForTest(...login, '--prefix=/app/');
  expect((await allChanges(ui)).map(({ key }) => key)).toEqual(['/app/a']);
  expect(await allKeys(ui, {})).toEqual(['/app/a']);
  const { takeBack } = await ui.ask('change', { key: '/app/a', rev: '2' });
  expect(takeBack.command).toContain('--user=reader --exact');
});

it('reads encrypted backups, takes a change back from them, and leaves no copy', async () => {
  const { put, del, backUp, client, endpoints } = await startServer();
  const [root, TMPDIR, secret] = await Promise.all([
    tempDir(),
    tempDir(),
    generateX25519Identity(),
  ]);
  const [backups, identity] = [join(root, 'backups'), join(root, 'identity')];
  await writeFile(identity, secret);
  await put('/app/a', 'wanted');
  await del('/app/a');
  await backUp(backups, `--recipient=${await identityToRecipient(secret)}`);
  const argv = [endpoints, backups, `--identity=${identity}`];
  const ui = await startUi(argv, { environment: { TMPDIR } });
  onTestFinished(async () => void (await ui.stop()));
  const { diff, takeBack } = await ui.ask('change', { key: '/app/a', rev: '3' });
  expect(diff).toContain('-wanted');
  expect(await ui.stop()).toMatchObject({ exitCode: 0 });
  expect((await readdir(TMPDIR)).filter((name) => name.startsWith('etcdkit'))).toEqual([]);
  await paste(takeBack.command);
  expect(String((await client.get('/app/a'))?.value)).toBe('wanted');
});

it('marks a damaged snapshot', async () => {
  const server = await startServer();
  await server.put('/app/key', 'a value that will be damaged');
  const path = join(await tempDir(), 'snapshot.db');
  await server.save(path);
  const bytes = await readFile(path);
  bytes.write('X', bytes.indexOf('will be damaged'));
  await writeFile(path, bytes);
  const ui = await uiForTest(path);
  await expect.poll(async () => (await ui.ask('overview')).damage.join()).toContain('is damaged');
  expect((await ui.ask('health')).findings).toHaveLength(1);
});

it('shows the findings of a cluster that has lost its quorum', async () => {
  const cluster = await startCluster();
  onTestFinished(() => cluster.stop());
  const [survivor, ...others] = cluster.members;
  for (const member of others) await member.kill();
  await expect.poll(() => cluster.leader).toBeUndefined();
  const ui = await uiForTest(survivor?.endpoint ?? '', '--command-timeout=10s');
  const [overview, { members, findings, checks }] = await Promise.all([
    ui.ask('overview'),
    ui.ask('health'),
  ]);
  expect(overview.failure).toBeDefined();
  expect(members.map(({ state }) => state).sort()).toEqual(['down', 'down', 'has no leader']);
  expect(findings[0]?.title).toMatch(/quorum|leader|majority/i);
  expect(checks?.[0]).toMatchObject({ name: 'quorum', state: 'failed' });
});
