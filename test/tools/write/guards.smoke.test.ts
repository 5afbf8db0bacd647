import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { revertWords, Undo } from '../../../src/tools/write/undo.js';
import { objectAt } from '../../commands/kubernetes-restore/scene.js';
import { tempDir } from '../../support/temp-dir.js';
import { interfere, startSite } from './site.js';

const words = (text: string): string[] => text.split(' ').filter(Boolean);

describe('revert', () => {
  // The history starts at revision 2. `a/k` alone is a deletion.
  it.each([
    ['a/k=1 a/k=2 a/k=3', '3', 'a/k=3', 'kept'],
    ['a/k=1 a/k=2 a/k', '3', '', 'kept'],
    ['a/k=1 a/k=2 a/k=2@7', '3 --take-leased', 'a/k=2@7', 'kept'],
    ['a/k=1 a/k=2 a/k=3 a/k=2', '3', 'a/k=1', ''],
    ['a/k=1 a/k=2 a/k=1', '3', 'a/k=1', ''],
    ['a/k=1 a/k=2 a/k=3 a/k=4', '3,5', 'a/k=4', 'kept'],
    ['a/k=1 a/k=2 a/k=3 a/k=4 a/k=4', '3,5', 'a/k=4', 'kept'],
    ['a/k=1 a/k=2 a/j=1 a/k=4', '3,5', 'a/j=1 a/k=1', ''],
    ['a/k=1 a/k=2 a/k=3 a/k=3', '3..4', 'a/k=1', ''],
    ['a/k=1 a/k=2', '2', 'a/k=2', 'kept'],
    ['a/k=1 a/k2=1 b=1', '2..4 a/', 'b=1', ''],
    ['a/k=1 a/k2=1', '2..3 a/k --exact', 'a/k2=1', ''],
    ['a/c=good a/k=n1@7 a/c=bad a/k a/k=n2@8', '4..6', 'a/c=good a/k=n2@8', 'held'],
    ['a/k=n1@7 a/k=n2@8', '3 --take-leased', 'a/k=n1@7', ''],
    ['a/k=n1@7 a/k=n2@8', '3 --overwrite', 'a/k=n1@7', ''],
    ['a/j=1 a/k=lock@7', '2..3', 'a/k=lock@7', 'held'],
    ['a/k=1 a/k=1@7', '3', 'a/k=1@7', 'held'],
    ['a/k=1@7 a/k=2@7', '3', 'a/k=1@7', ''],
    ['a/k=1@7 a/k=1', '3', 'a/k=1@7', ''],
  ])('after "%s", --rev=%s leaves "%s"', async (history, flags, after, outcome) => {
    const { change, json, contents } = await startSite();
    await change(...words(history));
    const left = { not_written: words(outcome).map(() => ({ key: 'a/k', outcome })) };
    const [before, exitCode] = [await contents(''), outcome ? 7 : 0];
    expect(await json(`revert --dry-run --rev=${flags}`)).toMatchObject({ exitCode, ...left });
    const result = await json(`revert --yes --rev=${flags}`);
    expect(result).toMatchObject({ exitCode, ...left });
    expect(result.stderr.match(/^! /gm) ?? []).toHaveLength(left.not_written.length);
    if (outcome) {
      expect(await contents('')).toEqual(before);
      const kept = await json(`revert --yes --keep-existing --rev=${flags}`);
      expect(kept).toMatchObject({ exitCode: 0, ...left });
    }
    expect(await contents('')).toEqual(words(after));
  });

  it.each([
    ['a/k=1 a/k=2', 'a/k=raced', 'a/k=raced', 7],
    ['a/k=1 a/k=2', 'a/k', '', 7],
    ['a/k=1 a/k=2', 'a/k=1', 'a/k=1', 0],
    ['b=1 a/k=1', 'a/k=raced', 'a/k=raced', 7],
    ['b=1 a/k=1', 'a/k', '', 0],
  ])(
    'after "%s", keeps "%s" from the last moment even with --overwrite',
    async (history, raced, after, exitCode) => {
      const { change, json, contents } = await startSite();
      await change(...words(history));
      interfere('before', 'a/k', () => change(raced));
      expect(await json('revert --rev=3 --yes --overwrite')).toMatchObject({
        exitCode,
        written: 0,
      });
      expect(await contents()).toEqual(words(after));
    },
  );

  it.each([
    ['x@7 x y', '3 --merge', 'y@7', ''],
    ['x y y@7', '3 --merge', 'x@7', ''],
    ['x y x@7', '3 --merge', 'x@7', ''],
    ['x@7 x x@8', '3 --merge', 'x@8', 'same fields: (lease)'],
    ['x y z', '3 --merge --overwrite', 'x', ''],
    ['[1] [2]', '2 --merge', '[2]', 'at revision 3, and cannot be merged'],
    ['[1] [2]', '2 --merge --overwrite', '', ''],
    ['[1] - [2]', '3 --merge', '[2]', 'cannot be merged'],
    ['[1] [2] -', '3 --merge', '', 'cannot be merged'],
    ['[1,0] - [2,0] [2,1]', '3..4 --merge', '[1,1]', ''],
    [
      '[0,0] [1,0] [1,1] [1,2]',
      '3',
      '[1,2]',
      'at revision 4, in other fields; --merge keeps those',
    ],
    ['[0,0,0] [1,0,0] [1,2,0] [1,2,3]', '3,5 --merge', '[0,2,0]', ''],
    [
      [1, 2, 3].map((n) => `{"a":${n},"b":${n},"c":${n},"d":${n},"e":${n},"f":${n}}`).join(' '),
      '3 --merge',
      undefined,
      'fields: a, b, c, d, e;',
    ],
  ])('after the values %s, --rev=%s leaves "%s"', async (values, flags, after, reason) => {
    const { change, json, contents } = await startSite();
    await change(...words(values).map((value) => (value === '-' ? 'a/k' : `a/k=${value}`)));
    const [left] = (await json(`revert --yes --rev=${flags}`)).not_written;
    expect(left?.reason ?? '').toEqual(reason && expect.stringContaining(reason));
    expect(String(await contents()).slice(4)).toBe(after ?? words(values).at(-1));
  });

  it('merges around the chosen revisions of other keys', async () => {
    const { change, run, contents } = await startSite();
    await change(
      'b=1',
      'a/k=[0,0,0]',
      'a/k=[1,0,0]',
      'a/k=[1,2,0]',
      'a/k=[1,2,3]',
      'a/k',
      'b=2',
      'a/k=[1,4,3]',
    );
    await run('revert --yes --merge --rev=2,4,6,8');
    expect(await contents('')).toEqual(['a/k=[0,4,0]']);
  });

  it('merges no bytes that are not text', async () => {
    const { client, run } = await startSite();
    for (const value of ['a: 1', 'a: 2', 'a: 2\nb: \xff'])
      await client.put('k', Buffer.from(value, 'latin1'));
    expect((await run('revert --yes --merge --rev=3')).stderr).toContain('cannot be merged');
  });

  it.each([
    [65_536, true],
    [65_537, false],
  ])('advises a merge of %i bytes: %s, and makes it on request', async (bytes, isAdvised) => {
    const { change, run } = await startSite();
    await change('k=a: 1', 'k=a: 2', `k=${'a: 2\nb: '.padEnd(bytes, 'x')}`);
    expect((await run('revert --yes --rev=3')).stderr.includes('--merge')).toBe(isAdvised);
    expect((await run('revert --yes --rev=3 --merge')).exitCode).toBe(0);
  });

  it('advises --from only after a compaction, and finds nothing in an empty span', async () => {
    const { change, run, compact } = await startSite();
    await change('a/k=1');
    expect((await run('revert --rev=1')).stderr).not.toContain('--from');
    await compact();
    expect((await run('revert --rev=2')).stderr).toContain('--from');
    expect((await run('revert a/ --start-rev=3')).stderr).toContain('nothing has changed');
  });

  it('overwrites the conflict that the user has seen', async () => {
    const { change, run, contents } = await startSite();
    await change('a/k=1', 'a/k=2', 'a/k=3');
    await run('revert --rev=3 --overwrite', { stdin: 'y\n', errorIsTerminal: true });
    expect(await contents()).toEqual(['a/k=1']);
  });

  it('drops only a lease that is gone, and knows its own work when it is repeated', async () => {
    const { change, json, contents, client } = await startSite();
    await change('a/j=1@8', 'a/k=1@7', 'a/j=1');
    await client.lease.revoke(7n);
    for (const written of [2, 0]) {
      expect(await json('revert --rev=4..5 --yes --without-leases')).toMatchObject({
        exitCode: 0,
        written,
        unchanged: 2 - written,
      });
      expect(await contents()).toEqual(['a/j=1@8', 'a/k=1']);
    }
  });

  it('takes back the first revision after a compaction, and none outside the history', async () => {
    const { change, run, contents, compact } = await startSite();
    expect((await run('revert --rev=1 --yes')).stderr).toContain('empty store');
    await change('a/k=1', 'a/k=2');
    await compact();
    await change('a/k=3');
    expect((await run('revert --rev=3..4 --yes')).stderr).toContain('3 cannot be reverted');
    expect((await run('revert --rev=4..5 --yes')).stderr).toContain('5 does not exist yet');
    expect([(await run('revert --rev=4 --yes')).exitCode, await contents()]).toEqual([
      0,
      ['a/k=2'],
    ]);
  });

  it('finds each of many keys among untouched ones, and lists the first', async () => {
    const { change, run, contents } = await startSite();
    const keys = Array.from({ length: 140 }, (_, at) => `a/${100 + at}`);
    await change(...keys.map((key) => `${key}=${key}`));
    const before = await contents();
    await change(
      ...keys
        .filter((_, at) => at % 2 === 0)
        .map((key) => `${key}=bad`)
        .reverse(),
    );
    const { stdout } = await run('revert a/ --start-rev=142 --yes');
    expect(stdout).toMatch(/"a\/178" .*\nand 30 keys more.*\n70 keys were taken back/);
    expect(await contents()).toEqual(before);
  });

  it('asks for --take-leased in its undo only if it has given a key to a lease', async () => {
    const { change, json, endpoint } = await startSite();
    await change('a/j=1@7', 'a/k=1@7', 'a/j=2@7', 'a/k');
    const undo = (revision: number) => `etcdkit revert --rev=${revision} --endpoints=${endpoint}`;
    expect((await json('revert --rev=4 --yes')).undo).toBe(undo(6));
    expect((await json('revert --rev=5 --yes')).undo).toBe(`${undo(7)} --take-leased`);
  });

  it.each([
    [{ status: { seen: 1 } }, 0],
    [{ data: { a: 'new' } }, 7],
  ])(
    'deletes a created object unless its content changes meanwhile: %j',
    async (fields, exitCode) => {
      const { client, change, json, contents } = await startSite();
      const put = (path: string, more = {}) =>
        client.put(`/registry/${path}`, objectAt(path, more));
      await put('namespaces/shop');
      await put('configmaps/shop/c');
      await change('a/k=1');
      interfere('before', 'a/k', () => put('configmaps/shop/c', fields));
      expect(await json('revert --rev=3..4 --yes --settle=0')).toMatchObject({ exitCode });
      expect(await contents('/registry/configmaps/')).toHaveLength(exitCode ? 1 : 0);
    },
  );
});

