/** The guards of writes, apart from those that all plans share (`tools/write/situations`). */

import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ReadOnlyGuard } from '../../src/cli/connection/read-only-guard.js';
import { operation } from '../../src/client/transactions.js';
import { FOLLOW_METHODS } from '../../src/protocol/proto/follow-methods.js';
import { METHODS_BY_PATH } from '../../src/protocol/proto/services.js';
import { objectAt } from '../commands/kubernetes-restore/scene.js';
import { Site } from '../commands/timelines/site.js';
import { AuthCalls } from '../support/auth-calls.js';
import { PATIENCE_MILLIS, PATIENT_FLAGS } from '../support/patience.js';
import { runLine } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { CHECKPOINT, clientOf, makeMirror, server } from '../tools/cluster/mirror/scene.js';
import { interfere, startSite } from '../tools/write/site.js';
import { expectRefusal, run, succeed } from './support.js';

describe('a read-only context', () => {
  it('lets commands read, but not write', async () => {
    const site = await Site.start();
    await site.member.put('/k', 'v');
    await site.backUp();
    await site.succeed('context set prod --read-only');
    await site.succeed('get /k --context=prod');
    for (const line of ['del /k', 'cp /k /copy', 'revert /k --yes'])
      expectRefusal(await site.run(`${line} --context=prod`), 'is read-only');
    expect(await site.revision()).toBe(2);
  });

  it('also guards a cluster that is named as the destination', async () => {
    const [from, to] = [await server(), await server()];
    await from.change('a/k=1');
    const file = `--contexts-file=${await tempDir()}/contexts`;
    await succeed(`context set prod --read-only --endpoints=${to.endpoint} ${file}`);
    await to.change('a/own=1');
    for (const line of [
      `make-mirror context:prod --once --prefix=a/ --endpoints=${from.endpoint}`,
      `make-mirror ${to.endpoint} --once --prefix=a/ --dest-prefix=b/ --context=prod`,
      `cp a/own a/copy --to=context:prod --endpoints=${to.endpoint}`,
    ])
      expectRefusal(await run(`${line} ${file}`), 'is read-only');
    expect(await to.contents('')).toEqual(['a/own=1']);
  });

  it('refuses every method that is not a read', () => {
    const reads =
      /\/(Range|RangeStream|Watch|LeaseTimeToLive|LeaseLeases|\w*(List|Get|Status)|Hash|HashKV|Snapshot|Authenticate|Leader|Observe|Check)$/;
    for (const path of [...METHODS_BY_PATH.keys()].filter((each) => !reads.test(each)))
      expect(() => new ReadOnlyGuard('prod').check(path, undefined), path).toThrow('is read-only');
  });

  it('refuses a write in any branch of a transaction', async () => {
    const options = { callTimeoutMillis: PATIENCE_MILLIS, guard: new ReadOnlyGuard('prod') };
    const { kv } = clientOf(await server(), options);
    const read = operation.range({ key: 'k' });
    await kv.txn({ success: [read], failure: [read] });
    // etcd would log this one, although it only reads.
    const nested = { failure: [operation.txn({ success: [read] })] };
    await expect(kv.txn(nested)).rejects.toThrow('is read-only');
    for (const write of [operation.put({ key: 'k' }), operation.deleteRange({ key: 'k' })]) {
      for (const request of [{ success: [read, write] }, { failure: [read, write] }]) {
        await expect(kv.txn(request)).rejects.toThrow('is read-only');
        await expect(kv.txn({ success: [operation.txn(request)] })).rejects.toThrow('is read-only');
      }
    }
  });
});

it('nothing is changed by a dry run of put or del, or by a revert that nobody has confirmed', async () => {
  const { endpoint, change, contents } = await server();
  await change('a/k=1');
  await succeed(`put a/k 2 --dry-run --endpoints=${endpoint}`);
  await succeed(`del a/ --prefix --dry-run --endpoints=${endpoint}`);
  const { stdout, stderr } = await run(`revert a/k --endpoints=${endpoint}`);
  expect(stdout + stderr).toContain('--yes');
  expect(await contents()).toEqual(['a/k=1']);
});

