/** A database is used only with the WAL that has the last request that it has applied. */

import { cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { Client } from '../../src/client/client.js';
import { LmdbBackend } from '../../src/storage/backend/lmdb.js';
import { FINGERPRINT_KEY } from '../../src/storage/entry-fingerprint.js';
import { startEtcd } from '../../src/testing.js';
import { makeTempDir, type TempDir, tempDir } from '../support/temp-dir.js';
import { succeed } from './support.js';

const [OWN, ETCD] = ['member/snap/db.lmdb', 'member/snap/db'];

let home: TempDir;
const at = (...names: string[]) => join(home.path, ...names);

/** Runs a member, writes the values to one key, and returns what that key then has. */
async function serve(directory: string, ...values: string[]): Promise<string> {
  const etcd = await startEtcd({ storage: { directory }, flags: ['--unsafe-no-fsync'] });
  const client = new Client({ endpoints: [etcd.endpoint] });
  try {
    for (const value of values) await client.put('key', value);
    return String((await client.get('key'))?.value);
  } finally {
    client.close();
    await etcd.stop();
  }
}

// Two copies of one directory reach the same index, term and revision with different requests.
beforeAll(async () => {
  home = await makeTempDir();
  await serve(at('base'), 'base');
  for (const name of ['ours', 'other']) {
    await cp(at('base'), at(name), { recursive: true });
    await serve(at(name), name);
    await succeed(`export ${at(name)} ${at(`${name}-etcd`)}`);
  }
});

afterAll(() => home.remove());

/** Returns a copy of `ours`, with each of the files taken from another directory. */
async function oursWith(files: Record<string, string>): Promise<string> {
  const directory = await tempDir();
  await cp(at('ours'), directory, { recursive: true });
  for (const [file, from] of Object.entries(files)) await cp(at(from, file), join(directory, file));
  return directory;
}

it('a start refuses the database of another run, and keeps its keys', async () => {
  const directory = await oursWith({ [OWN]: 'other' });
  await expect(serve(directory)).rejects.toThrow('different copies of the data directory');
  expect((await readFile(join(directory, OWN))).includes('other')).toBe(true);
});

it('a start continues an older database of the same run', async () => {
  expect(await serve(await oursWith({ [OWN]: 'base' }))).toBe('ours');
});

it.each([
  ["etcdkit's database if the WAL has its last request", { [ETCD]: 'other-etcd' }],
  ["etcd's database if the WAL contradicts etcdkit's", { [OWN]: 'other', [ETCD]: 'ours-etcd' }],
])('the tools and the server use %s', async (_, files) => {
  const directory = await oursWith(files);
  expect(await succeed(`get key --from=${directory}`)).toBe('key\nours\n');
  expect(await serve(directory)).toBe('ours');
});

it.each([
  ["etcdkit's", { [ETCD]: 'other-etcd' }],
  ["etcd's", { [OWN]: 'other', [ETCD]: 'ours-etcd' }],
])(
  'the rows decide for %s database if an earlier release has left no fingerprint',
  async (_, files) => {
    const directory = await oursWith(files);
    const snap = join(directory, 'member/snap');
    const backend = await LmdbBackend.open({ fs: nodeFs, clock: nodeClock, directory: snap });
    backend.delete('meta', FINGERPRINT_KEY);
    await backend.close();
    expect(await serve(directory)).toBe('ours');
  },
);
