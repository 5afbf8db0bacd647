import { connect, type Socket } from 'node:net';
import type { LogLevel } from '../../logger.js';

/** The systemd journal socket for line-based logging; see sd_journal_stream_fd(3). */
const JOURNAL_SOCKET = '/run/systemd/journal/stdout';

/** The priorities of syslog(3). */
const PRIORITIES: Readonly<Record<LogLevel, number>> = {
  debug: 7,
  info: 6,
  warn: 4,
  error: 3,
  dpanic: 2,
  panic: 2,
  fatal: 2,
};

/** If more bytes than this wait for the journal, further lines go to the fallback. */
const MAX_QUEUED_BYTES = 8 * 1024 * 1024;
/** How long `close` waits for a journal that makes no progress, in ms. */
const CLOSE_MILLIS = 2000;

export interface JournalOptions {
  /** Path of the socket, for tests; default: {@link JOURNAL_SOCKET}. */
  readonly socket?: string | undefined;
  /** The name that `journalctl --identifier` selects. */
  readonly identifier: string;
  /** Receives the lines that cannot be queued for the journal. */
  readonly fallback: (line: string) => void;
}

/** A connection to systemd's journal. */
export class Journal {
  readonly #socket: Socket;
  readonly #fallback: (line: string) => void;

  private constructor(socket: Socket, fallback: (line: string) => void) {
    this.#socket = socket;
    this.#fallback = fallback;
  }

  /** @throws Error if there is no journal on this machine */
  static async connect({
    socket: path = JOURNAL_SOCKET,
    identifier,
    fallback,
  }: JournalOptions): Promise<Journal> {
    const socket = connect(path);
    await new Promise<void>((resolve, reject) => {
      socket.once('connect', resolve);
      socket.once('error', (error) => reject(new Error(`can't find journal (${error.message})`)));
    });
    // From now on, an error only means that further lines go to the fallback.
    socket.on('error', () => socket.destroy());
    socket.unref();
    // The header sets the identifier, an empty unit name and the default priority. It enables a
    // priority prefix on each line, and disables forwarding to syslog, the kernel log and the
    // console.
    socket.write(`${identifier}\n\n${PRIORITIES.info}\n1\n0\n0\n0\n`);
    return new Journal(socket, fallback);
  }

  /** Queues a line, or passes it to the fallback. Never throws or waits. */
  write(line: string, level: LogLevel): void {
    const socket = this.#socket;
    if (!socket.writable || socket.writableLength > MAX_QUEUED_BYTES) this.#fallback(line);
    else socket.write(`<${PRIORITIES[level]}>${line}`);
  }

  /** Sends the queued lines and closes the connection. */
  close(): Promise<void> {
    const socket = this.#socket;
    if (socket.destroyed) return Promise.resolve();
    return new Promise((resolve) => {
      socket.once('close', () => resolve());
      // Do not wait for a journal that has stopped reading.
      socket.setTimeout(CLOSE_MILLIS, () => socket.destroy());
      socket.end(() => socket.destroy());
    });
  }
}
