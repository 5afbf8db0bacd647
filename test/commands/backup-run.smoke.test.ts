import { createHash } from 'node:crypto';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { zstdDecompressSync } from 'node:zlib';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { Client } from '../../src/client/client.js';
import BackupRun from '../../src/commands/backup/run.js';
import SnapshotSave from '../../src/commands/snapshot/save.js';
import { SnapshotResponse } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { TestEtcd } from '../../src/testing.js';
import { fileHashKv } from '../../src/tools/files/keys/file-hash-kv.js';
import { answer, type FakeHandler, startFakeServer } from '../support/fake-grpc-server.js';
import { refusingAddress } from '../support/loopback.js';
import { runBinary } from '../support/run-binary.js';
import { runCommand } from '../support/run-command.js';
import { startEtcd } from '../support/start-etcd.js';
import { tempDir } from '../support/temp-dir.js';

let etcd: TestEtcd;
let client: Client;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  for (let index = 0; index < 50; index++) {
    await client.kv.put({
      key: Buffer.from(`key-${index % 20}`),
      value: Buffer.alloc(1000, index),
    });
  }
  await client.kv.compact({ revision: 30 });
});

afterAll(async () => {
  client.close();
  await etcd.stop();
});

const backUp = (directory: string, ...flags: string[]) =>
  runCommand(BackupRun, [`--endpoints=${etcd.endpoint}`, `--to=${directory}`, ...flags]);

describe('backup run', () => {
  it('stores a compressed snapshot and a manifest that describes it', async () => {
    const directory = join(await tempDir(), 'backups');
    const { stdout, stderr, exitCode } = await backUp(directory);
    expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
    const [file = '', manifestFile = '', ...others] = await readdir(directory);
    expect(others).toEqual([]);
    expect(stdout).toMatch(/^Backup saved at .*\.db\.zst \(revision 51, 20 keys, .* kB\)\n$/);
    expect(stdout).toContain(join(directory, file));

    const stored = await readFile(join(directory, file));
    const manifest = JSON.parse(await readFile(join(directory, manifestFile), 'utf8'));
    const snapshot = zstdDecompressSync(stored);
    const path = join(directory, 'snapshot.db');
    await writeFile(path, snapshot);
    const status = await client.maintenance.status();
    const { hash } = await client.maintenance.hashKv(51);
    expect((await fileHashKv(nodeFs, path, 0)).hash).toBe(hash);
    expect(manifest).toMatchObject({
      name: file.replace('.db.zst', ''),
      clusterId: status.header?.clusterId.toString(16),
      memberId: status.header?.memberId.toString(16),
      serverVersion: status.version,
      revision: 51,
      compactRevision: 30,
      raftTerm: status.raftTerm,
      hashKv: hash,
      keys: 20,
      snapshotBytes: snapshot.length,
      file: {
        name: file,
        bytes: stored.length,
        sha256: createHash('sha256').update(stored).digest('hex'),
      },
    });
    expect(manifest.raftIndex).toBeGreaterThan(50);
    expect(manifest.raftIndex).toBeLessThanOrEqual(status.raftIndex);
  });

  it('refuses an unencrypted backup among encrypted ones', async () => {
    const directory = await tempDir();
    const recipient = `--recipient=${await identityToRecipient(await generateX25519Identity())}`;
    await backUp(directory, recipient);
    expect((await backUp(directory, recipient)).exitCode).toBe(0);
    const { stderr, exitCode } = await backUp(directory);
    expect(stderr).toMatch(/the store is encrypted: .*\.db\.zst\.age\n/);
    expect(exitCode).toBe(128);
  });

  it.each(['json', 'jsonl'])('prints the manifest with -w %s', async (format) => {
    const { stdout } = await backUp(await tempDir(), `-w=${format}`);
    expect(JSON.parse(stdout)).toMatchObject({ revision: 51, file: { encodings: ['zstd'] } });
  });

  it('writes the compressed snapshot to standard output', async () => {
    const argv = [`--endpoints=${etcd.endpoint}`, 'backup', 'run', '--to=-'];
    const { stdout, stderr, exitCode } = await runBinary('etcdkit', argv);
    expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
    const snapshot = zstdDecompressSync(stdout);
    const hash = createHash('sha256').update(snapshot.subarray(0, -32)).digest();
    expect(hash.equals(snapshot.subarray(-32))).toBe(true);
  });

  it('uses an endpoint that answers if another endpoint refuses connections', async () => {
    const refusing = await refusingAddress();
    const directory = await tempDir();
    const endpoints = `--endpoints=${refusing.text},${etcd.endpoint}`;
    const argv = [endpoints, '--command-timeout=1s', `--to=${directory}`];
    const { stderr, exitCode } = await runCommand(BackupRun, argv);
    refusing.release();
    expect(exitCode).toBe(0);
    expect(stderr).toMatch(new RegExp(`^Warning: no answer from ${refusing.text}.*\n$`));
    expect(await readdir(directory)).toHaveLength(2);
  });
});

