import { execFileSync } from 'node:child_process';
import { cp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import DataDu from '../../../src/commands/data/du.js';
import DbVerify from '../../../src/commands/db/verify.js';
import Doctor from '../../../src/commands/doctor.js';
import DumpDbListBucket from '../../../src/commands/dump-db/list-bucket.js';
import DumpLogs from '../../../src/commands/dump-logs.js';
import Export from '../../../src/commands/export.js';
import Get from '../../../src/commands/get.js';
import Hashkv from '../../../src/commands/hashkv.js';
import History from '../../../src/commands/history.js';
import PickSurvivor from '../../../src/commands/pick-survivor.js';
import Salvage from '../../../src/commands/salvage.js';
import SnapshotDiff from '../../../src/commands/snapshot/diff.js';
import SnapshotStatus from '../../../src/commands/snapshot/status.js';
import Verify from '../../../src/commands/verify.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import WalStat from '../../../src/commands/wal/stat.js';
import WalVerify from '../../../src/commands/wal/verify.js';
import { appendHash } from '../../../src/storage/snap/snapshot-checksum.js';
import { startEtcd } from '../../../src/testing.js';
import { tempDir } from '../../support/temp-dir.js';
import { flip, writeMember } from '../../tools/replay/written-member.js';
import { keysIn } from '../../tools/salvage/support.js';
import { zstdOf } from '../sources/support.js';
import { piped } from './support.js';

/** The last write is only in the WAL. */
const crashed = () => writeMember(['put /a first', 'put /a last-words'], { applied: 11 });

async function packed(path: string, ending: string, ...flags: string[]): Promise<string> {
  const archive = join(await tempDir(), `cp 1.${ending}`);
  const cwd = dirname(path);
  if (ending === 'zip')
    execFileSync('python3', ['-m', 'zipfile', '-c', archive, basename(path)], { cwd });
  else execFileSync('tar', ['-caf', archive, ...flags, basename(path)], { cwd });
  return archive;
}

const FORMS: Record<string, (path: string) => Promise<string>> = {
  'a data directory': async (path) => path,
  'member/': async (path) => join(path, 'member/'),
  'a copy of member/': async (path) => {
    await cp(join(path, 'member'), `${path}.bak`, { recursive: true });
    return `${path}.bak`;
  },
  'a tar.gz': (path) => packed(path, 'tar.gz'),
  'a tar of member/': (path) => packed(join(path, 'member'), 'tar'),
  'a tar.zst': async (path) => {
    const archive = await packed(path, 'tar');
    await writeFile(`${archive}.zst`, zstdOf(await readFile(archive)));
    return `${archive}.zst`;
  },
  'a zip': (path) => packed(path, 'zip'),
};

const COMMANDS = [
  [DumpLogs, [], 'last-words'],
  [DumpLogs, ['--last=1'], 'first -> last-words'],
  [WalGrep, [], 'applied at revision 3'],
  [WalStat, [], '12 entries'],
  [WalVerify, [], '12 entries'],
  [Verify, [], 'are consistent'],
  [DbVerify, [], 'snap/db'],
  [Doctor, [], 'm1'],
  [PickSurvivor, [], 'm1'],
  [History, ['/a'], 'last-words'],
  [DataDu, [], 'revision'],
  [Hashkv, [], ', 3, '],
  [SnapshotStatus, [], ', 3, '],
  [DumpDbListBucket, [], 'members'],
] as const;

it.each(Object.entries(FORMS).map((form, at) => [...form, at] as const))(
  'every command that reads a member takes %s',
  async (_, make, at) => {
    const source = await make((await crashed()).path);
    const [to, temporary] = [join(await tempDir(), 'new'), await tempDir()];
    vi.stubEnv('TMPDIR', temporary);
    onTestFinished(() => void vi.unstubAllEnvs());
    const named = ['', '--from=', '--data-dir='][at % 3] + source;
    for (const [command, words, shown] of [
      ...COMMANDS,
      [Salvage, ['--to', to], 'exact'] as const,
    ]) {
      const { stdout, stderr, exitCode } = await piped(command, ...words, named);
      // `data du` measures the database, which lacks the last write.
      const code = command === DataDu ? 7 : 0;
      expect
        .soft([exitCode, stdout + stderr], command.name)
        .toEqual([code, expect.stringContaining(shown)]);
      expect.soft(stdout + stderr, command.name).not.toContain(temporary);
    }
    expect((await keysIn(to)).get('/a')).toBe('last-words');
    expect(await readdir(temporary)).toEqual([]);
  },
);

describe('an archive', () => {
  const refusal = (text: string) => ({
    exitCode: 3,
    stdout: '',
    stderr: expect.stringContaining(text),
  });

  it('may have only one WAL file, under any name', async () => {
    const { log, path } = await crashed();
    await cp(log, join(path, 'cp1.wal'));
    for (const file of [log, join(path, 'cp1.wal')]) {
      const archive = await packed(file, 'tar.gz');
      for (const command of [DumpLogs, WalGrep])
        expect((await piped(command, archive)).stdout).toContain('last-words');
    }
  });

  it('of an etcdkit member is exported', async () => {
    const directory = join(await tempDir(), 'data');
    await (await startEtcd({ storage: { directory } })).stop();
    const archive = await packed(directory, 'tar.gz', '--sparse');
    const { exitCode, stderr } = await piped(Export, '--from', archive, `${directory}.etcd`);
    expect(exitCode, stderr).toBe(0);
    expect((await piped(Verify, `${directory}.etcd`)).exitCode).toBe(0);
  });

  it('is refused beyond the size limit, until that is raised', async () => {
    const archive = await packed((await crashed()).path, 'tar.gz');
    expect(await piped(Verify, archive, '--max-unpacked-bytes=1000')).toEqual(
      refusal('larger than the limit'),
    );
    expect((await piped(Verify, archive, '--max-unpacked-bytes=1000000')).exitCode).toBe(0);
  });

  it.each(['tar', 'tar.gz'])('is refused if its %s is truncated', async (ending) => {
    const archive = await packed((await crashed()).path, ending, '-b1');
    await writeFile(archive, (await readFile(archive)).subarray(0, ending === 'tar' ? -1024 : -4));
    expect(await piped(Verify, archive)).toEqual(refusal('cannot be unpacked'));
  });

  it('is refused if it has two members, or a link in place of a file', async () => {
    const { path, database } = await crashed();
    await cp(path, `${path}-2`, { recursive: true });
    expect(await piped(Verify, await packed(dirname(path), 'tar'))).toEqual(
      refusal('several members'),
    );
    await rm(database);
    await symlink(`${path}-2/member/snap/db`, database);
    expect(await piped(Verify, await packed(path, 'tar'))).toEqual(refusal('as a link'));
  });

  it('is refused if it has a file twice, and not for an unrelated file', async () => {
    const { path } = await crashed();
    await writeFile(join(path, 'db.log'), 'text');
    const archive = await packed(path, 'tar');
    expect((await piped(Verify, archive)).exitCode).toBe(0);
    execFileSync('tar', ['-rf', archive, basename(path)], { cwd: dirname(path) });
    expect(await piped(Verify, archive)).toEqual(refusal('twice'));
  });

  it('needs the files of a linked WAL directory', async () => {
    const { path, log } = await crashed();
    await rename(dirname(log), `${path}-wal`);
    await symlink(`${path}-wal`, dirname(log));
    const get = (archive: string) => piped(Get, '/a', '--from', archive);
    expect(await get(await packed(path, 'tar'))).toEqual(refusal('tar -h'));
    for (const archive of [await packed(path, 'tar', '-h'), await packed(dirname(path), 'tar')])
      expect((await get(archive)).stdout).toContain('last-words');
  });

  it('is not unpacked to the paths that it names', async () => {
    const outside = await tempDir();
    for (const prefix of [outside, `${'../'.repeat(20)}${outside}`]) {
      const archive = await packed(
        (await crashed()).path,
        'tar',
        '-P',
        `--transform=s,^,${prefix}/,`,
      );
      expect((await piped(Verify, archive)).exitCode).toBe(0);
    }
    expect(await readdir(outside)).toEqual([]);
  });

  it('is named in advice, and gets no command that installs into it', async () => {
    const { path, database } = await crashed();
    await flip(database, 'first');
    const archive = await packed(path, 'tar.gz');
    expect((await piped(Doctor, archive)).stdout).toContain(
      `etcdkit salvage '${archive}' --to '${archive}.new'`,
    );
    const { stdout, exitCode } = await piped(Salvage, archive, '--to', `${archive}.new`, '-w=json');
    expect([exitCode, JSON.parse(stdout).install_command]).toEqual([0, undefined]);
  });
});

it('commands that read a whole database get the later changes of the WAL', async () => {
  const archive = await packed((await crashed()).path, 'tar');
  const { path: stopped } = await writeMember(['put /a first']);
  for (const command of [Hashkv, SnapshotStatus]) {
    const answer = { exitCode: 0, stdout: expect.stringContaining(', 3, '), stderr: '' };
    expect(await piped(command, archive)).toEqual(answer);
  }
  expect(await piped(SnapshotDiff, stopped, archive)).toMatchObject({ exitCode: 1, stderr: '' });
});

it('a write that may be uncommitted makes the state of a directory unconfirmed', async () => {
  const options = { voters: 3, applied: 11, commit: 12 };
  const { path } = await writeMember(['put /a 1', 'put /a 2', 'put /b 3'], options);
  const stderr = expect.stringContaining('may be uncommitted');
  expect(await piped(Hashkv, path)).toMatchObject({ exitCode: 7, stderr });
  expect(await piped(Get, '/b', '--from', path)).toMatchObject({ exitCode: 7, stderr });
  expect(await piped(Get, '/a', '--from', path)).toMatchObject({ exitCode: 0, stderr: '' });
});

it('verify checks a snapshot, a compressed one and a WAL file', async () => {
  const { database, log } = await crashed();
  const snapshot = join(await tempDir(), 'snapshot.db');
  await cp(database, snapshot);
  await appendHash(nodeFs, snapshot);
  await writeFile(`${snapshot}.gz`, gzipSync(await readFile(snapshot)));
  for (const file of [snapshot, `${snapshot}.gz`, log])
    expect((await piped(Verify, file)).exitCode).toBe(0);
  for (const file of [snapshot, log]) {
    await flip(file, 'first');
    expect((await piped(Verify, file)).exitCode).toBe(1);
  }
});

it('a data directory has the committed writes of its WAL, and names the others', async () => {
  expect(await piped(Get, '/a', '--from', (await crashed()).path)).toEqual({
    exitCode: 0,
    stdout: '/a\nlast-words\n',
    stderr: '',
  });
  const { path } = await writeMember(['put /a 1', 'put /a 2', 'put /a 3'], {
    voters: 3,
    applied: 11,
    commit: 12,
  });
  const { stdout, stderr } = await piped(Get, '/a', '--from', path);
  expect(stdout).toBe('/a\n2\n');
  const advised = /"etcdkit dump-logs (.*)"/.exec(stderr)?.[1]?.split(' ') ?? [];
  expect((await piped(DumpLogs, ...advised)).stdout).toContain('2 -> 3  [may be uncommitted]');
});
