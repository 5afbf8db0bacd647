/** The guards of writes, apart from those that all plans share (`tools/write/situations`). */

import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ReadOnlyGuard } from '../../src/cli/frame/connection/read-only-guard.js';
import { operation } from '../../src/client/transactions.js';
import { FOLLOW_METHODS } from '../../src/protocol/proto/follow-methods.js';
import { METHODS_BY_PATH } from '../../src/protocol/proto/services.js';
import { objectAt } from '../commands/kubernetes-restore/scene.js';
import { Site } from '../commands/timelines/site.js';
import { AuthCalls } from '../support/auth-calls.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { until } from '../support/until.js';
import { CHECKPOINT, clientOf, makeMirror, server } from '../tools/cluster/mirror/scene.js';
import { interfere } from '../tools/write/site.js';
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
    await kv.txn({ success: [read], failure: [operation.txn({ success: [read] })] });
    for (const write of [operation.put({ key: 'k' }), operation.deleteRange({ key: 'k' })]) {
      for (const request of [{ success: [read, write] }, { failure: [read, write] }]) {
        await expect(kv.txn(request)).rejects.toThrow('is read-only');
        await expect(kv.txn({ success: [operation.txn(request)] })).rejects.toThrow('is read-only');
      }
    }
  });
});

it('nothing is changed by a dry run of del, or by a revert that nobody has confirmed', async () => {
  const { endpoint, change, contents } = await server();
  await change('a/k=1');
  await succeed(`del a/ --prefix --dry-run --endpoints=${endpoint}`);
  const { stdout, stderr } = await run(`revert a/k --endpoints=${endpoint}`);
  expect(stdout + stderr).toContain('--yes');
  expect(await contents()).toEqual(['a/k=1']);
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

  it('writes nothing once somebody else has changed its checkpoint', async () => {
    const [from, to] = [await server(), await server()];
    await from.change('a/1=1');
    interfere('before', 'a/1', () => to.change('mirror=precious'));
    expectRefusal(await makeMirror(from, to, ...ONCE), 'was changed');
    expectRefusal(await makeMirror(from, to, ...ONCE), 'is no checkpoint');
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
  await succeed(line);
  await succeed(`${line} --yes --dry-run`);
  await source.change('a/late=1');
  expectRefusal(await run(`${line} --yes`), 'after the promotion');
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
