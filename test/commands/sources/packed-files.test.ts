import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import BackupRestore from '../../../src/commands/backup/restore.js';
import BackupRun from '../../../src/commands/backup/run.js';
import BackupVerify from '../../../src/commands/backup/verify.js';
import ListBucket from '../../../src/commands/dump-db/list-bucket.js';
import Exec from '../../../src/commands/exec.js';
import SnapshotRestore from '../../../src/commands/snapshot/restore.js';
import SnapshotStatus from '../../../src/commands/snapshot/status.js';
import { binaryPath } from '../../support/binary.js';
import { runCommand } from '../../support/run-command.js';
import { makeTempDir, type TempDir, tempDir } from '../../support/temp-dir.js';
import { type BackedUp, startBackedUp, zipOf, zstdOf } from './support.js';

const hasPrograms =
  process.env.CI === 'true' ||
  ['age', 'ssh-keygen', 'zip', 'zstd'].every((name) => !spawnSync(name, ['--version']).error);

let root: TempDir;
let cluster: BackedUp;
let snapshot: Buffer;
let expected: string;

const at = (name: string) => join(root.path, name);
const shell = (script: string) => execFileSync('/bin/sh', ['-ec', script], { cwd: root.path });
const status = (path: string, ...flags: string[]) => runCommand(SnapshotStatus, [path, ...flags]);

async function fileWith(content: Buffer | string): Promise<string> {
  const path = join(await tempDir(), 'file');
  await writeFile(path, content);
  return path;
}

beforeAll(async () => {
  [root, cluster] = await Promise.all([makeTempDir(), startBackedUp()]);
  for (let n = 0; n < 20; n++) await cluster.put(`/k${n}`, randomBytes(10_000).toString('hex'));
  await cluster.save(at('s.db'));
  snapshot = await readFile(at('s.db'));
  expected = (await status(at('s.db'))).stdout;
});

afterAll(() => Promise.all([cluster.stop(), root.remove()]));

describe.skipIf(!hasPrograms)('what other programs pack', () => {
  beforeAll(() => {
    shell(`ssh-keygen -q -t ed25519 -N '' -f ed25519; ssh-keygen -q -t rsa -b 2048 -N '' -f rsa
      ssh-keygen -q -t ed25519 -a 1 -N phrase -f locked; ssh-keygen -q -t ecdsa -N '' -f ecdsa`);
  });

  it.each([
    'zstd -qc s.db',
    'zstd -q -19 <s.db',
    'head -c 200000 s.db | zstd -q; tail -c +200001 s.db | zstd -q --no-check',
    'zip -q - s.db rsa.pub | cat',
    'zip -q -0 -fz stored.zip s.db; cat stored.zip',
    'zstd -qc s.db | age -R ed25519.pub',
    'gzip -c s.db | age -a -R rsa.pub -R ed25519.pub',
    "age -a -R ed25519.pub s.db | sed 's/$/\\r/'",
    'age -R ed25519.pub s.db | gzip',
  ])('is read: %s', async (script) => {
    const read = await status(await fileWith(shell(script)), `--identity=${at('ed25519')}`);
    expect(read).toEqual({ stdout: expected, stderr: '', exitCode: 0 });
  });

  it.each(['ed25519', 'rsa'])(
    'a backup for an SSH key of %s opens here and in age',
    async (key) => {
      const backups = await tempDir();
      await cluster.backUp(backups, `--recipients-file=${at(`${key}.pub`)}`);
      expect((await status(backups, `--identity=${at(key)}`)).stdout).toBe(expected);
      const plain = await fileWith(shell(`age -d -i ${key} '${backups}'/*.age`));
      expect((await status(plain)).stdout).toBe(expected);
      const other = await status(backups, `--identity=${at(key === 'rsa' ? 'ed25519' : 'rsa')}`);
      expect(other.stderr).toContain('encrypted for another age recipient');
      expect(other.exitCode).toBe(3);
    },
  );

  it('an SSH key is unlocked with the passphrase', async () => {
    const file = await fileWith(shell('age -R locked.pub s.db'));
    const withPhrase = async (phrase: string) =>
      status(file, `--identity=${at('locked')}`, `--passphrase-file=${await fileWith(phrase)}`);
    expect((await withPhrase('phrase\n')).stdout).toBe(expected);
    expect((await withPhrase('wrong')).stderr).toContain('the passphrase of the SSH key is wrong');
    const without = await status(file, `--identity=${at('locked')}`);
    expect(without.stderr).toContain('it has a passphrase, and none was given');
  });

  it('an SSH key that age does not support is refused', async () => {
    const argv = [cluster.endpoints, `--to=${at('none')}`, `--recipients-file=${at('ecdsa.pub')}`];
    const { stderr, exitCode } = await runCommand(BackupRun, argv);
    expect(stderr).toContain('age supports Ed25519 SSH keys');
    expect(exitCode).toBe(128);
  });
});