describe('mv', () => {
  it.each([
    ['before', 'b/1', 'a/1=new', 'a/1=new b/1=1 b/2=2', 'a/1 kept'],
    ['before', 'b/1', 'a/1=1@7', 'a/1=1@7 b/1=1 b/2=2', 'a/1 kept'],
    ['before', 'b/1', 'a/3=new', 'a/3=new b/1=1 b/2=2', 'a/3 kept'],
    ['before', 'b/1', 'a/1=1', 'b/1=1 b/2=2', ''],
    ['before', 'b/1', 'b/2=new', 'a/1=1 a/2=2 b/1=1 b/2=new', 'b/2 newer'],
    ['before', 'b/1', 'b/3=new', 'b/1=1 b/2=2 b/3=new', ''],
    ['after', 'b/1', 'b/1', 'a/1=1 a/2=2 b/2=2', 'b/1 deleted-again'],
    ['before', 'a/1', 'a/1=new', 'a/1=new b/1=1 b/2=2', 'a/1 newer'],
    ['before', 'a/1', 'a/1', 'b/1=1 b/2=2', 'a/1 kept'],
    ['after', 'a/1', 'a/1=new', 'a/1=new b/1=1 b/2=2', 'a/1 changed-again'],
  ] as const)(
    'loses no value if %s its write of %s comes "%s"',
    async (when, at, raced, after, left) => {
      const { change, json, contents } = await startSite();
      await change('a/1=1', 'a/2=2', 'b/2=old');
      interfere(when, at, () => change(raced));
      const [key, outcome] = words(left);
      expect(await json('mv a/ b/ --prefix --overwrite')).toMatchObject(
        key
          ? { exitCode: 7, not_written: [{ key, outcome }] }
          : { exitCode: 0, copied: 2, deleted: 2 },
      );
      expect(await contents('')).toEqual(words(after));
    },
  );

  it.each([
    ['a/1=1 a/10=2', 'a/1 a/1x', 0, 'a/10=2 a/1x=1'],
    ['a/1=1 b/1=1', 'a/1 b/1', 0, 'b/1=1'],
    ['a/1=1 b/1=1@7', 'a/1 b/1', 7, 'a/1=1 b/1=1@7'],
    ['a/1=1@7 b/1=1', 'a/1 b/1 --without-leases', 7, 'a/1=1@7 b/1=1'],
    ['a/1=1 a/2=2 b/2=x', 'a/ b/ --prefix', 7, 'a/1=1 a/2=2 b/2=x'],
    ['b/1=1', 'a/ b/ --prefix', 1, 'b/1=1'],
    ['a/1=1', 'a/1 a/1 --overwrite', 128, 'a/1=1'],
    ['a/b/1=1', 'a/b/ a/ --prefix', 128, 'a/b/1=1'],
  ])('with "%s", "%s" exits with %i', async (keys, line, exitCode, after) => {
    const { change, run, contents } = await startSite();
    await change(...words(keys));
    expect([(await run(`mv ${line}`)).exitCode, await contents('')]).toEqual([
      exitCode,
      words(after),
    ]);
  });

  it('renames the other keys if the lease of one ends', async () => {
    const { change, run, contents, client } = await startSite();
    await change('a/1=1@7', 'a/2=2');
    interfere('before', 'b/1', () => client.lease.revoke(7n));
    expect(await run('mv a/ b/ --prefix')).toMatchObject({
      exitCode: 0,
      stdout: '1 key renamed\n',
    });
    expect(await contents('')).toEqual(['b/2=2']);
  });

  it('takes a manifest without a UID for a plain key', async () => {
    const { run, client } = await startSite();
    await client.put('a/1', objectAt('configmaps/shop/c', { metadata: { uid: undefined } }));
    expect((await run('mv a/1 a/2')).stdout).toBe('1 key renamed\n');
  });

  it('renames more keys than a batch holds, each once', async () => {
    const { run, json, contents } = await startSite();
    const keys = Array.from({ length: 520 }, (_, at) => [`a/${at}`, 'v']);
    await run('import -', { stdin: JSON.stringify(Object.fromEntries(keys)) });
    expect(await json('mv a/ b/ --prefix')).toMatchObject({ copied: 520, deleted: 520 });
    expect([await contents(), (await contents('b/')).length]).toEqual([[], 520]);
  });
});

