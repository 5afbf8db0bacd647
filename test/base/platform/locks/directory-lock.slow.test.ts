import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  acquireDirectoryLock,
  DirectoryLockedError,
  isDirectoryLocked,
} from '../../../../src/base/platform/locks/directory-lock.js';
import { tryFlock } from '../../../../src/base/platform/locks/flock.js';
import { buildChildProgram, type ChildProgram } from '../../../support/child-program.js';
import { tempDir } from '../../../support/temp-dir.js';

let program: ChildProgram;

beforeAll(async () => {
  program = await buildChildProgram(join(import.meta.dirname, 'lock-taker.ts'));
});

afterAll(() => program.remove());

async function taker(
  directory: string,
  env: NodeJS.ProcessEnv = process.env,
): Promise<{ child: ChildProcess; outcome: unknown }> {
  const child = fork(program.path, [directory], { env });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [outcome] = await once(child, 'message');
  return { child, outcome };
}

async function kill(child: ChildProcess): Promise<void> {
  const exit = once(child, 'exit');
  child.kill('SIGKILL');
  await exit;
}

describe('acquireDirectoryLock', () => {
  it('refuses a second lock in the same process until the first is released', async () => {
    const directory = await tempDir();
    const lock = await acquireDirectoryLock(directory);
    const refusal = await acquireDirectoryLock(directory).catch((error: unknown) => error);
    expect(refusal).toBeInstanceOf(DirectoryLockedError);
    expect(refusal).toMatchObject({ directory });
    await lock.release();
    await lock.release();
    const second = await acquireDirectoryLock(directory);
    await second.release();
    expect(await readdir(directory)).toEqual([]);
  });

  it('excludes other processes until the holder of the lock is killed', async () => {
    const directory = await tempDir();
    const first = await taker(directory);
    expect(first.outcome).toBe('locked');
    await expect(acquireDirectoryLock(directory)).rejects.toThrow(directory);
    expect((await taker(directory)).outcome).toBe('DirectoryLockedError');
    await kill(first.child);
    expect(await readdir(directory)).not.toEqual([]);
    const lock = await acquireDirectoryLock(directory);
    expect(await readdir(directory)).toHaveLength(1);
    await lock.release();
  });

  it('refuses a second lock while the holder of the first is stopped and cannot answer', async () => {
    const directory = await tempDir();
    const { child } = await taker(directory);
    child.kill('SIGSTOP');
    await expect(acquireDirectoryLock(directory)).rejects.toBeInstanceOf(DirectoryLockedError);
  });

  it('lets exactly one of several processes take over the lock of a killed process', async () => {
    const directory = await tempDir();
    await kill((await taker(directory)).child);
    const takers = await Promise.all(Array.from({ length: 4 }, () => taker(directory)));
    const outcomes = takers.map((one) => one.outcome).sort();
    expect(outcomes).toEqual([...Array(3).fill('DirectoryLockedError'), 'locked']);
  });

  it('lets exactly one of many simultaneous callers succeed', async () => {
    for (let round = 0; round < 10; round++) {
      const directory = await tempDir();
      const results = await Promise.allSettled(
        Array.from({ length: 12 }, () => acquireDirectoryLock(directory)),
      );
      const locks = results.filter((result) => result.status === 'fulfilled');
      expect(locks).toHaveLength(1);
      await Promise.all(locks.map((lock) => lock.value.release()));
    }
  });

  it('works in a directory whose path is longer than a socket address', async () => {
    const directory = join(await tempDir(), 'a'.repeat(120), 'b'.repeat(120));
    await mkdir(directory, { recursive: true });
    const lock = await acquireDirectoryLock(directory);
    await expect(acquireDirectoryLock(directory)).rejects.toBeInstanceOf(DirectoryLockedError);
    expect((await taker(directory)).outcome).toBe('DirectoryLockedError');
    await lock.release();
    expect((await taker(directory)).outcome).toBe('locked');
  });

  it('reports a missing directory', async () => {
    const directory = join(await tempDir(), 'absent');
    await expect(acquireDirectoryLock(directory)).rejects.toMatchObject({ code: 'ENOENT' });
  });
});

describe('the lock of a directory', () => {
  it('is seen by others, who do not keep a server from taking it', async () => {
    const directory = await tempDir();
    expect(await isDirectoryLocked(directory)).toBe(false);
    const onlooker = await tryFlock(directory, 'shared');
    if (typeof onlooker === 'string') throw new Error(`the lock is ${onlooker}`);
    setTimeout(() => onlooker.release(), 100);
    const lock = await acquireDirectoryLock(directory);
    expect(await isDirectoryLocked(directory)).toBe(true);
    await lock.release();
    expect(await isDirectoryLocked(directory)).toBe(false);
  });

  it('stops an earlier release, which starts once it has removed the dead sockets', async () => {
    const directory = await tempDir();
    const lock = await acquireDirectoryLock(directory);
    const [name = ''] = await readdir(directory);
    expect(name).toMatch(/^etcdkit-[0-9a-f]{16}\.lock$/);
    await expect(rm(join(directory, name), { force: true })).rejects.toThrow('directory');
    await lock.release();
  });
});

/** The child program cannot load koffi either, so it locks with a socket, as earlier releases do. */
const WITHOUT_FLOCK = { PATH: '/absent' };

describe.skipIf(process.platform !== 'linux')('without the program flock', () => {
  it('the C library takes the same lock', async () => {
    const directory = await tempDir();
    const environment = { ...process.env };
    vi.stubEnv('PATH', WITHOUT_FLOCK.PATH);
    onTestFinished(() => void vi.unstubAllEnvs());
    const lock = await acquireDirectoryLock(directory);
    const entries = await readdir(directory, { withFileTypes: true });
    expect(entries.map((entry) => entry.isDirectory())).toEqual([true]);
    await expect(acquireDirectoryLock(directory)).rejects.toBeInstanceOf(DirectoryLockedError);
    expect((await taker(directory, environment)).outcome).toBe('DirectoryLockedError');
    await lock.release();
  });

  it('a socket excludes both kinds of lock until its holder is killed', async () => {
    const directory = await tempDir();
    const { child, outcome } = await taker(directory, WITHOUT_FLOCK);
    expect(outcome).toBe('locked');
    expect(await isDirectoryLocked(directory)).toBe(true);
    await expect(acquireDirectoryLock(directory)).rejects.toBeInstanceOf(DirectoryLockedError);
    expect((await taker(directory, WITHOUT_FLOCK)).outcome).toBe('DirectoryLockedError');
    const entries = await readdir(directory, { withFileTypes: true });
    expect(entries.map((entry) => entry.isSocket())).toEqual([true]);
    await kill(child);
    await (await acquireDirectoryLock(directory)).release();
    expect(await readdir(directory)).toEqual([]);
  });

  it('a process does not take a directory whose flock it cannot see', async () => {
    const directory = await tempDir();
    const lock = await acquireDirectoryLock(directory);
    expect((await taker(directory, WITHOUT_FLOCK)).outcome).toBe('Error');
    await lock.release();
    const takers = await Promise.all([1, 2, 3].map(() => taker(directory, WITHOUT_FLOCK)));
    expect(takers.filter(({ outcome }) => outcome === 'locked')).toHaveLength(1);
  });
});
