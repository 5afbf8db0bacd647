import { describe, expect, it } from 'vitest';
import { Scene } from '../kubernetes-restore/scene.js';
import { commandsFor, output, undoOf } from './support.js';

/** Writes the versions of a key. The first one gets revision 4. */
async function history(path: string, ...versions: Parameters<Scene['put']>[0][string][]) {
  const scene = await Scene.start();
  for (const version of versions) await scene.put({ [path]: version });
  const run = (line: string) => commandsFor(scene.endpoint)(`${line} --yes --settle=0`);
  return { scene, run, value: async () => (await scene.value(path)) ?? '' };
}

describe('revert --merge of a key', () => {
  it('is advised, can be repeated, and has an undo', async () => {
    const { run, value } = await history('app', 'a: 1\nb: 1', 'a: 2\nb: 1', 'a: 2\nb: 2 # ok');
    expect(await run('revert --rev=5')).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('--merge'),
    });
    const done = await output(run('revert --rev=5 --merge'));
    expect([done, await value()]).toEqual([
      expect.stringContaining('" a: 2 -> 1\n'),
      'a: 1\nb: 2 # ok',
    ]);
    expect(await output(run('revert --rev=5 --merge'))).toContain('already as wanted');
    await output(run(undoOf(done)));
    expect(await value()).toBe('a: 2\nb: 2 # ok');
  });

  it('keeps what lies between the chosen revisions', async () => {
    const { run, value } = await history(
      'app',
      '[0,0,0]',
      '[1,0,0]',
      '[1,2,0]',
      '[3,2,0]',
      '[3,2,4]',
    );
    await output(run('revert --rev=5,7 --merge'));
    expect(await value()).toBe('[0,2,4]');
  });

  it('names a field that was changed again, which --overwrite takes back too', async () => {
    const { run, value } = await history(
      'app',
      '{"a":1,"b":1}',
      '{"a":2,"b":2}',
      '{"a":3,"b":2,"c":3}',
    );
    expect((await run('revert --rev=5')).stderr).toContain('fields: a; --merge --overwrite');
    expect(await run('revert --rev=5 --merge')).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('same fields: a;'),
    });
    expect(await value()).toBe('{"a":3,"b":2,"c":3}');
    await output(run('revert --rev=5 --merge --overwrite'));
    expect(await value()).toBe('{"a":1,"b":1,"c":3}');
  });

  it.each([4, 5])('keeps a created key, and a value without fields: %i', async (revision) => {
    const { run, value } = await history('app', 'one', 'two', 'three');
    await output(run(`revert --rev=${revision} --merge`), 7);
    expect(await value()).toBe('three');
  });

  it('keeps the lease that the key has got since', async () => {
    const { scene, run } = await history('app', 'a: 1', 'a: 2');
    const { ID: lease } = await scene.client.lease.grant({ TTL: 600 });
    await scene.client.kv.put({ key: '/registry/app', value: 'a: 2\nb: 1', lease });
    await output(run('revert --rev=5 --merge'));
    expect(await scene.client.get('/registry/app')).toMatchObject({
      lease,
      value: Buffer.from('a: 1\nb: 1'),
    });
  });
});

describe('revert --merge of an object', () => {
  const MAP = 'configmaps/shop/web';

  it('reaches into the files of a ConfigMap, and tells labels apart', async () => {
    const map = (file: string, labels?: object) => ({ metadata: { labels }, data: { file } });
    const { run, value } = await history(
      MAP,
      map('a: 1'),
      map('a: 2', { bad: '' }),
      map('a: 2 # why\nb: 1', { bad: '', good: '' }),
    );
    await output(run('revert --rev=5 --merge'));
    const { metadata, data } = JSON.parse(await value());
    expect([metadata.labels, data]).toEqual([{ good: '' }, { file: 'a: 1 # why\nb: 1' }]);
  });

  it.each([{ uid: 'new' }, { deletionTimestamp: '2026-01-31T12:00:00Z' }])(
    'leaves one alone that has got %j',
    async (metadata) => {
      const { scene, run } = await history(
        MAP,
        { data: { a: '1' } },
        { data: { a: '2' } },
        { metadata, data: { a: '2' } },
      );
      await output(run('revert --rev=5 --merge'), 7);
      expect(await scene.revision()).toBe(6);
    },
  );
});
