import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { Client } from '../../src/client/client.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import { startEtcd, type TestEtcd } from '../../src/testing.js';
import { restoreCluster } from '../../src/tools/files/snapshot-restore/data-directories.js';
import { withSource } from '../../src/tools/sources/open/open-source.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';

const KEY = Buffer.from('key');

let etcd: TestEtcd;
let client: Client;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
});

afterAll(async () => {
  client.close();
  await etcd.stop();
});

/** Puts a value and backs it up. */
async function backUp(directory: string, value: string): Promise<void> {
  await client.kv.put({ key: KEY, value: Buffer.from(value) });
  const argv = [`--endpoints=${etcd.endpoint}`, `--to=${directory}`];
  expect((await runCommand(BackupRun, argv)).exitCode).toBe(0);
}

async function valueIn(directory: string): Promise<string | undefined> {
  const restored = await startEtcd({ storage: { directory } });
  const reader = new Client({ endpoints: [restored.endpoint] });
  const { kvs } = await reader.kv.range({ key: KEY });
  reader.close();
  await restored.stop();
  return kvs[0]?.value.toString();
}

it('restores the latest backup of a directory, or a specific backup given by its file', async () => {
  const root = await tempDir();
  const backups = join(root, 'backups');
  await backUp(backups, 'first');
  await backUp(backups, 'second');
  const [first = ''] = await readdir(backups);
  const latest = join(root, 'latest');
  expect((await runCommand(BackupRestore, [backups, `--data-dir=${latest}`])).exitCode).toBe(0);
  expect(await valueIn(latest)).toBe('second');
  const earlier = join(root, 'earlier');
  const argv = [join(backups, first), `--data-dir=${earlier}`];
  expect((await runCommand(BackupRestore, argv)).exitCode).toBe(0);
  expect(await valueIn(earlier)).toBe('first');
});

it('with --if-missing restores once, and then needs no backup', async () => {
  const root = await tempDir();
  const [backups, directory] = [join(root, 'backups'), join(root, 'data')];
  const flags = [`--data-dir=${directory}`, '--if-missing'];
  const restore = (from: string) => runCommand(BackupRestore, [from, ...flags]);
  expect((await restore(backups)).exitCode).not.toBe(0);
  await backUp(backups, 'first');
  expect((await restore(backups)).exitCode).toBe(0);
  await backUp(backups, 'second');
  for (const from of [backups, join(root, 'gone')]) {
    const stdout = expect.stringContaining('nothing was restored');
    expect(await restore(from)).toMatchObject({ exitCode: 0, stdout });
  }
  expect(await valueIn(directory)).toBe('first');
});

it('refuses --disable-auth in a restore before each start', async () => {
  const argv = ['backups', `--data-dir=${await tempDir()}`, '--if-missing', '--disable-auth'];
  expect(await runCommand(BackupRestore, argv)).toMatchObject({
    stderr: expect.stringContaining('--if-missing cannot be used with --disable-auth'),
    exitCode: 128,
  });
});

it('prints only its summary, and logs the steps with --debug', async () => {
  const root = await tempDir();
  const backups = join(root, 'backups');
  await backUp(backups, 'value');
  const restore = (...flags: string[]) =>
    runCommand(BackupRestore, [backups, '--all-members', ...flags]);
  const quiet = await restore(`--data-dir=${root}/quiet`);
  expect(quiet).toMatchObject({ stderr: '', exitCode: 0 });
  expect(quiet.stdout).toMatch(/^Restored revision \d+ for member /);
  const logged = await restore(`--data-dir=${root}/logged`, '--debug');
  expect(logged.stderr).toContain('restored snapshot');
});

it('leaves no member behind if the restore of a cluster is aborted after the first one', async () => {
  const root = await tempDir();
  await backUp(join(root, 'backups'), 'value');
  const parent = join(root, 'restored');
  const controller = new AbortController();
  const restoring = withSource({ location: join(root, 'backups') }, async (source) =>
    restoreCluster(parent, 'a=http://127.0.0.1:1,b=http://127.0.0.1:2', {
      path: await source.path(),
      logger: silentLogger,
      token: 'token',
      format: 'etcd',
      skipsHashCheck: false,
      bumpRevision: 0n,
      initialMemoryMapBytes: 0n,
      signal: controller.signal,
      onProgress: ({ isLast }) => isLast && controller.abort('stop'),
    }),
  );
  await expect(restoring).rejects.toBe('stop');
  expect(await readdir(parent)).toEqual([]);
});

it('restores nothing from a damaged backup', async () => {
  const root = await tempDir();
  const backups = join(root, 'backups');
  await backUp(backups, 'value');
  const [file = '', manifest = ''] = await readdir(backups);
  const target = join(root, 'restored');
  for (const [name, text] of [
    [file, 'the file has the SHA-256'],
    [manifest, 'the manifest is damaged'],
  ] as const) {
    const content = await readFile(join(backups, name));
    const damaged = Buffer.from(content);
    // In a zstd file, this bit is unused.
    damaged[4] = (damaged[4] ?? 0) ^ 0x10;
    await writeFile(join(backups, name), damaged);
    const { stderr, exitCode } = await runCommand(BackupRestore, [backups, `--data-dir=${target}`]);
    expect(stderr).toMatch(/^Error: the backup 2\S+Z is damaged: /);
    expect(stderr).toContain(text);
    // The snapshot beside a damaged manifest can still be restored.
    expect(stderr.includes('its snapshot may still be intact')).toBe(name === manifest);
    expect(exitCode).toBe(1);
    await writeFile(join(backups, name), content);
  }
  expect(await readdir(root)).toEqual(['backups']);
});
