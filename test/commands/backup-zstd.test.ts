import { execFile, spawnSync } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import HashKv from '../../src/commands/hashkv.js';
import SnapshotRestore from '../../src/commands/snapshot/restore.js';
import { binaryPath } from '../support/binary.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { type BackedUp, startBackedUp } from './sources/support.js';

const hasPrograms =
  process.env.CI === 'true' ||
  ['age', 'zstd'].every((name) => !spawnSync(name, ['--version']).error);
const ZSTD = '--compression=zstd';
const GZIP = '--compression=gzip';

let cluster: BackedUp;

beforeAll(async () => {
  cluster = await startBackedUp();
  for (let n = 0; n < 30; n++) await cluster.put(`/k${n}`, `value ${n} `.repeat(10_000));
});

afterAll(() => cluster.stop());

const endings = async (directory: string) =>
  (await readdir(directory)).map((name) => name.slice(24));
const hashOf = async (path: string) =>
  JSON.parse((await runCommand(HashKv, [path, '-w=json'])).stdout).hash;
const clusterHash = async () => (await cluster.client.maintenance.hashKv(0)).hash;

describe('a backup with zstd', () => {
  it.skipIf(!hasPrograms)(
    'opens with age and zstd alone, from a directory and from standard output',
    async () => {
      const cwd = await tempDir();
      const identity = await generateX25519Identity();
      await writeFile(join(cwd, 'key'), identity);
      await cluster.backUp(join(cwd, 'b'), `--recipient=${await identityToRecipient(identity)}`);
      expect(await endings(join(cwd, 'b'))).toEqual(['.db.zst.age', '.json']);
      const script = `age -d -i key b/*.age | zstd -d >stored.db; "$@" --to - | zstd -d >piped.db`;
      const run = [process.execPath, binaryPath('etcdkit'), 'backup', 'run', cluster.endpoints];
      await promisify(execFile)('/bin/sh', ['-ec', script, 'sh', ...run], { cwd });
      expect(await hashOf(join(cwd, 'stored.db'))).toBe(await clusterHash());
      expect(await hashOf(join(cwd, 'piped.db'))).toBe(await clusterHash());
      const verified = await runCommand(BackupVerify, [join(cwd, 'b'), `--identity=${cwd}/key`]);
      expect(verified.exitCode, verified.stderr).toBe(0);
    },
  );

  it('lives beside backups with gzip, shares a file only with its own kind, and is pruned like them', async () => {
    const backups = await tempDir();
    for (const flags of [[GZIP], [], [ZSTD], [GZIP]]) await cluster.backUp(backups, ...flags);
    const files = (await endings(backups)).filter((ending) => ending !== '.json');
    expect(files).toEqual(['.db.gz', '.db.zst', '.db.zst', '.db.gz']);
    for (const name of await readdir(backups)) {
      if (name.endsWith('.json')) continue;
      expect((await runCommand(BackupVerify, [join(backups, name)])).exitCode).toBe(0);
    }
    await cluster.backUp(backups, ZSTD, '--keep=1y:1');
    expect(await endings(backups)).toContain('.db.zst');
    expect((await endings(backups)).length).toBeLessThanOrEqual(4);
  });

  it('is restored with the changes that were stored after it', async () => {
    const [backups, parent] = [await tempDir(), await tempDir()];
    await cluster.backUp(backups, ZSTD);
    await cluster.follow(backups, async (stored) => stored(await cluster.put('/later', 'change')));
    const restored = await runCommand(BackupRestore, [backups, `--data-dir=${parent}/data`]);
    expect(restored.exitCode, restored.stderr).toBe(0);
    expect(await hashOf(`${parent}/data`)).toBe(await clusterHash());
    expect(await readdir(parent)).toEqual(['data']);
  });

  it('is not made if the compression is misspelt', async () => {
    const argv = [cluster.endpoints, `--to=${await tempDir()}`, '--compression=zst'];
    const { stderr, exitCode } = await runCommand(BackupRun, argv);
    expect(stderr).toContain('it must be gzip or zstd');
    expect(exitCode).not.toBe(0);
  });
});

describe.each([SnapshotRestore, BackupRestore])('$name of a packed snapshot', (command) => {
  async function packed(change: (snapshot: Buffer) => void = () => {}): Promise<string> {
    const path = join(await tempDir(), 's.db');
    await cluster.save(path);
    const snapshot = await readFile(path);
    change(snapshot);
    await writeFile(path, gzipSync(snapshot));
    return path;
  }

  it('leaves only the member in an empty volume, and makes missing parents', async () => {
    const [file, volume] = [await packed(), await tempDir()];
    expect((await runCommand(command, [file, `--data-dir=${volume}`])).exitCode).toBe(0);
    expect(await readdir(volume)).toEqual(['member']);
    expect(await hashOf(volume)).toBe(await clusterHash());
    const parent = await tempDir();
    expect((await runCommand(command, [file, `--data-dir=${parent}/a/b`])).exitCode).toBe(0);
    expect(await readdir(parent)).toEqual(['a']);
  });

  it('finds a changed value, and leaves nothing', async () => {
    const file = await packed((snapshot) => snapshot.write('V', snapshot.indexOf('value 7')));
    const parent = await tempDir();
    await mkdir(join(parent, 'volume'));
    for (const name of ['volume', 'new']) {
      const { stderr, exitCode } = await runCommand(command, [
        file,
        `--data-dir=${parent}/${name}`,
      ]);
      expect(stderr).toContain('expected sha256');
      expect(exitCode).toBe(1);
    }
    expect(await readdir(parent, { recursive: true })).toEqual(['volume']);
  });
});
