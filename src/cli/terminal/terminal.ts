/**
 * Commands read and write only through a {@link Terminal}, so that tests and `batch` can give them
 * other streams. This file has the interface, and its implementation for the real process, which
 * also handles a closed pipe, a closed terminal and a full disk.
 */

import { once } from 'node:events';
import { fstatSync, writeSync } from 'node:fs';
import type { Readable } from 'node:stream';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { EXIT_BROKEN_PIPE, ExitCode } from '../exit.js';
import { StatusLineWriter } from './status-line.js';

/** The streams and the environment of a command. Tests pass their own implementation. */
export interface Terminal {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly stdin: Readable;
  /**
   * Set only at the interactive prompt of `batch`. Commands there cannot read data from `stdin`,
   * but they can read the answer to a question from this stream.
   */
  readonly keyboard?: Readable | undefined;
  /** Set only at the prompt of `batch`, and aborted when the user presses Ctrl-C. */
  readonly interruption?: AbortSignal | undefined;
  /** Whether stderr is a terminal. If so, commands print more than etcdctl does. */
  readonly errorIsTerminal: boolean;
  /** Whether stdout is a terminal, which must not get binary data from `-w raw`. */
  readonly outIsTerminal?: boolean;
  /**
   * Whether stdin is a terminal. If it is not, a command must not ask a question, because it would
   * take data that a script has piped in for the answer.
   */
  readonly inIsTerminal?: boolean;
  /** Set by `--quiet`: progress is not shown, and neither are log lines below warnings. */
  readonly isQuiet?: boolean;
  /** The width of the terminal of stdout, if it has one. */
  readonly columns?: number | undefined;
  /**
   * Writes to stdout, in the order of the calls. Text is written as UTF-8, and bytes are written
   * unchanged.
   */
  out(content: string | Uint8Array): void;
  /** Writes to stderr. */
  error(content: string | Uint8Array): void;
  /** Resolves when stdout accepts more data. Absent if stdout never blocks. */
  readonly outDrained?: () => Promise<void>;
}

/**
 * A terminal that wraps another. It must pass on every member, also the optional ones, or a command
 * would take a real terminal for one that lacks them.
 */
export type WrappingTerminal = Required<Terminal>;

/** Returns the same terminal for a command with `--quiet`. */
export function quietTerminal(terminal: Terminal): Terminal {
  const copy = withErrorOutput(terminal, (content) => terminal.error(content));
  return Object.assign(copy, { isQuiet: true });
}

/** Returns the same terminal with another way to write to stderr. */
export function withErrorOutput(terminal: Terminal, error: Terminal['error']): WrappingTerminal {
  return {
    environment: terminal.environment,
    get stdin() {
      return terminal.stdin;
    },
    get keyboard() {
      return terminal.keyboard;
    },
    get interruption() {
      return terminal.interruption;
    },
    errorIsTerminal: terminal.errorIsTerminal,
    outIsTerminal: terminal.outIsTerminal === true,
    get inIsTerminal() {
      return terminal.inIsTerminal === true;
    },
    isQuiet: terminal.isQuiet === true,
    columns: terminal.columns,
    out: (content) => terminal.out(content),
    error,
    outDrained: async () => terminal.outDrained?.(),
  };
}

const STDERR = 2;

type StreamName = 'stdout' | 'stderr';

/** The streams that have been used. Node.js creates a stream on first use, which takes time. */
const used = new Map<StreamName, NodeJS.WriteStream>();

/**
 * Returns a stream of the process. If the reader of the output closes the pipe (`etcdctl get ... |
 * head`), the process ends silently, as SIGPIPE ends a Go program.
 */
function use(name: StreamName): NodeJS.WriteStream {
  const known = used.get(name);
  if (known !== undefined) return known;
  const stream = process[name];
  // oclif has a listener that throws most errors, so this one must run first.
  stream.prependListener('error', exitForStreamError);
  if (stream.isTTY) outliveHangUp(stream);
  if (name === 'stdout') completeWrites(process.stdout);
  used.set(name, stream);
  return stream;
}

/**
 * After the user has closed the terminal's window, writes to it fail with EIO. That error would end
 * the process in the middle of a command's clean-up. So the error is passed to the listeners of
 * SIGHUP, the signal for a closed terminal. If there is such a listener, it decides what happens,
 * and the failed write is ignored.
 */
function outliveHangUp(stream: NodeJS.WriteStream): void {
  const write = stream._write.bind(stream);
  stream._write = (chunk, encoding, done) =>
    write(chunk, encoding, (error) =>
      done(isErrno(error, 'EIO') && process.emit('SIGHUP', 'SIGHUP') ? null : error),
    );
}

/**
 * Makes writes to a redirected stdout complete or fail. If the system writes only a part of a chunk
 * to a file, Node.js ignores the rest. When the disk fills up during the last write, the command
 * would then exit with 0 although its output is cut off.
 */
function completeWrites(stream: typeof process.stdout): void {
  if (stream.fd === undefined || !isRegularFile(stream.fd)) return;
  stream._write = (chunk: Buffer, _encoding, done) => {
    try {
      for (let at = 0; at < chunk.length;) at += writeSync(stream.fd, chunk, at);
    } catch (error) {
      return done(error as Error);
    }
    done();
  };
}

/**
 * On some systems `fstat` fails for an inherited descriptor. Such an output is treated as not being
 * a file.
 */
function isRegularFile(descriptor: number): boolean {
  try {
    return fstatSync(descriptor).isFile();
  } catch (error) {
    if (isSystemError(error)) return false;
    throw error;
  }
}

const outputOf = (name: StreamName) => ({
  get isTTY() {
    return use(name).isTTY === true;
  },
  write: (content: string | Uint8Array) => use(name).write(content),
});
const writer = new StatusLineWriter(outputOf('stdout'), outputOf('stderr'));

/** The terminal of this process. */
export const processTerminal: Terminal = {
  environment: process.env,
  get stdin() {
    return process.stdin;
  },
  get errorIsTerminal() {
    return use('stderr').isTTY === true;
  },
  get outIsTerminal() {
    return use('stdout').isTTY === true;
  },
  get inIsTerminal() {
    return process.stdin.isTTY === true;
  },
  get columns() {
    return use('stdout').columns || undefined;
  },
  out: (content) => writer.out(content),
  error: (content) => writer.error(content),
  outDrained: async () => {
    const stdout = use('stdout');
    if (stdout.writableNeedDrain) await once(stdout, 'drain');
  },
};

/** Prepares stdout and stderr for commands that write to them without a {@link Terminal}. */
export function prepareStreams(): void {
  use('stdout');
  use('stderr');
}

/** Ends the process after all its output has been written. */
export function exitAfterFlush(exitCode: number): void {
  process.exitCode = exitCode;
  const streams = [...used.values()];
  const flushNext = (): void => {
    const stream = streams.shift();
    if (stream === undefined) process.exit(exitCode);
    flush(stream, flushNext);
  };
  flushNext();
}

function flush(stream: NodeJS.WriteStream, done: () => void): void {
  stream.write('', (error) => {
    // Handle a failed write here: this callback runs before the stream emits its `error` event, and
    // the process would otherwise exit with the command's own code first.
    if (error) exitForStreamError(error);
    done();
  });
}

function exitForStreamError(error: NodeJS.ErrnoException): never {
  if (error.code === 'EPIPE') process.exit(EXIT_BROKEN_PIPE);
  try {
    writeSync(STDERR, `Error: ${fileErrorText('write', 'standard output', error)}\n`);
  } catch {
    // It is stderr that cannot be written, so only the exit code is left.
  }
  process.exit(ExitCode.Error);
}
