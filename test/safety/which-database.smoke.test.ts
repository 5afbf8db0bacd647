/** A database is used only with the WAL that has the last request that it has applied. */

import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { Client } from '../../src/client/client.js';
import SnapshotRestore from '../../src/commands/snapshot/restore.js';
import { LmdbBackend } from '../../src/storage/backend/lmdb.js';
import { FINGERPRINT_KEY } from '../../src/storage/entry-fingerprint.js';
import { snapshotDatabaseName } from '../../src/storage/snap/snapshot-file.js';
import { startEtcd } from '../../src/testing.js';
import { snapshotIndexOf } from '../../src/tools/files/members/outdated-database.js';
import { startOurs } from '../e2e/follow/scene.js';
import { LogLines } from '../member/bootstrap/take-over.js';
import { runCommand } from '../support/run-command.js';
import { makeTempDir, type TempDir, tempDir } from '../support/temp-dir.js';
import { expectRefusal, run, succeed } from './support.js';

const SNAP = 'member/snap';
const [OWN, ETCD] = [`${SNAP}/db.lmdb`, `${SNAP}/db`];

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
  await succeed(`export ${at('base')} ${at('base-etcd')}`);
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
    const snap = join(directory, SNAP);
    const backend = await LmdbBackend.open({ fs: nodeFs, clock: nodeClock, directory: snap });
    backend.delete('meta', FINGERPRINT_KEY);
    await backend.close();
    expect(await serve(directory)).toBe('ours');
  },
);

it('a start keeps the database that it does not use', async () => {
  for (const [kept, files] of Object.entries({
    'imported-db.2': { [ETCD]: 'other-etcd' },
    'unused-db.lmdb': { [OWN]: 'other', [ETCD]: 'ours-etcd' },
  })) {
    const directory = await oursWith(files);
    await writeFile(join(directory, SNAP, 'imported-db'), 'of an earlier start');
    await serve(directory);
    expect((await readFile(join(directory, SNAP, kept))).includes('other')).toBe(true);
  }
});

it('neither the server nor a tool guesses between a contradicted and a damaged database', async () => {
  const directory = await oursWith({ [OWN]: 'other' });
  await writeFile(join(directory, ETCD), Buffer.alloc(16_384, 1));
  const target = join(await tempDir(), 'new');
  for (const line of [
    `snapshot restore ${directory} --skip-hash-check --data-dir=${target}`,
    `export ${directory} ${target}`,
  ])
    expectRefusal(await run(line), 'cannot tell whether');
  await expect(serve(directory)).rejects.toThrow('cannot tell whether');
});

it('the tools do not pass off the database of another run as the member', async () => {
  const directory = await oursWith({ [OWN]: 'other' });
  for (const line of [`get key --from=${directory}`, `export ${directory} ${await tempDir()}`])
    expectRefusal(await run(line), 'has applied a different entry');
  expect((await run(`verify ${directory}`)).exitCode).not.toBe(0);
});

it('a restore refuses the database that etcd has left behind, and one that was never used', async () => {
  const restore = async (file: string) =>
    run(`snapshot restore ${file} --skip-hash-check --data-dir=${await tempDir()}`);
  const directory = await oursWith({});
  await serve(directory, 'newer');
  await cp(at('ours-etcd', ETCD), join(directory, ETCD));
  expectRefusal(await restore(join(directory, ETCD)), 'lacks later changes');
  const words = [join(directory, ETCD), '--skip-hash-check', `--data-dir=${await tempDir()}`];
  expectRefusal(await runCommand(SnapshotRestore, words, { program: 'etcdutl' }), 'is out of date');
  expect(await restore(join(directory, OWN))).toMatchObject({ exitCode: 0 });
  const unused = await tempDir();
  await (await LmdbBackend.open({ fs: nodeFs, clock: nodeClock, directory: unused })).close();
  expectRefusal(await restore(join(unused, 'db.lmdb')), 'holds no state');
});

it("a start refuses etcd's database without its WAL", async () => {
  const directory = await tempDir();
  await cp(at('ours-etcd', ETCD), join(directory, ETCD));
  await expect(serve(directory)).rejects.toThrow('there is no log');
});

it('a start serves a restore that was copied over the directory', async () => {
  const [directory, restored] = [await oursWith({}), await tempDir()];
  await succeed(
    `snapshot restore ${at('other-etcd', ETCD)} --skip-hash-check --format=etcd --data-dir=${restored}`,
  );
  await cp(restored, directory, { recursive: true });
  expect(await serve(directory)).toBe('other');
});

it.each([
  ["etcdkit's", OWN, 'base'],
  ["etcd's", ETCD, 'base-etcd'],
])(
  "%s database from before the WAL's snapshot gives way to a received one",
  async (_, file, from) => {
    const directory = await tempDir();
    await cp(at('ours-etcd'), directory, { recursive: true });
    await rm(join(directory, ETCD));
    await cp(at(from, file), join(directory, file));
    expect((await run(`verify ${directory}`)).exitCode).not.toBe(0);
    if (file === OWN) expectRefusal(await run(`get key --from=${directory}`), 'is older than');
    await expect(serve(directory)).rejects.toThrow('snapshot');
    const index = Math.max(...(await readdir(join(directory, SNAP))).map(snapshotIndexOf));
    await cp(at('ours-etcd', ETCD), join(directory, SNAP, snapshotDatabaseName(index)));
    expect(await serve(directory)).toBe('ours');
  },
);

it('a start reports an imported database that does not match the WAL', async () => {
  for (const [from, reports] of Object.entries({ 'ours-etcd': 0, 'other-etcd': 1 })) {
    const directory = await oursWith({ [ETCD]: from });
    await rm(join(directory, OWN));
    const log = new LogLines();
    await (await startEtcd({ storage: { directory }, logger: log.logger })).stop();
    expect(log.of('the database does not match the WAL')).toHaveLength(reports);
  }
});

it('a start creates no empty member inside a data directory', async () => {
  await expect(serve(join(await oursWith({}), 'member'))).rejects.toThrow('set --data-dir to');
});

it.each<[string, (client: Client) => Promise<unknown>]>([
  ['lease', ({ lease }) => lease.grant({ TTL: 3600 })],
  ['role', ({ auth }) => auth.roleAdd('new')],
])('without a WAL, no tool guesses between databases that differ only in a %s', async (_, add) => {
  const directory = await oursWith({});
  const etcd = await startOurs([], { storage: { directory } });
  await add(etcd.client);
  await etcd.stop();
  const exported = await tempDir();
  await succeed(`export ${directory} ${exported}`);
  await rm(join(directory, 'member/wal'), { recursive: true });
  const restore = `snapshot restore ${directory} --skip-hash-check --data-dir=${await tempDir()}`;
  await cp(at('ours-etcd', ETCD), join(directory, ETCD));
  expectRefusal(await run(restore), 'cannot tell whether');
  await cp(join(exported, ETCD), join(directory, ETCD));
  // The databases are equal now. Without the WAL, the user must still name the one to take as it is.
  const { exitCode, stderr } = await run(restore);
  expect(exitCode).toBe(7);
  await succeed(restore.replace(directory, `${/name the file (\S+)/.exec(stderr)?.[1]}`));
});
