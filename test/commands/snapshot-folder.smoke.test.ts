import { mkdirSync, readdirSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { create as createTar } from 'tar';
import { describe, expect, it } from 'vitest';
import { HOUR } from '../../src/base/period.js';
import { startCluster, startEtcd, type TestCluster, type TestEtcd } from '../../src/testing.js';
import { runLine } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { clientOf, started } from '../testing/support.js';

const NOW = Date.now();
async function run(...argv: string[]) {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', argv);
  return { stdout: String(stdout), stderr: String(stderr), exitCode };
}
const value = (folder: string, ...flags: string[]) =>
  run('get', 'a', '--print-value-only', `--from=${folder}`, ...flags);
const listed = async (place: string) =>
  (await run('backup', 'list', place, '-w=json')).stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));

/** A folder, and a cluster whose states are saved there. */
async function scene(starting: Promise<TestEtcd | TestCluster> = startEtcd(), existing?: string) {
  const etcd = await started(starting);
  const client = clientOf(etcd);
  const folder = existing ?? (await tempDir());
  const write = (name: string, bytes: Uint8Array | string, hoursAgo = 0) => {
    writeFileSync(join(folder, name), bytes);
    const time = new Date(NOW - hoursAgo * HOUR);
    utimesSync(join(folder, name), time, time);
  };
  const snapshotWith = async (text: string) => {
    await client.put('a', text);
    const parts = await Array.fromAsync(client.maintenance.snapshot());
    return Buffer.concat(parts.map(({ blob }) => blob));
  };
  const heartbeat = (hoursAgo: number) => {
    const spec = {
      holderIdentity: 'cp1',
      renewTime: new Date(NOW - hoursAgo * HOUR).toISOString(),
    };
    const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: {}, spec };
    return client.put('/registry/leases/kube-system/kube-scheduler', JSON.stringify(lease));
  };
  return { etcd, client, folder, write, snapshotWith, heartbeat };
}

