/** Nothing is restored from a damaged file. Each damage here is one that only a checksum shows. */

import { existsSync } from 'node:fs';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { expect, it, onTestFinished, vi } from 'vitest';
import { RpcCaller } from '../../src/client/caller.js';
import { MaintenanceClient } from '../../src/client/maintenance-client.js';
import { startEtcd } from '../../src/testing.js';
import { parseSegment } from '../../src/tools/backup/segments/segment.js';
import { verifyBackup } from '../../src/tools.js';
import { objectAt } from '../commands/kubernetes-restore/scene.js';
import { Site } from '../commands/timelines/site.js';
import { until } from '../support/until.js';
import { server } from '../tools/cluster/mirror/scene.js';
import { expectRefusal, run, succeed } from './support.js';

type Damage = (bytes: Buffer) => Buffer;

const replacing =
  (old: string, text: string): Damage =>
  (bytes) =>
    Buffer.from(bytes.toString('latin1').replaceAll(old, text), 'latin1');
const changeValue = replacing('GOOD', 'EVIL');
/** As `dd bs=64k conv=sync` copies a file. */
const padded: Damage = (bytes) => Buffer.concat([bytes], Math.ceil(bytes.length / 65536) * 65536);
const CHANGED_VALUES: [string, Damage][] = [
  ['a changed value', changeValue],
  ['a changed value and padding', (bytes) => padded(changeValue(bytes))],
];

async function damageFile(path: string, damage: Damage): Promise<void> {
  await writeFile(path, damage(await readFile(path)));
}

function damageNextSnapshot() {
  const { serverStream } = RpcCaller.prototype;
  const spy = vi.spyOn(RpcCaller.prototype, 'serverStream');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementationOnce(async function* (this: RpcCaller, ...call) {
    for await (const response of serverStream.apply(this, call))
      yield { ...(response as object), blob: changeValue((response as { blob: Buffer }).blob) };
  });
  return spy;
}

async function expectNoDirectory(site: Site, line: string, reason: RegExp): Promise<void> {
  for (const format of ['etcd', 'etcdkit']) {
    const target = site.newPath();
    expectRefusal(await site.run(`${line} --data-dir=${target} --format=${format}`), reason);
    expect(existsSync(target)).toBe(false);
  }
}

it.each<[string, Damage, RegExp]>([
  ...CHANGED_VALUES.map((row): [string, Damage, RegExp] => [...row, /sha-?256/i]),
  ['no hash', (bytes) => bytes.subarray(0, -32), /missing hash/],
])('a snapshot with %s becomes no data directory', async (_, damage, reason) => {
  const site = await Site.start();
  const path = site.newPath();
  await site.member.put('/k', 'GOOD');
  await site.member.save(path);
  await damageFile(path, damage);
  await expectNoDirectory(site, `snapshot restore ${path}`, reason);
  await expectNoDirectory(site, `backup restore ${path}`, reason);
});

it.each(CHANGED_VALUES)('no command copies a key from a snapshot with %s', async (_, damage) => {
  const site = await Site.start();
  const path = site.newPath();
  await site.member.put('/k', 'GOOD');
  await site.member.del('/k');
  await site.member.save(path);
  await site.member.compact();
  await damageFile(path, damage);
  for (const line of ['undelete /k', 'revert /k --rev=3 --yes', 'cp /k /copy --rev=2']) {
    expectRefusal(await site.run(`${line} --from=${path} ${site.member.endpoints}`), 'is damaged');
    expect(await site.revision()).toBe(4);
  }
});

/** Sets a bit of the frame's header that decoders ignore, and that its checksum leaves out. */
const withUnusedZstdBit: Damage = (bytes) => bytes.fill(bytes.readUInt8(4) | 0x10, 4, 5);

it.each<[string, (name: string) => boolean, Damage, RegExp]>([
  [
    'manifest',
    (name) => /^\d.*\.json$/.test(name),
    replacing('"keys": 1', '"keys": 2'),
    /manifest is damaged|do not have revision 3/,
  ],
  ['snapshot', (name) => name.endsWith('.db.zst'), withUnusedZstdBit, /SHA-256/],
  [
    'file of changes',
    (name) => parseSegment({ name, bytes: 0 }) !== undefined,
    (bytes) => gzipSync(changeValue(gunzipSync(bytes))),
    /SHA-256/,
  ],
])(
  'a backup with a changed %s is not restored, and fails its check',
  async (_, isChosen, damage, reason) => {
    const site = await Site.start();
    await site.member.put('/k', 'first');
    await site.follow(() => site.member.put('/k', 'GOOD'));
    await site.succeed(`backup restore STORE --rev=3 --data-dir=${site.newPath()}`);
    for (const name of (await readdir(site.store)).filter(isChosen))
      await damageFile(join(site.store, name), damage);
    await expectNoDirectory(site, 'backup restore STORE --rev=3', reason);
    expect((await site.run('backup verify STORE')).exitCode).not.toBe(0);
  },
);