it('only a yes confirms a question', async () => {
  const site = await startSite();
  await site.change('a/k=1');
  const answer = (stdin: string) => site.run('revert a/k', { stdin, errorIsTerminal: true });
  for (const stdin of ['n\n', '\n', '']) {
    await answer(stdin);
    expect(await site.contents()).toEqual(['a/k=1']);
  }
  await site.run('revert a/k -w=json');
  expect(await site.contents()).toEqual(['a/k=1']);
  await answer('y\n');
  expect(await site.contents()).toEqual([]);
});

it('a write is refused if a variable names another cluster than its context', async () => {
  const [named, other] = [await server(), await server()];
  await Promise.all([named.change('a/k=1'), other.change('a/k=1')]);
  const file = `--contexts-file=${await tempDir()}/contexts`;
  await succeed(`context set named --endpoints=${named.endpoint} ${file}`);
  const deleteWith = async (endpoint: string) => {
    const argv = ['del', 'a/k', '--context=named', file, ...PATIENT_FLAGS];
    const environment = { ETCDCTL_ENDPOINTS: endpoint };
    const { exitCode } = await runLine('etcdkit', argv, { environment });
    return [exitCode, await named.contents(), await other.contents()];
  };
  expect(await deleteWith(other.endpoint)).toEqual([128, ['a/k=1'], ['a/k=1']]);
  expect(await deleteWith(named.endpoint)).toEqual([0, [], ['a/k=1']]);
});

it('del --save-to deletes only what it has saved, and replaces no file', async () => {
  const { endpoint, change, contents } = await server();
  const file = join(await tempDir(), 'saved');
  const line = `del a/ --prefix --save-to=${file} --endpoints=${endpoint}`;
  await change('a/k=1');
  interfere('before', 'a/', () => change('a/raced=1'));
  await succeed(line);
  await change('a/later=1');
  expectRefusal(await run(line), 'exists already');
  expect(await readFile(file, 'utf8')).toContain('a/raced');
  expect(await contents()).toEqual(['a/later=1']);
});

it('maintain compacts only with --yes, and not in a dry run', async () => {
  const { endpoint, client, change } = await server();
  await change('a/k=1', 'a/k=2');
  const readPast = () => client.kv.range({ key: 'a/k', revision: 2 });
  const line = `maintain recover-space --endpoints=${endpoint}`;
  for (const flags of ['', '-w=json'])
    expectRefusal(await run(`${line} ${flags}`), 'nothing was changed');
  for (const flags of ['--yes --dry-run', '--yes --dry-run -w=json'])
    await succeed(`${line} ${flags}`);
  await readPast();
  await succeed(`${line} --yes`);
  await expect(readPast()).rejects.toThrow('compacted');
});

it.each(['perf', 'datascale'])(
  'check %s, which deletes its prefix, refuses one with keys',
  async (name) => {
    const { endpoint, change, contents } = await server();
    await change('a/k=1');
    expectRefusal(await run(`check ${name} --prefix=a/ --endpoints=${endpoint}`), 'has keys');
    expect(await contents()).toEqual(['a/k=1']);
  },
);

it('a restore of keys deletes newer ones on request, and only under a prefix that is not empty', async () => {
  const { endpoint, change, contents } = await server();
  const file = join(await tempDir(), 'saved.db');
  await change('a/k=1');
  await succeed(`snapshot save ${file} --endpoints=${endpoint}`);
  await change('a/new=1', 'a/raced=1', 'b/outside=1');
  const line = `backup restore ${file} --to=${endpoint} --settle=0`;
  await succeed(`${line} --prefix=a/`);
  expectRefusal(await run(`${line} --prefix= --delete-created`), 'must not be empty');
  expect(await contents('')).toHaveLength(4);
  interfere('before', 'a/raced', () => change('a/raced=2'));
  await run(`${line} --prefix=a/ --delete-created`);
  expect(await contents('')).toEqual(['a/k=1', 'a/raced=2', 'b/outside=1']);
});