describe("a folder of other tools' snapshots", () => {
  it('is ordered by contents, read like a store, and left as it is', async () => {
    const { folder, write, snapshotWith } = await scene();
    // Names and timestamps say the opposite of the truth.
    write('d.db', await snapshotWith('1'), 1);
    write('c.db.zst', zstdCompressSync(await snapshotWith('2')), 2);
    write('b', await snapshotWith('3'), 3);
    write('a.db.gz', gzipSync(await snapshotWith('4')), 4);
    write('a.db.gz.sha256', 'no snapshot');
    write('notes.gz', gzipSync('no snapshot'));
    write('e.db.part', 'unfinished');
    const state = () =>
      readdirSync(folder).map((name) => [name, statSync(join(folder, name)).mtimeMs]);
    const before = state();

    expect(await value(folder)).toMatchObject({
      stdout: '4\n',
      stderr: expect.stringContaining('a.db.gz'),
      exitCode: 0,
    });
    expect((await value(folder, '--rev=3')).stdout).toBe('2\n');
    expect((await run('get', '', '--prefix', `--from=${folder}`)).stdout).toBe('a\n4\n');
    expect(await listed(folder)).toMatchObject(
      ['d.db', 'c.db.zst', 'b', 'a.db.gz'].map((name, at) => ({ name, revision: at + 2 })),
    );
    expect(await run('backup', 'verify', folder, '--all')).toMatchObject({
      stderr: '',
      exitCode: 0,
    });
    const restored = join(await tempDir(), 'restored.db');
    expect(await run('backup', 'restore', folder, `--to-snapshot=${restored}`)).toMatchObject({
      exitCode: 0,
    });
    expect((await value(restored)).stdout).toBe('4\n');
    expect(await run('backup', 'verify', folder, '--accept-reset')).toMatchObject({
      exitCode: 128,
    });
    expect(state()).toEqual(before);
  });

  it('is taken into a store with its times, again and again', async () => {
    const { folder, write, snapshotWith } = await scene();
    for (const days of [3, 2, 1]) write(`${days}.db`, await snapshotWith(`${days}`), 24 * days);
    const store = await tempDir();
    const take = () => run('backup', 'run', `--from=${folder}`, `--to=${store}`);
    expect(await take()).toMatchObject({ exitCode: 0 });
    write('0.db.gz', gzipSync(await snapshotWith('0')));
    expect(await take()).toMatchObject({ exitCode: 0 });
    const times = [3, 2, 1, 0].map((days) => ({
      startedAt: new Date(NOW - 24 * days * HOUR).toISOString(),
    }));
    expect(await listed(store)).toMatchObject(times);

    write('5.db', 'the job has failed', 24 * 5);
    write('new.db', await snapshotWith('new'));
    expect(await take()).toMatchObject({
      stderr: expect.stringContaining('5.db is not stored'),
      exitCode: 7,
    });
    expect((await value(store)).stdout).toBe('new\n');
  });

  const DAMAGES = {
    empty: () => Buffer.alloc(0),
    'cut off': (whole: Buffer) => whole.subarray(0, 5000),
    'cut off in gzip': (whole: Buffer) => gzipSync(whole).subarray(0, -20),
    'changed in one bit': (whole: Buffer) =>
      Buffer.from(whole.map((byte, at) => byte ^ Number(at === whole.length - 40))),
  };

  it.each(Object.entries(DAMAGES))(
    'gives no older state if the newest file is %s',
    async (_, damaged) => {
      const { folder, write, snapshotWith } = await scene();
      write('etcd-1', await snapshotWith('1'), 2);
      const broken = damaged(await snapshotWith('2'));
      write('etcd-2', broken, 1);
      const refusal = {
        stdout: '',
        stderr: expect.stringMatching(/etcd-2 is damaged.*etcd-1/s),
        exitCode: 1,
      };
      expect(await value(folder)).toMatchObject(refusal);
      expect(await run('backup', 'restore', folder, '--to=-')).toMatchObject(refusal);
      expect(await run('backup', 'verify', folder)).toMatchObject({ exitCode: 1 });

      // After a copy, the timestamps do not tell that it is not the newest.
      const third = await snapshotWith('3');
      write('etcd-3', third, 0.99);
      expect(await value(folder)).toMatchObject({ stdout: '', exitCode: 1 });
      write('etcd-3', third, 0);
      expect(await value(folder)).toMatchObject({ stdout: '3\n', exitCode: 0 });
      expect(await run('backup', 'verify', folder, '--all')).toMatchObject({ exitCode: 1 });
    },
  );

  it('asks for a file if it mixes clusters', async () => {
    const one = await scene();
    const other = await scene(startCluster({ members: 1 }), one.folder);
    one.write('one.db', await one.snapshotWith('one'), 1);
    other.write('other.db', await other.snapshotWith('other'));
    const { folder } = one;
    expect(await value(folder)).toMatchObject({
      stderr: expect.stringMatching(/2 clusters.*one\.db.*other\.db/s),
      exitCode: 128,
    });
    const store = await tempDir();
    expect(await run('backup', 'run', `--from=${folder}`, `--to=${store}`)).toMatchObject({
      exitCode: 128,
    });
    expect(readdirSync(store)).toEqual([]);
  });

  it.each([true, false])(
    'after a restore, takes no highest revision for the newest (heartbeats: %s)',
    async (hasHeartbeats) => {
      const { etcd, folder, write, snapshotWith, heartbeat } = await scene();
      const save = async (name: string, hoursAgo: number) => {
        if (hasHeartbeats) await heartbeat(hoursAgo);
        write(name, await snapshotWith(name));
      };
      await save('first', 4);
      await etcd.checkpoint();
      await save('lost', 3);
      await save('lost-too', 2);
      await etcd.fault('restore');
      await save('after', 1);
      expect(await value(folder)).toMatchObject(
        hasHeartbeats
          ? { stdout: 'after\n', exitCode: 0 }
          : {
              stdout: '',
              stderr: expect.stringContaining('a restore may lie between'),
              exitCode: 1,
            },
      );
    },
  );

  it.each([
    ['refuses if a compaction has erased', true, 1],
    ['goes on if the contents have', false, 0],
  ])(
    '%s the proof that a later file with a lower revision is an old copy',
    async (_, isCompacted, exitCode) => {
      const { etcd, client, folder, write, snapshotWith } = await scene();
      const older = await snapshotWith('older');
      for (const text of ['x', 'y', 'z']) await client.put('a', text);
      if (isCompacted) await etcd.fault('compact');
      write('monday.db', await snapshotWith('monday'), 48);
      // A cluster that was restored on Tuesday could have made the same file.
      write('tuesday.db', older, 24);
      expect(await value(folder)).toMatchObject({
        stdout: isCompacted ? '' : 'monday\n',
        exitCode,
      });
    },
  );

  it("is not taken for a data directory because of a member's copied database", async () => {
    const { folder, write, snapshotWith } = await scene();
    write('db', (await snapshotWith('copy')).subarray(0, -32), 2);
    expect((await value(folder)).stdout).toBe('copy\n');
    write('later.db', await snapshotWith('later'), 1);
    expect((await value(folder)).stdout).toBe('later\n');
    // In a member's snap directory, other databases are leftovers.
    write('0000000000000002-0000000000000010.snap', 'the membership');
    expect((await value(folder)).stdout).toBe('copy\n');
  });

  it.each(['nightly.tar.gz', 'nightly'])(
    'does not pass over a newer snapshot inside of %s',
    async (name) => {
      const { folder, write, snapshotWith } = await scene();
      write('1.db', await snapshotWith('1'), 2);
      const cwd = name === 'nightly' ? join(folder, name) : await tempDir();
      mkdirSync(cwd, { recursive: true });
      const add = async (file: string, bytes: Uint8Array | string) => {
        writeFileSync(join(cwd, file), bytes);
        if (name !== 'nightly')
          await createTar({ cwd, file: join(folder, name), gzip: true }, readdirSync(cwd));
      };
      await add('admin.conf', 'no snapshot');
      expect(await value(folder)).toMatchObject({ stdout: '1\n', exitCode: 0 });
      await add('etcd', await snapshotWith('2'));
      const refused = await value(folder);
      expect(refused).toMatchObject({ stdout: '', stderr: expect.stringContaining(name) });
      expect(refused.exitCode).not.toBe(0);
      expect(
        await run('backup', 'run', `--from=${folder}`, `--to=${await tempDir()}`),
      ).toMatchObject({
        stderr: expect.stringContaining(`${name} is not stored`),
        exitCode: 7,
      });
    },
  );

  it('knows the empty file of a failed job by the day in its name', async () => {
    const { folder, write, snapshotWith } = await scene();
    write('backup-Mon.gz', gzipSync(await snapshotWith('1')), 24);
    write('backup-done', '');
    expect((await value(folder)).exitCode).toBe(0);
    write('backup-Tue.gz', gzipSync(''));
    expect(await value(folder)).toMatchObject({
      stderr: expect.stringContaining('backup-Tue.gz'),
      exitCode: 1,
    });
  });

  it('is not made its own store', async () => {
    const { folder, write, snapshotWith } = await scene();
    write('1.db', await snapshotWith('1'));
    const link = join(await tempDir(), 'link');
    symlinkSync(folder, link, 'junction');
    expect((await run('backup', 'run', `--from=${folder}`, `--to=${link}`)).exitCode).toBe(128);
    expect(readdirSync(folder)).toEqual(['1.db']);
    expect((await run('backup', 'run', `--from=${folder}`, `--to=${link}/store`)).exitCode).toBe(0);
    expect((await value(folder)).stdout).toBe('1\n');
  });

  it.each([true, false])(
    "does not state a file's time as that of its snapshot (heartbeats: %s)",
    async (hasHeartbeats) => {
      const starting = startEtcd();
      const { client, folder, write, snapshotWith, heartbeat } = await scene(starting);
      if (hasHeartbeats) await heartbeat(2);
      write('1.db', await snapshotWith('1'), 2);
      await client.delete('a');
      const { stderr, exitCode } = await run('backup', 'list', folder, '--max-age=3h');
      expect(exitCode).toBe(hasHeartbeats ? 0 : 1);
      expect(stderr.includes('may be older')).toBe(!hasHeartbeats);
      const plan = await run(
        'undelete',
        'a',
        `--from=${folder}`,
        '--dry-run',
        `--endpoints=${(await starting).endpoint}`,
      );
      expect(plan.stdout + plan.stderr).toContain(hasHeartbeats ? 'made 2' : 'made at least 2');
    },
  );

  it('needs the key of an encrypted newest file', async () => {
    const { folder, write, snapshotWith } = await scene();
    const identity = await generateX25519Identity();
    const encrypter = new Encrypter();
    encrypter.addRecipient(await identityToRecipient(identity));
    write('1.snap', await snapshotWith('1'), 1);
    write('2.snap.zst.age', await encrypter.encrypt(zstdCompressSync(await snapshotWith('2'))));
    const key = join(await tempDir(), 'key.txt');
    writeFileSync(key, identity, { mode: 0o600 });
    const refused = await value(folder);
    expect(refused).toMatchObject({
      stdout: '',
      stderr: expect.stringContaining('2.snap.zst.age'),
    });
    expect(refused.exitCode).not.toBe(0);
    expect(await value(folder, `--identity=${key}`)).toMatchObject({ stdout: '2\n', exitCode: 0 });
  });
});
