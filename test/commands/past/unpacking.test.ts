import { readdir, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import BackupRestore from '../../../src/commands/backup/restore.js';
import LeaseList from '../../../src/commands/lease/list.js';
import LeaseTimetolive from '../../../src/commands/lease/timetolive.js';
import { DirectoryStore } from '../../../src/tools/stores/directory-store.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';
import { stored } from '../kubernetes/support.js';
import { startMember, workplace } from './support.js';

const MAP = '/registry/configmaps/shop/settings';

afterEach(() => vi.restoreAllMocks());

/** Stores `/k` as `one` in a full backup, and as `two` and `three` in its changes. */
async function followedStore() {
  const [{ home, run }, cluster] = [await workplace(), await startMember()];
  const store = join(home, 'store');
  await cluster.put('/registry/namespaces/shop', stored('Namespace', 'shop'));
  await cluster.put(MAP, stored('ConfigMap', 'shop/settings'));
  await cluster.put('/gone', 'old');
  await cluster.put('/k', 'one');
  await cluster.compact();
  let [two, three] = [0, 0];
  await cluster.follow(store, async (isStored) => {
    two = await cluster.put('/k', 'two');
    await cluster.del('/gone');
    await cluster.del(MAP);
    three = await cluster.put('/k', 'three');
    await isStored(three);
  });
  const [reads, opens] = [vi.spyOn(DirectoryStore.prototype, 'read'), vi.spyOn(nodeFs, 'open')];
  /** Returns how often a command has fetched a full backup, and how many databases it has built. */
  const counted = async <Result>(command: () => Promise<Result>) => {
    for (const spy of [reads, opens]) spy.mockClear();
    const result = await command();
    const fetched = reads.mock.calls.filter(([name]) => name.includes('.db.')).length;
    const built = opens.mock.calls.filter(([path, how]) => how.write && /rebuilt/.test(path));
    return { ...result, fetched, built: built.length };
  };
  const ask = (line: string) => counted(() => run(`${line} --from=${store}`));
  return { cluster, store, one: two - 1, two, three, ask, counted };
}

it('no command fetches a full backup twice', async () => {
  const { cluster, store, one, two, three, ask, counted } = await followedStore();
  const lines = [
    `diff /k --rev=${one} --to=${three}`,
    `diff / --prefix --rev=${two} --to=${three}`,
    `diff / --prefix --rev=${three} --to=${one}`,
    'get /registry/namespaces/shop',
    'get / --prefix',
    'get / --prefix --since=1h',
    'ls / --since=1h',
    'grep one --history',
    'history --namespace=shop',
    'holders /k',
    `undelete /gone --dry-run ${cluster.endpoints}`,
    `undelete --namespace=shop --dry-run ${cluster.endpoints}`,
  ];
  for (const line of lines) expect.soft(await ask(line), line).toMatchObject({ fetched: 1 });
  const into = cluster.endpoints.replace('--endpoints', '--to');
  const words = [store, into, '--namespace=shop', '--dry-run', ...PATIENT_FLAGS];
  // Only the history of the store shows the earlier deletion.
  expect(
    await counted(() => runCommand(BackupRestore, words, { program: 'etcdkit' })),
  ).toMatchObject({ fetched: 1, stderr: expect.stringContaining('deleted earlier') });
});

it('diff tells the states of one backup apart, and also those of two', async () => {
  const { cluster, store, one, two, three, ask } = await followedStore();
  expect(await ask(`diff /k --rev=${two} --to=${three}`)).toMatchObject({
    exitCode: 1,
    stdout: expect.stringMatching(/-two\n.*\+three\n/s),
    stderr: expect.stringMatching(`reading revision ${two} .*\nreading revision ${three} `),
  });
  await cluster.put('/k', 'four');
  await cluster.compact();
  const four = await cluster.put('/other', '');
  await cluster.backUp(store);
  expect(await ask(`diff /k --rev=${one} --to=${four}`)).toMatchObject({
    fetched: 2,
    stdout: expect.stringMatching(/-one\n.*\+four\n/s),
  });
});

it('diff fetches the backup again where the temporary directory has no hard links', async () => {
  const { two, three, ask } = await followedStore();
  const line = `diff /k --rev=${two} --to=${three}`;
  const linked = await ask(line);
  const refusal = Object.assign(new Error('EPERM'), { code: 'EPERM', errno: -1, syscall: 'link' });
  vi.spyOn(nodeFs, 'link').mockRejectedValue(refusal);
  expect(await ask(line)).toEqual({ ...linked, fetched: 2 });
});

it('get of the latest value of one key builds no database, and answers as one would', async () => {
  const { store, ask } = await followedStore();
  for (const [key, fetched] of Object.entries({ '/k': 0, '/gone': 0, '/none': 1 })) {
    const whole = await ask(`get ${key} --prefix -w=json`);
    expect(await ask(`get ${key} -w=json`)).toEqual({ ...whole, fetched, built: 0 });
  }
  const full = join(store, (await readdir(store)).find((name) => name.includes('.db.')) ?? '');
  await writeFile(full, Buffer.alloc((await stat(full)).size));
  const { stderr, exitCode } = await ask('get /none --prefix');
  expect(stderr).toContain('is damaged');
  expect(await ask('get /none')).toMatchObject({ stderr, exitCode });
  await rm(full);
  expect((await ask('get /k')).stderr).toContain('its file is missing');
});

it('get of one key takes no older state for the latest if the last manifest is damaged', async () => {
  const { cluster, store, ask } = await followedStore();
  await cluster.put('/k', 'four');
  await cluster.backUp(store);
  const manifests = (await readdir(store)).filter((name) => name.endsWith('.json')).sort();
  await writeFile(join(store, manifests.at(-1) ?? ''), '{');
  const whole = await ask('get /k --prefix');
  expect(whole.exitCode).not.toBe(0);
  expect(await ask('get /k')).toEqual(whole);
});

it('a question about leases copies the keys of a store only if it shows them', async () => {
  const [{ home }, cluster] = [await workplace(), await startMember()];
  const [store, value] = [join(home, 'store'), Buffer.alloc(500_000)];
  const { kv, lease } = cluster.client;
  let last = 0;
  await cluster.follow(store, async (isStored) => {
    await lease.grant({ ID: 0xbeefn, TTL: 900 });
    await kv.put({ key: Buffer.from('/leased'), value, lease: 0xbeefn });
    last = await cluster.put('/other', '');
    await isStored(last);
  });
  const { open } = nodeFs;
  let builtBytes = 0;
  vi.spyOn(nodeFs, 'open').mockImplementation(async (path, how) => {
    if (path.includes('rebuilt') && !how.write) builtBytes = (await stat(path)).size;
    return open.call(nodeFs, path, how);
  });
  const [words, options] = [[`--from=${store}`, '-w=json'], { program: 'etcdkit' }] as const;
  expect(JSON.parse((await runCommand(LeaseList, [...words], options)).stdout)).toMatchObject({
    revision: last,
    leases: [{ id: 0xbeef }],
  });
  expect(builtBytes).toBeLessThan(value.length);
  const withKeys = await runCommand(LeaseTimetolive, ['beef', '--keys', ...words], options);
  expect(withKeys.stdout).toContain(btoa('/leased'));
  expect(builtBytes).toBeGreaterThan(value.length);
});