describe('import', () => {
  const record = (fields: object) => JSON.stringify({ key: 'a/k', value: 'new value', ...fields });
  const COPY = { create_revision: 2, mod_revision: 2, version: 1 };

  it.each([
    ['a/k=1', { mod_revision: 2 }, '', true],
    ['a/k=1', { mod_revision: 3 }, '', false],
    ['a/k=1 a/k=1', { mod_revision: 2 }, '', false],
    ['b=1', { mod_revision: 9 }, '', true],
    ['a/k=1', {}, '', false],
    ['a/k=1', COPY, '', false],
    ['a/k=1', COPY, ' --same-cluster', true],
    ['a/k=1 a/k=1', COPY, ' --same-cluster', false],
  ])('after "%s", a record with %j%s is written: %s', async (history, fields, flag, complete) => {
    const { change, json, contents } = await startSite();
    await change(...words(history));
    expect(await json(`import -${flag}`, { stdin: record(fields) })).toMatchObject({ complete });
    expect(await contents()).toEqual([complete ? 'a/k=new value' : 'a/k=1']);
  });

  it('keeps a key that is created meanwhile, whatever revision the record names', async () => {
    const { change, run, contents } = await startSite();
    interfere('before', 'a/k', () => change('a/k=raced'));
    await run('import -', { stdin: record({ mod_revision: 9 }) });
    expect(await contents()).toEqual(['a/k=raced']);
  });

  it.each([
    ['a/j=1 a/k=1', 'a/k=2'],
    ['a/j=x a/k=x', 'a/j=x a/k=x'],
    ['a/j=1 a/k=1 a/k', ''],
  ])('applies a difference only to what it names: "%s"', async (history, after) => {
    const [from, to] = [await startSite(), await startSite()];
    await from.change('a/j=1', 'a/k=1', 'a/j', 'a/k=2');
    await to.change(...words(history));
    await to.run('import - --keep-existing', { stdin: (await from.run('diff 3 -w=jsonl')).stdout });
    expect(await to.contents()).toEqual(words(after));
  });

  it('with --overwrite takes the last value, but nothing of a file with a late error', async () => {
    const { run, contents } = await startSite();
    const stdin = `${record({ value: 'the first' })}\n${record({})}\n`;
    expect((await run('import - --overwrite', { stdin: `${stdin}{"key` })).exitCode).toBe(3);
    expect(await contents()).toEqual([]);
    await run('import - --overwrite', { stdin });
    expect(await contents()).toEqual(['a/k=new value']);
  });
});

