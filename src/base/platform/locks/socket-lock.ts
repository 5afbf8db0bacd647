import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs/promises';
import * as net from 'node:net';
import { join } from 'node:path';
import { isErrno } from '../errno.js';
import { IS_LINUX } from '../system.js';
import { sleep } from '../time/real-timers.js';

/** A socket that holds the lock of a directory. */
export interface SocketLock {
  /** Releases the directory. Further calls do nothing. */
  release(): Promise<void>;
}

const LOCK_NAME = /^etcdkit-[0-9a-f]{16}\.lock$/;
const BINDING_NAME = /^etcdkit-[0-9a-f]{16}\.bind$/;
/**
 * A process that accepts the connection but does not answer within this time counts as the lock
 * holder.
 */
const ANSWER_TIMEOUT_MILLIS = 2_000;
/**
 * Maximum time to wait for competing processes to give up. A process must give up if the name of
 * its socket sorts after ours.
 */
const CONTEST_TIMEOUT_MILLIS = 5_000;
const CONTEST_POLL_MILLIS = 10;
/**
 * A socket path of up to 103 bytes is valid on all supported systems: `sun_path` has at least 104
 * bytes, including the terminating zero.
 */
const MAX_SOCKET_PATH_BYTES = 103;

/**
 * Locks a directory with a Unix socket named `etcdkit-<random>.lock` in it. Returns undefined if
 * another process has such a lock. The socket accepts connections until the lock is released or the
 * process ends. Earlier releases know only this lock.
 *
 * To get the lock, a process first creates its own socket and then connects to all other sockets.
 * If a connection is refused, that socket's process is dead. Removing the dead socket is safe,
 * because names are never reused. If two processes compete, the later one always sees the socket of
 * the earlier one, so they cannot both succeed. If neither has the lock yet, the process whose
 * socket name sorts first has priority.
 */
export function acquireSocketLock(directory: string): Promise<SocketLock | undefined> {
  return withSockets(directory, async (sockets) => {
    const deadline = performance.now() + CONTEST_TIMEOUT_MILLIS;
    for (;;) {
      const outcome = await contend(sockets, deadline);
      if (outcome !== 'again') return outcome;
    }
  });
}

/**
 * Removes the sockets of dead processes, and waits for those that are still trying to get the lock.
 * Returns false if a socket remains.
 */
export function clearSocketLocks(directory: string): Promise<boolean> {
  return withSockets(directory, async (sockets) => {
    const deadline = performance.now() + CONTEST_TIMEOUT_MILLIS;
    for (;;) {
      const rivals = await liveRivals(sockets, await sockets.names(LOCK_NAME));
      if (rivals.length === 0) break;
      const isHeld = rivals.some(({ answer }) => answer === 'held');
      if (isHeld || performance.now() > deadline) return false;
      await sleep(CONTEST_POLL_MILLIS);
    }
    await sweepBindings(sockets);
    return true;
  });
}

/** Whether a socket holds the lock of a directory. Changes nothing. */
export function hasSocketLock(directory: string): Promise<boolean> {
  return withSockets(directory, async (sockets) => {
    const names = await sockets.names(LOCK_NAME);
    const answers = await Promise.all(names.map((name) => call(sockets.socketPath(name))));
    return answers.includes('held');
  });
}

async function withSockets<T>(
  directory: string,
  work: (sockets: SocketDirectory) => Promise<T>,
): Promise<T> {
  const handle = await fs.open(directory, 'r');
  try {
    return await work(new SocketDirectory(directory, handle));
  } finally {
    await handle.close();
  }
}

/**
 * `unclear` means that the socket was closed without an answer or was too busy, so the caller must
 * connect again.
 */
type Answer = 'held' | 'contending' | 'unclear' | 'dead';

/**
 * Tries once to get the lock. Returns undefined if another process gets it, and `again` if another
 * process removed our socket because the socket seemed to be dead.
 */
async function contend(
  sockets: SocketDirectory,
  deadline: number,
): Promise<SocketLock | 'again' | undefined> {
  const candidate = await Candidate.show(sockets);
  if (candidate === undefined) return 'again';
  try {
    for (;;) {
      const names = await sockets.names(LOCK_NAME);
      const rivals = await liveRivals(sockets, names, candidate.name);
      const outranked = rivals.some(
        ({ name, answer }) =>
          answer === 'held' || (answer === 'contending' && name < candidate.name),
      );
      if (outranked || performance.now() > deadline) {
        await candidate.close();
        return undefined;
      }
      if (rivals.length > 0) {
        await sleep(CONTEST_POLL_MILLIS);
        continue;
      }
      if (!names.includes(candidate.name)) {
        await candidate.close();
        return 'again';
      }
      await sweepBindings(sockets);
      return candidate.hold();
    }
  } catch (error) {
    await candidate.close();
    throw error;
  }
}

