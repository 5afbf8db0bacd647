import { execFileSync } from 'node:child_process';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync, zstdDecompressSync } from 'node:zlib';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupFollow from '../../src/commands/backup/follow.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import { startEtcd } from '../../src/testing.js';
import { parseSegment } from '../../src/tools/backup/segments/segment.js';
import { contentsOf, fillEtcd } from '../support/etcd-contents.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { REAL_ENVIRONMENT, REAL_ETCDCTL, REAL_FILES_PROGRAM } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { SEED } from '../support/scale.js';
import { seededRandom } from '../support/seeded-random.js';
import { stopCommands } from '../support/stop-commands.js';
import { tempDir } from '../support/temp-dir.js';
import { Model } from '../tools/backup/segments/model.js';

/** Returns the data that a restore must preserve. */
async function keptOf(endpoint: string) {
  const { hash, revision, users, roles, leases } = await contentsOf(endpoint);
  return { hash, revision, users, roles, leases };
}

describe.skipIf(!hasRealEtcd)('a backup of a real etcd', () => {
  it('passes the drill, and is restored for etcd and for etcdkit', async () => {
    const root = await tempDir();
    const source = await startRealEtcd();
    onTestFinished(() => source.stop());
    await fillEtcd(source.endpoint, 100);
    const kept = await keptOf(source.endpoint);
    const backups = join(root, 'backups');
    const run = [`--endpoints=${source.endpoint}`, `--to=${backups}`];
    expect(await runCommand(BackupRun, run)).toMatchObject({ stderr: '', exitCode: 0 });
    const drill = await runCommand(BackupVerify, [backups, '--drill']);
    expect(drill.stdout).toContain(': sound, restored and used');

    // Nothing changed, so the next backup is a hard link to the same file.
    await runCommand(BackupRun, run);
    const [file = ''] = await readdir(backups);
    expect((await stat(join(backups, file))).nlink).toBe(2);

    const theirs = join(root, 'theirs');
    const restored = await runCommand(BackupRestore, [backups, `--data-dir=${theirs}`]);
    expect(restored.exitCode).toBe(0);
    const real = await startRealEtcd({ dataDir: theirs });
    onTestFinished(() => real.kill());
    expect(await keptOf(real.endpoint)).toEqual(kept);

    const own = join(root, 'own');
    const flags = [`--data-dir=${own}`, '--format=etcdkit'];
    expect((await runCommand(BackupRestore, [backups, ...flags])).exitCode).toBe(0);
    const member = await startEtcd({ storage: { directory: own } });
    onTestFinished(() => member.stop());
    expect(await keptOf(member.endpoint)).toEqual(kept);
  });
});

describe.skipIf(!hasRealEtcd)('a snapshot of a real etcd', () => {
  it('passes the drill, compressed or not', async () => {
    const root = await tempDir();
    const source = await startRealEtcd();
    onTestFinished(() => source.stop());
    await fillEtcd(source.endpoint, 100);
    const snapshot = join(root, 'snapshot.db');
    const argv = [`--endpoints=${source.endpoint}`, 'snapshot', 'save', snapshot];
    execFileSync(REAL_ETCDCTL, argv, { env: REAL_ENVIRONMENT, stdio: 'pipe' });
    await writeFile(join(root, 'snapshot.gz'), gzipSync(await readFile(snapshot)));
    for (const name of ['snapshot.db', 'snapshot.gz']) {
      const { stdout } = await runCommand(BackupVerify, [join(root, name), '--drill']);
      expect(stdout).toContain(`${name}: sound, restored and used`);
    }
  });
});

describe.skipIf(!hasRealEtcd)('the changes of a real etcd', () => {
  it('can be restored for etcd and for etcdkit at an earlier revision', async () => {
    const root = await tempDir();
    const source = await startRealEtcd();
    onTestFinished(() => source.stop());
    const client = new Client({ endpoints: [source.endpoint] });
    onTestFinished(() => client.close());
    const backups = join(root, 'backups');
    const following = runCommand(BackupFollow, [
      `--endpoints=${source.endpoint}`,
      `--to=${backups}`,
      '--interval=10ms',
    ]);
    const files = () => readdir(backups).catch((): string[] => []);
    while (!(await files()).some((name) => name.endsWith('.json'))) await sleep(5);
    const model = new Model(client, seededRandom(SEED));
    for (let step = 0; step < 60; step++) await model.step();
    const isStored = (name: string) =>
      (parseSegment({ name, bytes: 0 })?.end.revision ?? 0) >= model.revision;
    while (!(await files()).some(isStored)) await sleep(5);
    stopCommands();
    expect(await following).toMatchObject({ stderr: '', exitCode: 0 });
    const revision = Math.floor(model.revision / 2);
    const { hash } = await client.maintenance.hashKv(revision);
    expect(hash).toBe(model.hash(revision, 0));
    for (const format of ['etcd', 'etcdkit']) {
      const directory = join(root, format);
      const flags = [`--rev=${revision}`, `--data-dir=${directory}`, `--format=${format}`];
      expect((await runCommand(BackupRestore, [backups, ...flags])).exitCode).toBe(0);
      const restored =
        format === 'etcd'
          ? await startRealEtcd({ dataDir: directory })
          : await startEtcd({ storage: { directory } });
      onTestFinished(async () => void (await restored.stop()));
      const reader = new Client({ endpoints: [restored.endpoint] });
      onTestFinished(() => reader.close());
      expect((await reader.maintenance.hashKv(0)).hash).toBe(hash);
    }
  });
});

describe.skipIf(!hasRealEtcd)('a backup of etcdkit', () => {
  it('can be unpacked with zstd and restored with the tools of etcd', async () => {
    const root = await tempDir();
    const source = await startEtcd();
    onTestFinished(() => source.stop());
    await fillEtcd(source.endpoint, 100);
    const kept = await keptOf(source.endpoint);
    await runCommand(BackupRun, [`--endpoints=${source.endpoint}`, `--to=${root}`]);
    const [file = ''] = await readdir(root);
    const snapshot = join(root, 'snapshot.db');
    await writeFile(snapshot, zstdDecompressSync(await readFile(join(root, file))));
    const theirs = join(root, 'theirs');
    const argv = ['snapshot', 'restore', snapshot, '--data-dir', theirs];
    execFileSync(REAL_FILES_PROGRAM, argv, { env: REAL_ENVIRONMENT, stdio: 'pipe' });
    const real = await startRealEtcd({ dataDir: theirs });
    onTestFinished(() => real.kill());
    expect(await keptOf(real.endpoint)).toEqual(kept);
  });
});