it('mv refuses a destination that overlaps the originals', async () => {
  const { endpoint, change, contents } = await server();
  await change('a/k=1', 'a/b/k=2');
  for (const keys of ['a/k a/k', 'a/ a/b/ --prefix']) {
    expectRefusal(await run(`mv ${keys} --overwrite --endpoints=${endpoint}`), /overlap|same/);
    expect(await contents()).toEqual(['a/b/k=2', 'a/k=1']);
  }
});

it('mv keeps an original that is changed just before its deletion', async () => {
  const { endpoint, change, contents } = await server();
  await change('a/old=1');
  interfere('before', 'a/old', () => change('a/old=raced'));
  expectRefusal(await run(`mv a/old a/new --endpoints=${endpoint}`), 'a/old');
  expect(await contents()).toContain('a/old=raced');
});

it('mv keeps an original that is changed while it is copied, and moves the others', async () => {
  const { endpoint, change, contents } = await server();
  await change('a/1=1', 'a/2=2');
  interfere('before', 'b/1', () => change('a/1=raced'));
  expectRefusal(await run(`mv a/ b/ --prefix --endpoints=${endpoint}`), 'a/1');
  expect(await contents('')).toEqual(['a/1=raced', 'b/1=1', 'b/2=2']);
});

it('revert takes a key from its live lease only on request', async () => {
  const { endpoint, client, change, contents } = await server();
  await client.lease.grant({ ID: 7n, TTL: 3600 });
  await change('a/lock=held@7');
  const line = `revert a/ --prefix --rev=2 --yes --endpoints=${endpoint}`;
  await run(line);
  expect(await contents()).toEqual(['a/lock=held@7']);
  await succeed(`${line} --take-leased`);
  expect(await contents()).toEqual([]);
});

it('undelete keeps a Kubernetes object that is created just before its write', async () => {
  const { endpoint, client, contents } = await server();
  const [path, key] = ['configmaps/shop/c', '/registry/configmaps/shop/c'];
  for (const each of ['namespaces/shop', path])
    await client.put(`/registry/${each}`, objectAt(each));
  await client.delete(key);
  interfere('before', key, () => client.put(key, objectAt(path, { data: { a: 'raced' } })));
  await run(`undelete ${key} --rev=3 --settle=0 --endpoints=${endpoint}`);
  expect(await contents(key)).toEqual([expect.stringContaining('raced')]);
});

it('undelete --overwrite keeps an object of the same name that is changed just before its deletion', async () => {
  const { endpoint, client, contents } = await server();
  const [path, key] = ['configmaps/shop/c', '/registry/configmaps/shop/c'];
  for (const each of ['namespaces/shop', path])
    await client.put(`/registry/${each}`, objectAt(each));
  await client.delete(key);
  const putOther = (a: string) =>
    client.put(key, objectAt(path, { metadata: { uid: 'another' }, data: { a } }));
  await putOther('judged');
  // An object that owns nothing would be replaced without a deletion.
  const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'c', uid: 'another' }];
  await client.put(
    '/registry/pods/shop/p',
    objectAt('pods/shop/p', { metadata: { ownerReferences } }),
  );
  interfere('before', key, () => putOther('raced'));
  const line = `undelete ${key} --rev=3 --overwrite --settle=0 --endpoints=${endpoint}`;
  await run(line);
  expect(await contents(key)).toEqual([expect.stringContaining('raced')]);
  await succeed(line);
  expect(await contents(key)).toEqual([expect.not.stringContaining('another')]);
});

it('no restore writes to a directory that has files', async () => {
  const site = await Site.start();
  const [snapshot, target] = [site.newPath(), site.newPath()];
  await site.member.save(snapshot);
  await site.backUp();
  await mkdir(target);
  await writeFile(join(target, 'precious'), '');
  for (const line of [`snapshot restore ${snapshot}`, 'backup restore STORE']) {
    expectRefusal(await site.run(`${line} --data-dir=${target}`), 'not empty');
    expectRefusal(
      await site.run(`${line} --data-dir=${site.newPath()} --wal-dir=${target}`),
      'exists',
    );
    expect(await readdir(target)).toEqual(['precious']);
  }
});