it.each([
  ['a/k=1 a/k=2', 'a/k=1', '', 'a/k=1', 7],
  ['a/k=1 a/k=2', 'a/k=1', ' --overwrite', 'a/k=2', 0],
  ['a/k=1 a/k=2', 'a/k=x', '', 'a/k=x', 7],
  ['a/k=1 b=1 a/k=2', 'b=1 a/k=1', '', 'a/k=1', 7],
  ['a/k=1@7 a/k=2@8', 'a/k=1@7', '', 'a/k=1@7', 7],
  ['a/k=1', 'a/j=1 a/k=1', '', 'a/j=1 a/k=1', 0],
  ['a/k=1', 'a/j=1@7 a/k=1', ' --delete-created', 'a/k=1', 0],
  ['a/k=1@9', '', ' --with-leases', 'a/k=1@9', 0],
  ['a/k=1@9', '', ' --without-leases', 'a/k=1', 0],
  ['a/k=1@9', 'a/k=1', ' --without-leases', 'a/k=1', 0],
  ['a/k=1@9', 'a/k=1', '', 'a/k=1', 7],
  ['a/k=1@9', 'a/k=x', ' --without-leases', 'a/k=x', 7],
  ['a/k=1@9', 'a/k=1@7', ' --without-leases', 'a/k=1@7', 7],
  ['a/k=1@7', 'a/k=1', ' --without-leases', 'a/k=1', 7],
])('a backup of "%s" into "%s"%s leaves "%s"', async (stored, history, flag, after, exitCode) => {
  const [from, to, file] = [await startSite(), await startSite(), join(await tempDir(), 'db')];
  await from.client.lease.grant({ ID: 9n, TTL: 3600 });
  await from.change(...words(stored));
  await from.run(`save ${file}`);
  await to.change(...words(history));
  const line = `restore ${file} --to=${to.endpoint} --prefix=a/${flag}`;
  expect(await to.json(`${line} --dry-run`)).toMatchObject({ exitCode, complete: !exitCode });
  expect((await to.client.lease.list()).leases).toHaveLength(2);
  const done = await to.json(line);
  expect([done.exitCode, await to.contents()]).toEqual([exitCode, words(after)]);
  expect(done.result.granted_leases).toBe(flag === ' --with-leases' ? 1 : undefined);
});

it('an undo joins revisions, and has a command for each permitted prefix that was written', async () => {
  expect(revertWords([10, 3, 9, 3, 5]).join(' ')).toBe('revert --rev=3,5,9..10');
  const undo = new Undo(async (prefix) => /^(long\/app\/|-x|unused)/.test(String(prefix)));
  const keys = words('long/app/1 long/app/2 -x k k2 unused').map((key) => Buffer.from(key));
  await undo.prepare(keys.map((key) => ({ key })));
  for (const [at, key] of keys.slice(0, -1).entries()) undo.add(key, at + 2);
  expect(undo.command()?.replaceAll('etcdkit revert --rev=', '')).toBe(
    '6 --exact -- k2 && 5 --exact -- k && 4 --prefix -- -x && 2..3 long/app/',
  );
});