describe('a backup that fails', () => {
  it('reports a refused connection and creates nothing', async () => {
    const refusing = await refusingAddress();
    const directory = join(await tempDir(), 'backups');
    const argv = [`--endpoints=${refusing.text}`, '--command-timeout=1s', `--to=${directory}`];
    const { stderr, exitCode } = await runCommand(BackupRun, argv);
    refusing.release();
    expect(stderr).toContain(`Error: cannot back up ${refusing.text}: context deadline exceeded\n`);
    expect(stderr).toContain(`${refusing.text}: connection refused`);
    expect(exitCode).toBe(2);
    await expect(readdir(directory)).rejects.toThrow('ENOENT');
  });

  it.each([
    ['without an error', { 'grpc-status': '0' }, 'the snapshot is incomplete'],
    ['with an error', { 'grpc-status': '14' }, 'the snapshot was cut off'],
  ])('leaves earlier backups alone when the stream ends early %s', async (_how, trailers, text) => {
    const directory = await tempDir();
    await backUp(directory);
    const before = await readdir(directory);
    const handler: FakeHandler = (stream, { ':path': path }) => {
      const part = SnapshotResponse.create({ blob: Buffer.alloc(8192), remainingBytes: 100_000 });
      const isSnapshot = path === '/etcdserverpb.Maintenance/Snapshot';
      const message = isSnapshot ? SnapshotResponse.encode(part).finish() : Buffer.alloc(0);
      answer(stream, [message], isSnapshot ? trailers : { 'grpc-status': '0' });
    };
    const server = await startFakeServer(handler);
    const argv = [`--endpoints=${server.endpoint}`, `--to=${directory}`];
    const { stdout, stderr, exitCode } = await runCommand(BackupRun, argv);
    await server.close();
    expect(stderr).toContain(`Error: ${text}`);
    expect({ stdout, exitCode }).toEqual({ stdout: '', exitCode: 5 });
    expect(await readdir(directory)).toEqual(before);
  });

  it('tells a user without the role root that the snapshot was refused', async () => {
    const guarded = await startEtcd();
    onTestFinished(() => guarded.stop());
    const admin = new Client({ endpoints: [guarded.endpoint] });
    for (const name of ['root', 'alice']) await admin.auth.userAdd({ name, password: 'pw' });
    await admin.auth.userGrantRole('root', 'root');
    await admin.auth.enable();
    admin.close();
    const directory = await tempDir();
    const flags = [`--endpoints=${guarded.endpoint}`, '--user=alice:pw'];
    for (const to of [directory, '-']) {
      const { stderr, exitCode } = await runCommand(BackupRun, [...flags, `--to=${to}`]);
      expect(stderr).toContain(`cannot back up ${guarded.endpoint}: etcdserver: permission denied`);
      expect(stderr).toContain('only a user with the root role');
      expect(exitCode).toBe(2);
    }
    const saved = await runCommand(SnapshotSave, [...flags, join(directory, 'a.db')]);
    expect(saved.stderr).toContain('permission denied\nonly a user with the root role');
    expect(saved.exitCode).toBe(5);
    expect(await readdir(directory)).toEqual([]);
  });

  it('shows in the metrics also if it fails before the cluster is asked', async () => {
    const directory = await tempDir();
    const file = join(directory, 'etcd.prom');
    const flags = [`--recipients-file=${directory}/lost`, `--metrics-file=${file}`];
    expect((await backUp(directory, ...flags, '--schedule=@daily')).exitCode).not.toBe(0);
    expect(await readFile(file, 'utf8')).toContain('\netcdkit_backup_last_succeeded 0\n');
  });

  it('reports a directory that cannot be created', async () => {
    const directory = join(await tempDir(), 'missing', 'backups');
    const { stderr, exitCode } = await backUp(directory);
    expect(stderr).toBe(`Error: mkdir ${directory}: no such file or directory\n`);
    expect(exitCode).toBe(6);
  });

  it('refuses a URL, a missing directory name and arguments', async () => {
    const refused = await backUp('http://bucket');
    expect(refused.stderr).toContain('not at http://bucket');
    expect(refused.exitCode).toBe(128);
    expect((await backUp('')).exitCode).toBe(128);
    expect((await backUp(await tempDir(), 'argument')).exitCode).toBe(128);
  });
});