describe('make-mirror', () => {
  const ONCE = [CHECKPOINT, '--once'];

  it('deletes the keys that only the destination has on request, and only under its prefix', async () => {
    const [from, to] = [await server(), await server()];
    await from.change('a/1=1');
    await to.change('a/extra=1', 'b/outside=1');
    await makeMirror(from, to, ...ONCE);
    expect(await to.contents()).toEqual(['a/1=1', 'a/extra=1']);
    await makeMirror(from, to, ...ONCE, '--delete-extra');
    expect([await to.contents(), await to.contents('b/')]).toEqual([['a/1=1'], ['b/outside=1']]);
  });

  it('refuses to mirror keys onto themselves', async () => {
    const etcd = await server();
    await etcd.change('a/1=1', 'b/outside=1');
    const flags = ['--once', '--no-dest-prefix', '--delete-extra'];
    expectRefusal(await makeMirror(etcd, etcd, ...flags), 'the same cluster');
    expect(await etcd.contents('')).toEqual(['a/1=1', 'b/outside=1']);
  });

  it('revokes a copied lease only if it has no keys of others', async () => {
    const [from, to] = [await server(), await server()];
    for (const ID of [7n, 8n]) await from.client.lease.grant({ ID, TTL: 3600 });
    await from.change('a/1=1@7', 'a/2=1@8');
    await makeMirror(from, to, ...ONCE, '--with-leases');
    await to.change('b/theirs=1@7');
    for (const ID of [7n, 8n]) await from.client.lease.revoke(ID);
    await makeMirror(from, to, ...ONCE, '--with-leases');
    expect((await to.client.lease.list()).leases).toEqual([{ ID: 7n }]);
  });

  it('writes nothing once somebody else has changed its checkpoint', async () => {
    const [from, to] = [await server(), await server()];
    await from.change('a/1=1');
    interfere('before', 'a/1', () => to.change('mirror=precious'));
    expectRefusal(await makeMirror(from, to, ...ONCE), 'was changed');
    expectRefusal(await makeMirror(from, to, ...ONCE), 'is not a checkpoint');
    expect(await to.contents('')).toEqual(['mirror=precious']);
  });
});

it('delete-moved deletes only moved keys: after the promotion, on request, and if none is newer', async () => {
  const source = await server(['--initial-cluster-token=source']);
  await source.change('a/moved=1', 'b/outside=1');
  const standby = await server([`--follow=${source.endpoint}`, '--follow-prefix=a/']);
  await until('the standby has a copy', async () => (await fetch(`${standby.etcd.url}/health`)).ok);
  const line = `delete-moved --endpoints=${standby.endpoint}`;
  expectRefusal(await run(`${line} --yes`), 'not promoted');
  await succeed(`promote --quiet-time=0s --endpoints=${standby.endpoint}`);
  expectRefusal(await run(line), 'nothing was changed');
  await succeed(`${line} --yes --dry-run`);
  await source.change('a/late=1');
  expect(await run(`${line} --yes`)).toMatchObject({
    exitCode: 7,
    stderr: expect.stringContaining('after the promotion'),
  });
  // The request for a further slice counts nothing first, so only its comparison guards the key.
  const calls = new AuthCalls(standby.endpoint);
  onTestFinished(() => calls.close());
  await expect(
    calls.call(FOLLOW_METHODS.deleteAtSource, { start: Buffer.from('a/') }),
  ).rejects.toThrow('has just been written');
  expect(await source.contents()).toEqual(['a/late=1', 'a/moved=1']);
  await source.change('a/late');
  await succeed(`${line} --yes`);
  expect([await source.contents(), await source.contents('b/')]).toEqual([[], ['b/outside=1']]);
});
