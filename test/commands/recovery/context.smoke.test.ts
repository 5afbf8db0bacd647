import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { expectRefusal, run, succeed } from '../../safety/support.js';
import { tempDir } from '../../support/temp-dir.js';
import { backedUpMember, restored } from '../backup-scene.js';
import { newKey, put } from './node.js';

async function withContext(settings: (key: string) => string = (key) => `--identity=${key}`) {
  const root = await tempDir();
  const store = join(root, 'store');
  const member = await backedUpMember(store);
  const key = await newKey(join(root, 'key'));
  const file = `--contexts-file=${root}/contexts.yaml`;
  await succeed(
    `context set prod ${file} --endpoints=${member.endpoint} --backups=${store} ${settings(key.path)}`,
  );
  const prod = `--context=prod ${file}`;
  const byHand = async (flags = '') =>
    JSON.parse(await succeed(`backup run ${prod} -w=json ${flags}`));
  return { ...member, root, store, key, file, prod, byHand };
}

it.each(['identity', 'passphrase-file'])(
  'all backup commands take the store and the %s from a context',
  async (setting) => {
    const { root, client, prod, file, byHand } = await withContext((key) => `--${setting}=${key}`);
    await client.put('/a', 'b');
    const { name, file: stored } = await byHand();
    expect(stored.encodings).toContain('age');
    for (const line of ['list', 'verify', `verify ${name}`, 'prune --keep-last=1'])
      expect(await succeed(`backup ${line} ${prod}`)).toContain(name);
    expect(await succeed(`backup restore ${prod} --to=${root}/new`)).toContain(
      'Restored revision 2',
    );
    await client.kv.deleteRange({ key: '/a' });
    await succeed(`backup restore /a --prefix --to=context:prod --yes ${file}`);
    expect(await succeed(`get /a ${prod}`)).toBe('/a\nb\n');
  },
);

it('a backup by hand is for the current key of the context, never for one that only the store names', async () => {
  const { root, store, key, backUp, byHand } = await withContext();
  const [next, intruder] = [await newKey(`${root}/next`), await newKey(`${root}/intruder`)];
  put(key.path, `${key.secret}\n${next.secret}\n`);
  for (const current of [key, next]) {
    const { key_ids } = await backUp(current.write);
    expect((await byHand()).key_ids).toEqual(key_ids);
  }
  await backUp(intruder.write);
  const { name } = await byHand(`--to=${store}/`);
  expect([
    (await restored(store, name, intruder.read)).exitCode,
    (await restored(store, name, next.read)).exitCode,
  ]).toEqual([3, 0]);
});

it('a lost key stops each backup, unless a plain one is asked for', async () => {
  const { root, store, key, prod, byHand } = await withContext();
  rmSync(key.path);
  expectRefusal(await run(`backup run ${prod}`), 'no such file');
  expect(existsSync(store)).toBe(false);
  expectRefusal(await run(`backup run ${prod} --to=${root}/copy`), 'no such file');
  const { file } = await byHand(`--to=${root}/copy --without-encryption`);
  expect(file.encodings).toEqual(['zstd']);
  await succeed(`backup verify ${root}/copy ${prod}`);
});

it('one of several stores is not guessed', async () => {
  const { store, prod, byHand } = await withContext((key) => `--backups=${key}.store`);
  for (const line of ['run', 'follow', 'list', 'prune --keep-last=1'])
    expectRefusal(await run(`backup ${line} ${prod}`), 'has 2 backup stores');
  await byHand(`--to=${store}`);
  await succeed(`backup list ${store} ${prod}`);
});
