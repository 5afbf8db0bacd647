import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import BackupRestore from '../../../src/commands/backup/restore.js';
import Diff from '../../../src/commands/diff.js';
import Doctor from '../../../src/commands/doctor.js';
import Export from '../../../src/commands/export.js';
import PickSurvivor from '../../../src/commands/pick-survivor.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import { startEtcd } from '../../../src/testing.js';
import { runCommand } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';

const databaseOf = (directory: string) => join(directory, 'member', 'snap', 'db.lmdb');

async function write(directory: string, snapshotCount: number) {
  const flags = [`--snapshot-count=${snapshotCount}`];
  const etcd = await startEtcd({ storage: { directory }, flags });
  const client = new Client({ endpoints: [etcd.endpoint] });
  for (let index = 0; index < 100; index++) await client.put(`/k/${index}`, 'x');
  client.close();
  await etcd.stop();
}

describe('a database that is older than the log allows', () => {
  it.each(['removed', 'put back'])('is reported after it was %s', async (how) => {
    const root = await tempDir();
    const [directory, earlier] = [join(root, 'd'), join(root, 'earlier')];
    await write(directory, 10);
    await cp(directory, earlier, { recursive: true });
    await write(directory, 10);
    await rm(databaseOf(directory));
    if (how === 'put back') await cp(databaseOf(earlier), databaseOf(directory));
    await expect(startEtcd({ storage: { directory } })).rejects.toThrow('etcdkit salvage');
    const told = expect.stringContaining('is older than its log allows');
    expect(await runCommand(Doctor, [directory])).toMatchObject({ exitCode: 1, stdout: told });
    expect(await runCommand(Diff, [earlier, directory])).toMatchObject({
      exitCode: 2,
      stderr: told,
    });
    expect((await runCommand(PickSurvivor, [directory])).exitCode).toBe(1);
    expect((await runCommand(Export, [directory, join(root, 'out')])).exitCode).toBe(1);
    expect((await runCommand(Doctor, [earlier])).exitCode).toBe(0);
  });
});

it('a missing database needs no backup if the log has all entries', async () => {
  const directory = join(await tempDir(), 'd');
  await write(directory, 10_000);
  await rm(databaseOf(directory));
  const result = await runCommand(Doctor, [directory]);
  expect(result).toMatchObject({ exitCode: 0, stdout: expect.stringContaining('etcdkit serve') });
  const etcd = await startEtcd({ storage: { directory } });
  const client = new Client({ endpoints: [etcd.endpoint] });
  const found = await client.get('/k/99').finally(() => client.close());
  await etcd.stop();
  expect(found?.value.toString()).toBe('x');
});

it('the empty database that a failed start leaves is not restored, even from a copy', async () => {
  const root = await tempDir();
  const [directory, copy] = [join(root, 'd'), join(root, 'copy.db')];
  await write(directory, 10);
  await rm(databaseOf(directory));
  await expect(startEtcd({ storage: { directory } })).rejects.toThrow('etcdkit salvage');
  await cp(databaseOf(directory), copy);
  const target = await startEtcd();
  onTestFinished(() => target.stop());
  const client = new Client({ endpoints: [target.endpoint] });
  onTestFinished(() => client.close());
  await client.put('healthy', '1');
  const refused = { exitCode: 1, stderr: expect.stringContaining('holds no state') };
  const into = [`--to=${target.endpoint}`, '--all-keys', '--overwrite', '--delete-created'];
  const anew = [`--data-dir=${join(root, 'new')}`, '--skip-hash-check'];
  expect(await runCommand(BackupRestore, [copy, ...into])).toMatchObject(refused);
  expect(await runCommand(BackupRestore, [copy, ...anew])).toMatchObject(refused);
  expect(await runCommand(SnapshotRestore, [directory, ...anew])).toMatchObject(refused);
  expect((await client.get('healthy'))?.value.toString()).toBe('1');
});