it('a standby fetches a snapshot again if a value was changed on the way', async () => {
  const source = await server(['--initial-cluster-token=source']);
  await source.change('a/k=GOOD');
  const spy = damageNextSnapshot();
  const standby = await server([`--follow=${source.endpoint}`]);
  await until('the standby has a copy', async () => (await fetch(`${standby.etcd.url}/health`)).ok);
  expect(await standby.contents()).toEqual(['a/k=GOOD']);
  expect(spy.mock.calls.length).toBeGreaterThan(1);
});

it.each(['snapshot save PATH', 'snapshot save -', 'backup run --to=-'])(
  '%s fails if a value was changed on the way',
  async (command) => {
    const site = await Site.start();
    const path = site.newPath();
    const line = `${command.replace('PATH', path)} ${site.member.endpoints}`;
    await site.member.put('/k', 'GOOD');
    damageNextSnapshot();
    expectRefusal(await run(line), 'expected sha256');
    expect(existsSync(path)).toBe(false);
    await succeed(line);
  },
);

it.each(CHANGED_VALUES)(
  'a snapshot with %s passes no check, and starts no server',
  async (_, damage) => {
    const site = await Site.start();
    const path = site.newPath();
    const checks = ['snapshot status', 'db verify', 'backup verify'];
    await site.member.put('/k', 'GOOD');
    await site.member.save(path);
    for (const check of checks) await succeed(`${check} ${path}`);
    await damageFile(path, damage);
    for (const check of checks) expect((await run(`${check} ${path}`)).exitCode, check).not.toBe(0);
    await expect(verifyBackup(path)).rejects.toThrow('is damaged');
    await expect(startEtcd({ snapshot: path }).then((etcd) => etcd.stop())).rejects.toThrow(
      'sha256',
    );
  },
);

it.each([
  ['manifest', '.json'],
  ['encrypted snapshot', '.db.zst.age'],
])('no older state stands in for a backup with a damaged %s', async (_, suffix) => {
  const site = await Site.start(true);
  for (const value of ['older', 'newest']) {
    await site.member.put('/k', value);
    await site.backUp();
  }
  await site.member.del('/k');
  const names = (await readdir(site.store)).filter((name) => name.endsWith(suffix)).sort();
  await damageFile(join(site.store, `${names[1]}`), (bytes) => bytes.fill(0, bytes.length - 16));
  await expectNoDirectory(site, 'backup restore STORE', /is damaged/);
  expectRefusal(await site.run('undelete /k --from=STORE --context=prod'), 'damaged');
  expect(await site.keys()).toEqual({});
  await site.succeed(`backup restore STORE --rev=2 --data-dir=${site.newPath()}`);
});

it('no older state stands in for changes that have lost their backup', async () => {
  const site = await Site.start();
  await site.backUp();
  await site.member.put('/k', 'in the lost backup');
  const { name, file } = JSON.parse((await site.backUp('-w=json')).stdout);
  await site.follow(() => site.member.put('/k', 'newest'));
  for (const lost of [`${name}.json`, file.name]) await rm(join(site.store, lost));
  await expectNoDirectory(site, 'backup restore STORE', /changes up to revision 3 are stored/);
});

it('a drill fails if the restored member has another hash than the backup', async () => {
  const site = await Site.start();
  await site.member.put('/k', 'v');
  await site.backUp();
  const answer = await site.member.client.maintenance.hashKv(2);
  const spy = vi.spyOn(MaintenanceClient.prototype, 'hashKv');
  onTestFinished(() => spy.mockRestore());
  spy.mockResolvedValueOnce({ ...answer, hash: answer.hash + 1 });
  expect(await site.run('backup verify STORE --drill')).toMatchObject({
    exitCode: 1,
    stdout: expect.stringContaining('has the HashKV'),
  });
});

it('no Kubernetes object is restored from a snapshot with a changed value', async () => {
  const site = await Site.start();
  const path = site.newPath();
  await site.member.client.put('/registry/namespaces/shop', objectAt('namespaces/shop'));
  const map = 'configmaps/shop/c';
  await site.member.client.put(`/registry/${map}`, objectAt(map, { data: { a: 'GOOD' } }));
  await site.member.del(`/registry/${map}`);
  await site.member.save(path);
  await site.member.compact();
  const line = `undelete --namespace=shop --name=c --rev=3 --settle=0 --from=${path} ${site.member.endpoints}`;
  await site.succeed(`${line} --dry-run`);
  const revision = await site.revision();
  await damageFile(path, changeValue);
  expectRefusal(await site.run(line), 'is damaged');
  expect(await site.revision()).toBe(revision);
});
