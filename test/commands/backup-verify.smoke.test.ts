import { rmSync } from 'node:fs';
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { zstdDecompressSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupRun from '../../src/commands/backup/run.js';
import BackupVerify from '../../src/commands/backup/verify.js';
import type { TestEtcd } from '../../src/testing.js';
import { runCommand } from '../support/run-command.js';
import { startEtcd } from '../support/start-etcd.js';
import { tempDir } from '../support/temp-dir.js';

let etcd: TestEtcd;
let client: Client;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  for (let index = 0; index < 50; index++) {
    await client.kv.put({ key: Buffer.from(`key-${index % 20}`), value: Buffer.alloc(100, index) });
  }
  const { ID } = await client.lease.grant({ TTL: 3600 });
  await client.kv.put({ key: Buffer.from('leased'), lease: ID });
  await client.kv.compact({ revision: 30 });
});

afterAll(async () => {
  client.close();
  await etcd.stop();
});

async function backUp(flags: readonly string[] = []): Promise<string> {
  const directory = await tempDir();
  const argv = [`--endpoints=${etcd.endpoint}`, `--to=${directory}`, ...flags];
  const { stderr, exitCode } = await runCommand(BackupRun, argv);
  expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
  return directory;
}

async function manifestIn(directory: string) {
  const names = await readdir(directory);
  const file = names.findLast((name) => name.endsWith('.json')) ?? '';
  return JSON.parse(await readFile(join(directory, file), 'utf8'));
}

it('checks a backup and records the result', async () => {
  const directory = await backUp();
  const { stdout, stderr, exitCode } = await runCommand(BackupVerify, [directory]);
  expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
  expect(stdout).toMatch(/^2\S+Z: sound \(revision 52, 21 keys\)\n$/);
  const { verification } = await manifestIn(directory);
  expect(Object.keys(verification)).toEqual(['verifiedAt']);
});

it('with --drill, restores a backup and tests a member that serves it', async () => {
  const directory = await backUp();
  const { stdout, stderr, exitCode } = await runCommand(BackupVerify, [directory, '--drill']);
  expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
  expect(stdout).toContain(': sound, restored and used (revision 52, 21 keys)\n');
  const { verification } = await manifestIn(directory);
  expect(Object.keys(verification)).toEqual(['verifiedAt', 'drilledAt', 'drillMillis']);
  expect((await runCommand(BackupVerify, [directory])).exitCode).toBe(0);
  expect((await manifestIn(directory)).verification.drilledAt).toBe(verification.drilledAt);
});

it('drills a backup that has authentication enabled and contains no keys', async () => {
  const secured = await startEtcd();
  const admin = new Client({ endpoints: [secured.endpoint] });
  await admin.auth.userAdd({ name: 'root', password: 'secret' });
  await admin.auth.userGrantRole('root', 'root');
  await admin.auth.enable();
  admin.close();
  const directory = await tempDir();
  const flags = [`--endpoints=${secured.endpoint}`, `--to=${directory}`];
  const refused = await runCommand(BackupRun, flags);
  expect(refused.exitCode).not.toBe(0);
  const taken = await runCommand(BackupRun, [...flags, '--user=root:secret']);
  await secured.stop();
  expect(taken).toMatchObject({ stderr: '', exitCode: 0 });
  const { stdout } = await runCommand(BackupVerify, [directory, '--drill']);
  expect(stdout).toContain(': sound, restored and used (revision 1, 0 keys)\n');
});

it('checks a snapshot without a manifest, compressed or not', async () => {
  const directory = await backUp();
  const [file = '', manifest = ''] = await readdir(directory);
  await rm(join(directory, manifest));
  await writeFile(
    join(directory, 'plain.db'),
    zstdDecompressSync(await readFile(join(directory, file))),
  );
  for (const name of [file, 'plain.db']) {
    const { stdout } = await runCommand(BackupVerify, [join(directory, name), '--drill']);
    expect(stdout).toMatch(/: sound, restored and used \(revision 52, 21 keys\)\n$/);
  }
  const { stdout, exitCode } = await runCommand(BackupVerify, [directory]);
  expect(stdout).toMatch(/: damaged: the manifest is missing\n$/);
  expect(exitCode).toBe(1);
});

it('names a damaged backup and records the problem', async () => {
  const directory = await backUp();
  const [file = ''] = await readdir(directory);
  const content = await readFile(join(directory, file));
  await writeFile(join(directory, file), content.subarray(0, -10));
  const { stdout, exitCode } = await runCommand(BackupVerify, [directory, '-w=json']);
  expect(exitCode).toBe(1);
  const problem = 'it cannot be decompressed: unexpected end of file';
  expect(JSON.parse(stdout)).toMatchObject({ isSound: false, problem });
  expect((await manifestIn(directory)).verification).toMatchObject({ problem });
  await writeFile(join(directory, file), content);
  expect((await runCommand(BackupVerify, [directory])).exitCode).toBe(0);
  expect((await manifestIn(directory)).verification.problem).toBeUndefined();
});

it('checks all backups of a directory with --all', async () => {
  const directory = await backUp();
  await runCommand(BackupRun, [`--endpoints=${etcd.endpoint}`, `--to=${directory}`]);
  const { stdout } = await runCommand(BackupVerify, [directory, '--all']);
  expect(stdout.match(/: sound/g)).toHaveLength(2);
});

it('skips backups that are removed while it checks other backups', async () => {
  const directory = await backUp();
  await runCommand(BackupRun, [`--endpoints=${etcd.endpoint}`, `--to=${directory}`]);
  const files = (await readdir(directory)).sort();
  const messages: string[] = [];
  const terminal = {
    environment: {},
    stdin: Readable.from([]),
    errorIsTerminal: false,
    // The first backup was checked. Another program now removes the second one.
    out: () => {
      for (const file of files.slice(2)) rmSync(join(directory, file), { force: true });
    },
    error: (text: string | Uint8Array) => void messages.push(text.toString()),
  };
  const argv = [directory, '--all'];
  await new BackupVerify(argv, { program: 'etcdkit', terminal, commands: {} }).run();
  expect(messages).toEqual([expect.stringMatching(/^2\S+Z was removed before it was checked\n$/)]);
});

it('reports a directory without backups and one that does not exist', async () => {
  const directory = await tempDir();
  expect(await runCommand(BackupVerify, [directory])).toMatchObject({
    stderr: `Error: there are no backups in ${directory}\n`,
    exitCode: 1,
  });
  expect(await runCommand(BackupVerify, [join(directory, 'missing')])).toMatchObject({
    stderr: `Error: open ${join(directory, 'missing')}: no such file or directory\n`,
    exitCode: 6,
  });
});