describe('a packed file', () => {
  const cut = (file: Buffer) => file.subarray(0, file.length - 100);
  const wrongChecksum = (zip: Buffer) => {
    const place = zip.lastIndexOf('PK\x01\x02') + 16;
    zip.writeUInt8(zip.readUInt8(place) ^ 1, place);
    return zip;
  };

  it.each<[string, () => Buffer, RegExp, number]>([
    ['a cut gzip', () => cut(gzipSync(snapshot)), /damaged: it cannot be/, 1],
    ['a cut zstd', () => cut(zstdOf(snapshot)), /damaged: it cannot be/, 1],
    ['a cut zip', () => cut(zipOf({ a: snapshot })), /damaged: it cannot be/, 1],
    ['a changed zip', () => wrongChecksum(zipOf({ a: snapshot })), /checksum/, 1],
    ['a zip of two', () => zipOf({ a: snapshot, '../b': snapshot }), /2 snapshots: "a", "\.\./, 3],
    ['an empty zip', () => zipOf({}), /has no snapshot/, 3],
    ['xz', () => Buffer.from('\xfd7zXZ\0', 'latin1'), /compressed with xz\nunpack it/, 3],
    ['other data', () => gzipSync(Buffer.alloc(1 << 20)), /does not contain an etcd snapshot/, 1],
    ['five layers', () => [1, 2, 3, 4, 5].reduce((file) => gzipSync(file), snapshot), /4 times/, 3],
  ])('is refused: %s', async (_name, content, message, exitCode) => {
    const path = await fileWith(content());
    for (const command of [SnapshotStatus, BackupVerify]) {
      const result = await runCommand(command, [path]);
      expect(result.stdout + result.stderr).toMatch(message);
      expect(result.exitCode).toBe(exitCode);
    }
  });

  it('is unpacked only up to the size limit', async () => {
    const path = await fileWith(gzipSync(snapshot));
    expect((await status(path, `--max-unpacked-bytes=${snapshot.length}`)).stdout).toBe(expected);
    const { stderr, exitCode } = await status(path, `--max-unpacked-bytes=${snapshot.length - 1}`);
    expect(stderr).toMatch(/larger than the limit .*\n--max-unpacked-bytes raises/);
    expect(exitCode).toBe(3);
  });

  it('is named in the message about its damaged database', async () => {
    const path = await fileWith(gzipSync(snapshot.subarray(0, 20_000)));
    expect((await status(path)).stderr).toContain(path);
  });

  it('is explained by the tools that show the pages of a file', async () => {
    const { stderr } = await runCommand(ListBucket, [await fileWith(gzipSync(snapshot))]);
    expect(stderr).toContain('it is compressed with gzip; unpack it first');
  });

  it.each([['--rev=2'], ['--time=2026-01-31T12:00:00Z']])(
    'has no state to choose with %s',
    async (flag) => {
      expect((await status(await fileWith(gzipSync(snapshot)), flag)).exitCode).toBe(128);
      expect((await status(at('s.db'), flag)).exitCode).toBe(128);
    },
  );

  it.each(['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGKILL'] as const)(
    'leaves nothing in the temporary directory after %s',
    async (signal) => {
      const TMPDIR = await tempDir();
      const listen = '--listen-client-urls=http://127.0.0.1:0';
      const argv = ['serve', '--read-only', await fileWith(zipOf({ a: snapshot })), listen];
      const child = spawn(process.execPath, [binaryPath('etcdkit'), ...argv], {
        env: { ...process.env, TMPDIR },
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      await once(child.stderr, 'data');
      expect(await readdir(TMPDIR)).not.toEqual([]);
      child.kill(signal);
      await once(child, 'exit');
      await expect.poll(() => readdir(TMPDIR)).toEqual([]);
    },
  );
});

it('backup verify warns that a file without a hash may have changed values', async () => {
  const { stderr } = await runCommand(BackupVerify, [await fileWith(snapshot.subarray(0, -32))]);
  expect(stderr).toContain('the file has no hash at its end');
});

it('serve --read-only warns about a snapshot that does not match its hash', async () => {
  const changed = await fileWith(Buffer.concat([snapshot.subarray(0, -32), Buffer.alloc(32)]));
  const argv = ['serve', '--read-only', changed, '--listen-client-urls=http://127.0.0.1:0'];
  const child = spawn(process.execPath, [binaryPath('etcdkit'), ...argv]);
  const [first] = await once(child.stderr, 'data');
  child.kill();
  await once(child, 'exit');
  expect(String(first)).toContain('does not match its hash');
});

it('exec refuses a seed without keys', async () => {
  const argv = [`--seed=${await fileWith('')}`, '--', process.execPath, '-e', '0'];
  expect(await runCommand(Exec, argv)).toMatchObject({
    exitCode: 3,
    stderr: expect.stringContaining('the input is empty'),
  });
});

describe('a passphrase', () => {
  const backUp = (to: string, passphrase: string) =>
    runCommand(BackupRun, [cluster.endpoints, `--to=${to}`], {
      environment: { ETCDKIT_BACKUP_PASSPHRASE: passphrase },
    });

  it.each([
    ['as its text', 'geheim', Buffer.from('\ufeffgeheim\r\n', 'utf16le')],
    ['as release 0.1.0 read it', '\ufeffgeheim', Buffer.from('\ufeffgeheim\r\n')],
  ])('in a file from Windows is tried %s', async (_name, passphrase, content) => {
    const backups = await tempDir();
    await backUp(backups, passphrase);
    const read = await status(backups, `--passphrase-file=${await fileWith(content)}`);
    expect(read.stdout).toBe(expected);
  });

  it('that is empty stores no backup', async () => {
    const backups = await tempDir();
    expect((await backUp(backups, '')).exitCode).toBe(128);
    expect(await readdir(backups)).toEqual([]);
  });
});

describe.each([SnapshotRestore, BackupRestore])('$name', (command) => {
  it('restores into a new volume and leaves lost+found alone', async () => {
    const volume = await tempDir();
    await mkdir(join(volume, 'lost+found'));
    expect((await runCommand(command, [at('s.db'), `--data-dir=${volume}`])).exitCode).toBe(0);
    expect(await readdir(volume)).toEqual(['lost+found', 'member']);
  });

  it.each(['table', 'fields'])(
    'restores with -w %s, for which it has no output',
    async (format) => {
      const argv = [at('s.db'), `--data-dir=${await tempDir()}`, `-w=${format}`];
      expect((await runCommand(command, argv)).exitCode).toBe(0);
    },
  );

  it('warns about an alarm that comes along', async () => {
    const directory = await tempDir();
    await cluster.client.maintenance.alarm({ action: 1, memberID: 1n, alarm: 1 });
    await cluster.save(join(directory, 'full.db'));
    await cluster.client.maintenance.alarmDisarmAll();
    const argv = [join(directory, 'full.db'), `--data-dir=${directory}/data`, '-w=jsonl'];
    const { stdout, stderr } = await runCommand(command, argv);
    expect(stderr).toMatch(/has a NOSPACE alarm.*etcdctl alarm disarm/);
    if (command === BackupRestore) expect(JSON.parse(stdout).alarms).toEqual(['NOSPACE']);
  });
});
