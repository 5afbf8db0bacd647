import { type ChildProcess, spawn } from 'node:child_process';
import { constants } from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { isErrno } from './errno.js';
import { LOCKS_FILE, nameInLocks } from './kernel-locks.js';

/** Thrown if another process has locked the file, or if the lock state cannot be determined. */
export class FileLockError extends Error {
  override readonly name = 'FileLockError';
  readonly path: string;

  constructor(path: string, reason: string) {
    super(`${path}: ${reason}`);
    this.path = path;
  }
}

export interface FileLock {
  release(): Promise<void>;
}

const RETRY_MILLIS = 50;
/** Exit code of `flock` if another process has the lock. */
const CONFLICT_EXIT_CODE = 1;
/** Printed by the child process of `flock` once it has the lock. */
const HELD = 'held\n';
/** open(2) flags on BSD systems and macOS: take an exclusive lock immediately or fail. */
const O_EXLOCK = 0x20;
const O_NONBLOCK = 0x04;

/**
 * Takes the exclusive flock(2) lock of a file. bbolt holds this lock while a database is open, so a
 * running etcd and our tools cannot use the file at the same time. Node.js has no flock function,
 * so there are three workarounds:
 * - On macOS and FreeBSD, open(2) takes the lock.
 * - Elsewhere the program `flock` holds the lock for us.
 * - If that program is missing, Linux can still show whether the file is locked at the moment. An
 *   etcd that starts later is then not prevented from opening the file.
 *
 * @param timeoutMillis how long to wait for another process; 0 means forever
 * @throws FileLockError, ErrnoException
 */
export async function lockFile(path: string, timeoutMillis: number): Promise<FileLock> {
  const deadline =
    timeoutMillis === 0 ? Number.POSITIVE_INFINITY : performance.now() + timeoutMillis;
  for (;;) {
    const lock = await tryLock(path);
    if (lock !== undefined) return lock;
    if (performance.now() >= deadline) {
      throw new FileLockError(path, 'it is locked: another process has it open (a running etcd?)');
    }
    await sleep(RETRY_MILLIS);
  }
}

/** Returns undefined if another process has the lock. */
async function tryLock(path: string): Promise<FileLock | undefined> {
  if (process.platform === 'darwin' || process.platform === 'freebsd') return lockByOpen(path);
  const lock = await lockByProgram(path);
  if (lock !== 'no program') return lock;
  return (await isLockedByProc(path)) ? undefined : { release: async () => {} };
}

async function lockByOpen(path: string): Promise<FileLock | undefined> {
  try {
    const file = await open(path, constants.O_RDONLY | O_EXLOCK | O_NONBLOCK);
    return { release: () => file.close() };
  } catch (error) {
    if (isErrno(error, 'EAGAIN', 'EWOULDBLOCK')) return undefined;
    throw error;
  }
}

/**
 * Locks the file with the program `flock`. Its child process exits and releases the lock when its
 * stdin is closed. This also happens if our process dies.
 */
async function lockByProgram(path: string): Promise<FileLock | 'no program' | undefined> {
  const script = 'echo held; exec cat';
  const child = spawn('flock', ['-n', '-x', path, 'sh', '-c', script], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  const exited = new Promise<number | 'no program'>((done) => {
    child.once('error', () => done('no program'));
    child.once('close', (code) => done(code ?? -1));
  });
  child.stdin.on('error', () => child.stdin.destroy());
  const outcome = await Promise.race([heldBy(child), exited]);
  if (outcome === 'held') {
    return {
      async release() {
        child.stdin.end();
        await exited;
      },
    };
  }
  if (outcome === 'no program') return 'no program';
  if (outcome === CONFLICT_EXIT_CODE) return undefined;
  throw new FileLockError(path, `its lock can't be taken: flock ended with ${outcome}`);
}

function heldBy(child: ChildProcess): Promise<'held'> {
  return new Promise((done) => {
    let output = '';
    child.stdout?.on('data', (chunk: Buffer) => {
      output += chunk.toString('latin1');
      if (output.startsWith(HELD)) done('held');
    });
  });
}

/** Checks the kernel's list of locks. The list omits processes outside our own PID namespace. */
async function isLockedByProc(path: string): Promise<boolean> {
  const name = await nameInLocks(path);
  const locks = await readFile(LOCKS_FILE, 'latin1').catch((error: unknown) => {
    const reason = `cannot determine whether it is locked: neither flock nor ${LOCKS_FILE} can be used (${error})`;
    throw new FileLockError(path, reason);
  });
  return locks.includes(` ${name} `);
}