async function liveRivals(
  sockets: SocketDirectory,
  names: readonly string[],
  own?: string,
): Promise<{ name: string; answer: Answer }[]> {
  const others = names.filter((name) => name !== own);
  const rivals = await Promise.all(
    others.map(async (name) => ({ name, answer: await call(sockets.socketPath(name)) })),
  );
  const dead = rivals.filter((rival) => rival.answer === 'dead');
  await Promise.all(dead.map((rival) => sockets.remove(rival.name)));
  return rivals.filter((rival) => rival.answer !== 'dead');
}

/** Removes sockets that still have a temporary name because their process died before renaming. */
async function sweepBindings(sockets: SocketDirectory): Promise<void> {
  for (const name of await sockets.names(BINDING_NAME)) {
    if ((await call(sockets.socketPath(name))) === 'dead') await sockets.remove(name);
  }
}

/**
 * Our own socket. It tells other processes whether we hold the lock or are still trying to get it.
 */
class Candidate {
  readonly name: string;
  readonly #sockets: SocketDirectory;
  readonly #server: net.Server;
  #held = false;
  #closing: Promise<void> | undefined;

  private constructor(sockets: SocketDirectory, name: string) {
    this.#sockets = sockets;
    this.name = name;
    this.#server = net.createServer((socket) => {
      socket.on('error', () => socket.destroy());
      socket.end(this.#held ? 'held' : 'contending');
      socket.destroySoon();
    });
    this.#server.unref();
  }

  /**
   * Creates the socket under a temporary name and renames it once it answers connections. Until it
   * answers, other processes could mistake it for the socket of a dead process. Returns undefined
   * if another process removed it before the rename.
   */
  static async show(sockets: SocketDirectory): Promise<Candidate | undefined> {
    const stem = `etcdkit-${randomBytes(8).toString('hex')}`;
    const candidate = new Candidate(sockets, `${stem}.lock`);
    await new Promise<void>((done, failed) => {
      candidate.#server.once('error', failed);
      candidate.#server.listen(sockets.socketPath(`${stem}.bind`), done);
    });
    try {
      await fs.rename(join(sockets.path, `${stem}.bind`), join(sockets.path, candidate.name));
      return candidate;
    } catch (error) {
      await candidate.close();
      if (isErrno(error, 'ENOENT')) return undefined;
      throw error;
    }
  }

  hold(): SocketLock {
    this.#held = true;
    return { release: () => this.close() };
  }

  close(): Promise<void> {
    this.#closing ??= (async () => {
      await this.#sockets.remove(this.name);
      await new Promise((done) => this.#server.close(done));
    })();
    return this.#closing;
  }
}

/** Connects to a socket and asks for its state. */
function call(path: string): Promise<Answer> {
  return new Promise((done, failed) => {
    let answer = '';
    const socket = net.connect({ path });
    socket.setEncoding('latin1');
    socket.setTimeout(ANSWER_TIMEOUT_MILLIS, () => {
      socket.destroy();
      done('held');
    });
    socket.on('data', (text: string) => {
      answer += text;
    });
    socket.on('end', () => done(answer === 'held' || answer === 'contending' ? answer : 'unclear'));
    socket.on('error', (error) => {
      if (isErrno(error, 'ECONNREFUSED', 'ENOENT')) done('dead');
      else if (isErrno(error, 'ECONNRESET', 'EPIPE', 'EAGAIN')) done('unclear');
      else failed(error);
    });
  });
}

/**
 * Provides paths of sockets in the directory. On Linux, if the directory's own path is too long for
 * a socket, a short path through `/proc` is used instead. That path is valid as long as `handle` is
 * open.
 */
class SocketDirectory {
  readonly path: string;
  readonly #prefix: string;

  constructor(path: string, handle: fs.FileHandle) {
    this.path = path;
    const longest = join(path, `etcdkit-${'0'.repeat(16)}.lock`);
    const tooLong = Buffer.byteLength(longest) > MAX_SOCKET_PATH_BYTES;
    this.#prefix = tooLong && IS_LINUX ? `/proc/self/fd/${handle.fd}` : path;
  }

  socketPath(name: string): string {
    return join(this.#prefix, name);
  }

  async names(pattern: RegExp): Promise<string[]> {
    const entries = await fs.readdir(this.path, { withFileTypes: true });
    return entries
      .filter((entry) => !entry.isDirectory() && pattern.test(entry.name))
      .map(({ name }) => name);
  }

  remove(name: string): Promise<void> {
    return fs.rm(join(this.path, name), { force: true });
  }
}
