/**
 * Reads the input of `batch`, and checks its lines before the first one runs. A script with a
 * typing error in line 50 should fail at once, not after 49 commands have changed the cluster.
 */

import { createReadStream, ReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { argumentText } from '../../../base/argument-bytes.js';
import { TextError, utf8Stream } from '../../../base/decode-text.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { badArguments, CommandFailure, ExitCode } from '../../exit.js';
import { fileFailure } from '../../file-failure.js';
import type { Terminal } from '../../terminal/terminal.js';
import { LineError } from './split-line.js';

/** Maximum length of a line in bytes. This is far above etcd's default request size limit. */
const MAX_LINE_BYTES = 64 * 1024 * 1024;

/**
 * To check all lines first, a pipe is read to its end before the first command starts. But the
 * program that writes to the pipe may be waiting for an answer, or may never stop. So reading ahead
 * also ends when no input arrives for `PAUSE_MILLIS`, after `MAX_AHEAD_MILLIS` in all, or after
 * `MAX_AHEAD_LENGTH` characters.
 */
const PAUSE_MILLIS = 250;
const MAX_AHEAD_MILLIS = 5_000;
const MAX_AHEAD_LENGTH = 64 * 1024 * 1024;

type CheckLine = (text: string) => void;
/** The lines of the input. Each item has the lines that arrived together. */
type Groups = AsyncGenerator<string[]>;

/**
 * Yields the lines of a batch. How many are checked in advance depends on the input:
 * - A file is read twice, and all its lines are checked before the first is yielded.
 * - Of a pipe, the lines that have arrived so far are checked; see {@link pipedLines}.
 * - Lines that are typed on a terminal are not checked. A wrong one fails like any other command.
 * @param printsResults whether `--results` is set
 * @param checkLine throws a LineError for a line that cannot be run
 * @throws CommandFailure if a line is refused, or the input cannot be read
 */
export async function* checkedLines(
  path: string,
  terminal: Terminal,
  printsResults: boolean,
  checkLine: CheckLine,
): AsyncGenerator<string> {
  const groups = readLines(path, terminal);
  const isTyped = path === '-' && 'isTTY' in terminal.stdin && terminal.stdin.isTTY === true;
  if (path !== '-' && (await isFile(path))) {
    let count = 0;
    for await (const lines of readLines(path, terminal)) count = check(lines, count, 0, checkLine);
  } else if (!isTyped) {
    // After `batch < FILE`, standard input is a ReadStream of `node:fs`. Unlike a pipe, such a file
    // surely ends, so reading ahead needs no time limit.
    const isRedirectedFile = path === '-' && terminal.stdin instanceof ReadStream;
    yield* pipedLines(groups, isRedirectedFile, printsResults, checkLine);
    return;
  }
  for await (const lines of groups) yield* lines;
}

/**
 * Reads ahead as far as the limits above allow, checks those lines, and yields them. Later lines
 * are checked as they arrive.
 * @param isRedirectedFile whether stdin is a file, which surely ends, so that no time limit is
 *   needed
 */
async function* pipedLines(
  groups: Groups,
  isRedirectedFile: boolean,
  printsResults: boolean,
  checkLine: CheckLine,
): AsyncGenerator<string> {
  const ahead: string[][] = [];
  let length = 0;
  let next = groups.next();
  let arrived: Awaited<typeof next> | undefined = await next;
  const deadline = nodeClock.monotonicMillis() + MAX_AHEAD_MILLIS;
  while (arrived !== undefined && arrived.done !== true) {
    ahead.push(arrived.value);
    for (const line of arrived.value) length += line.length + 1;
    next = groups.next();
    // Avoid an unhandled rejection if the batch ends before it needs further lines. Otherwise the
    // promise is awaited below, which reports the error.
    next.catch(() => {});
    if (length > MAX_AHEAD_LENGTH || (!isRedirectedFile && nodeClock.monotonicMillis() > deadline))
      break;
    arrived = isRedirectedFile ? await next : await unlessPaused(next);
  }
  // With `--results`, a pause means that a program writes one line and waits for its result. Such a
  // program gets a failed result for a wrong line, and can go on, so nothing is checked here.
  const isDialogue = printsResults && arrived === undefined;
  let count = 0;
  const checked = (lines: string[]): string[] => {
    if (!isDialogue) count = check(lines, count, count, checkLine);
    return lines;
  };
  yield* checked(ahead.splice(0).flat());
  const following = await next;
  if (following.done === true) return;
  yield* checked(following.value);
  for await (const lines of groups) yield* checked(lines);
}

/** Returns the result, or undefined if it takes longer than a pause. */
function unlessPaused<Result>(result: Promise<Result>): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    // The timer may also fire because this process was not scheduled for a while. Input that has
    // arrived meanwhile is read before `setImmediate` fires, so such a delay is not taken for a
    // pause.
    const timer = nodeClock.setTimer(PAUSE_MILLIS, () => setImmediate(() => resolve(undefined)));
    result.finally(() => timer.cancel()).then(resolve, reject);
  });
}

/**
 * Checks some lines, and throws a CommandFailure with the number of the first wrong one.
 * @param before the number of earlier lines
 * @param started the number of lines that have been run
 * @returns the number of the last line
 */
function check(
  lines: readonly string[],
  before: number,
  started: number,
  checkLine: CheckLine,
): number {
  for (const [index, line] of lines.entries()) {
    try {
      checkLine(line);
    } catch (error) {
      if (!(error instanceof LineError)) throw error;
      const message = `line ${before + index + 1}: ${error.message}`;
      const hint =
        started === 0 ? 'no command was run' : `no command after line ${started} was run`;
      throw badArguments(message, { hint });
    }
  }
  return before + lines.length;
}

async function isFile(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isFile();
  } catch (error) {
    throw fileFailure('open', path, error);
  }
}

/**
 * Reads a file, or standard input if the path is `-`, and yields the lines that have arrived
 * together. UTF-16 is converted; other bytes that are not UTF-8 are preserved, as by a shell.
 * @throws CommandFailure if the file cannot be read or a line is too long
 */
async function* readLines(path: string, terminal: Terminal): AsyncGenerator<string[]> {
  try {
    yield* linesOf(path === '-' ? terminal.stdin : createReadStream(path));
  } catch (error) {
    if (error instanceof TextError) throw new CommandFailure(ExitCode.InvalidInput, error.message);
    throw isSystemError(error) ? fileFailure(error.syscall ?? 'open', path, error) : error;
  }
}

async function* linesOf(stream: Readable): AsyncGenerator<string[]> {
  let parts: Buffer[] = [];
  let length = 0;
  for await (let rest of utf8Stream(stream)) {
    const lines: string[] = [];
    for (let end = rest.indexOf('\n'); end >= 0; end = rest.indexOf('\n')) {
      lines.push(argumentText(Buffer.concat([...parts, rest.subarray(0, end)])));
      parts = [];
      length = 0;
      rest = rest.subarray(end + 1);
    }
    yield lines;
    parts.push(rest);
    length += rest.length;
    if (length > MAX_LINE_BYTES) {
      const message = `a line has more than ${MAX_LINE_BYTES} bytes`;
      throw new CommandFailure(ExitCode.InvalidInput, message);
    }
  }
  if (length > 0) yield [argumentText(Buffer.concat(parts))];
}
