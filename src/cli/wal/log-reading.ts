import type { FlagValues } from '../../base/flags/declaration.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import type { LogOutcomes } from '../../member/replay/outcomes/log-outcomes.js';
import type { LogReaderOptions } from '../../storage/offline/log-reader.js';
import { MemberLog } from '../../tools/replay/outcomes/member-log.js';
import { type LogLimits, logShortfalls } from '../../tools/wal/log-limits.js';
import { badArguments } from '../exit.js';
import type { LOG_FLAGS } from '../sources/log-flags.js';
import { ProgressLine } from '../terminal/progress-line.js';
import type { Terminal } from '../terminal/terminal.js';
import { logFailure } from './log-failure.js';

/*
 * What the `wal` commands and `dump-logs` share around reading a log: opening it, showing progress,
 * turning errors into messages, and telling the user what the log lacks.
 */

type Write = (content: string | Uint8Array) => Promise<void>;

/** @throws CommandFailure if no log is named */
export function logPaths(positionals: readonly string[], command: string): [string, ...string[]] {
  const [first, ...more] = positionals;
  if (first !== undefined) return [first, ...more];
  throw badArguments(`${command} requires a data directory, a WAL directory or WAL files`);
}

/**
 * Opens a log, runs `work` with it, and closes it.
 * @throws CommandFailure for all errors of files
 */
export function withLog(
  terminal: Terminal,
  write: Write,
  paths: readonly [string, ...string[]],
  flags: FlagValues<typeof LOG_FLAGS> & Pick<LogReaderOptions, 'onRecord'>,
  work: (log: MemberLog, display: LogDisplay) => Promise<void>,
): Promise<void> {
  const { 'wal-dir': walDirectory, onRecord } = flags;
  const display = new LogDisplay(terminal, write);
  return display.during(walDirectory || paths[0], () =>
    display.withLog(paths, walDirectory, (log) => work(log, display), onRecord),
  );
}

/** Shows on stderr how reading a log goes, and keeps its progress bar out of the output. */
export class LogDisplay {
  readonly #terminal: Terminal;
  readonly #write: Write;
  #progress: ProgressLine | undefined;

  constructor(terminal: Terminal, write: Write) {
    this.#terminal = terminal;
    this.#write = write;
    if (terminal.errorIsTerminal)
      this.#progress = new ProgressLine(terminal, nodeClock, 'reading the WAL');
  }

  readonly write: Write = (content) => {
    this.end();
    return this.#write(content);
  };

  readonly onProgress = (done: number, total: number): void => {
    // Show a percentage in place of the usual bytes per second, which would mislead because a
    // command reads the log several times.
    this.#progress?.update(done, total, `${Math.floor((100 * done) / Math.max(1, total))}%`);
  };

  /**
   * Runs work that reads the log at `path`, and erases the progress bar afterwards.
   * @throws CommandFailure for all errors of files
   */
  async during<T>(path: string, work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      throw logFailure(error, path);
    } finally {
      this.end();
    }
  }

  /**
   * Opens a log for `work`, together with the member's database if that can be found.
   * @param walDirectory the value of `--wal-dir`; if it is set, `paths` is just the data directory
   */
  async withLog<T>(
    paths: readonly string[],
    walDirectory: string,
    work: (log: MemberLog) => Promise<T>,
    onRecord?: LogReaderOptions['onRecord'],
  ): Promise<T> {
    if (walDirectory !== '' && paths.length > 1)
      throw badArguments('with --wal-dir, name only the data directory');
    const dataDirectory = walDirectory === '' ? undefined : paths[0];
    const options = { onProgress: this.onProgress, onRecord, dataDirectory };
    const log = await MemberLog.open(nodeFs, walDirectory || paths, options);
    return work(log).finally(() => log.close());
  }

  /**
   * Works out what became of the log's requests. For a log that lacks its beginning this needs the
   * member's database, so the user is told if that is missing or cannot be used.
   */
  async outcomesOf(log: MemberLog): Promise<LogOutcomes> {
    const outcomes = await log.outcomes();
    if (outcomes.facts !== undefined || outcomes.beginsEmpty) return outcomes;
    const problem = log.facts === undefined ? log.databaseProblem : 'it contradicts the WAL';
    this.tell(
      problem === undefined
        ? "outcomes are unknown without the member's database: name its data directory, and this WAL with --wal-dir\n"
        : `outcomes are unknown, because the database cannot be used: ${problem}\n`,
    );
    return outcomes;
  }

  /** Writes to stderr, after erasing the progress bar. */
  tell(text: string): void {
    this.end();
    this.#terminal.error(text);
  }

  /**
   * Tells the user what the log lacks.
   * @throws ShortfallError if damage has made the result incomplete
   */
  requireComplete(limits: LogLimits): void {
    for (const line of limits.notes) this.tell(`${line}\n`);
    requireNoShortfall(logShortfalls(limits));
  }

  /** Erases the progress bar. It appears again at the next report of progress. */
  end(): void {
    this.#progress?.end();
  }

  /** Erases the bar for good. */
  stop(): void {
    this.end();
    this.#progress = undefined;
  }
}
