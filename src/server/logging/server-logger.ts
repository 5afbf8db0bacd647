import { type LogFields, type Logger, type LogLevel, SEVERITY } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { Journal } from '../../base/platform/process/journal.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { DeferredLog } from '../config/deferred-log.js';
import { JOURNAL_OUTPUT, type LogConfig } from '../config/server-config.js';
import { encodeConsole, encodeJson, type LogEncoder, terminalEncoder } from './encoders.js';
import { LogFile } from './log-file.js';
import { LogSampler } from './sampler.js';

/** Writes text. Must not throw. */
export type TextOutput = (text: string) => void;
type LineOutput = (text: string, level: LogLevel) => void;

export interface LogEnvironment {
  readonly clock: Pick<Clock, 'wallMillis'>;
  readonly fs: Fs;
  readonly stderr: TextOutput;
  readonly stdout: TextOutput;
  readonly stderrIsTerminal: boolean;
  /** Whether terminal output is coloured. */
  readonly hasColours: boolean;
  /** The socket of systemd's journal, for tests; default: the system's journal socket. */
  readonly journalSocket?: string | undefined;
  /** Added to the first line that is written, whichever the settings and the level make that. */
  readonly firstFields?: LogFields;
}

/** The identifier of the server's entries in the systemd journal. */
const JOURNAL_IDENTIFIER = 'etcd';

export interface ServerLog {
  readonly logger: Logger;
  /** Waits until all lines are written, and closes the files. */
  close(): Promise<void>;
}

/** Default of the field `caller`, which must never be empty. */
const DEFAULT_CALLER = 'server/server.ts';

/**
 * Opens the configured log outputs.
 * @throws Error if a log file cannot be opened, or if there is no journal
 */
export async function openServerLog(
  config: LogConfig,
  environment: LogEnvironment,
): Promise<ServerLog> {
  const open: { close(): Promise<void> }[] = [];
  const outputs: { readonly encode: LogEncoder; readonly write: LineOutput }[] = [];
  const encode = config.format === 'console' ? encodeConsole : encodeJson;
  for (const output of config.outputs) {
    if (output === 'default' || output === 'stderr') {
      const forPeople = environment.stderrIsTerminal && !config.formatIsSet;
      outputs.push({
        encode: forPeople ? terminalEncoder(environment.hasColours) : encode,
        write: environment.stderr,
      });
    } else if (output === 'stdout') {
      outputs.push({ encode, write: environment.stdout });
    } else if (output === JOURNAL_OUTPUT) {
      const journal = await Journal.connect({
        socket: environment.journalSocket,
        identifier: JOURNAL_IDENTIFIER,
        fallback: environment.stderr,
      });
      open.push(journal);
      outputs.push({ encode, write: (text, level) => journal.write(text, level) });
    } else {
      const file = await LogFile.open({
        fs: environment.fs,
        clock: environment.clock,
        path: output,
        rotation: config.rotation,
        logger: earlyLogger(environment.clock, environment.stderr),
      });
      open.push(file);
      outputs.push({ encode, write: (text) => file.write(text) });
    }
  }
  let { firstFields } = environment;
  const sink = new LogSink(config.level, environment.clock, (given) => {
    const entry = firstFields ? { ...given, fields: { ...given.fields, ...firstFields } } : given;
    firstFields = undefined;
    for (const { encode: encodeEntry, write } of outputs) write(encodeEntry(entry), entry.level);
  });
  return {
    logger: new SinkLogger(sink, '', DEFAULT_CALLER),
    close: async () => {
      await Promise.all(open.map((output) => output.close()));
    },
  };
}

/**
 * Creates the logger that is used until the configuration is known. It writes JSON at level info
 * and above.
 */
export function earlyLogger(clock: Pick<Clock, 'wallMillis'>, write: TextOutput): Logger {
  const sink = new LogSink('info', clock, (entry) => write(encodeJson(entry)));
  return new SinkLogger(sink, '', DEFAULT_CALLER);
}

/** Logs lines that were created before the logger existed. */
export function replayLogs(logger: Logger, logs: readonly DeferredLog[]): void {
  for (const { level, message, fields } of logs) {
    if (level === 'dpanic' || level === 'panic') logger.error(message, fields);
    else logger[level](message, fields);
  }
}

type EntryOutput = (entry: Parameters<LogEncoder>[0]) => void;

/** Filters lines by level and repetition. All loggers of a server share one sink. */
class LogSink {
  readonly #severity: number;
  readonly #clock: Pick<Clock, 'wallMillis'>;
  readonly #output: EntryOutput;
  readonly #sampler = new LogSampler();

  constructor(level: LogLevel, clock: Pick<Clock, 'wallMillis'>, output: EntryOutput) {
    this.#severity = SEVERITY[level];
    this.#clock = clock;
    this.#output = output;
  }

  write(
    level: LogLevel,
    loggerName: string,
    caller: string,
    message: string,
    fields: LogFields | undefined,
  ): void {
    const severity = SEVERITY[level];
    if (severity < this.#severity) return;
    const timeMillis = this.#clock.wallMillis();
    if (level !== 'fatal' && !this.#sampler.admit(level, message, timeMillis)) return;
    // Fatal errors get no stack trace, because they are problems that the user must fix, such as a
    // wrong flag or a port in use.
    const hasStack = severity >= SEVERITY.error && level !== 'fatal';
    const stack = hasStack ? callStack() : undefined;
    this.#output({ level, timeMillis, loggerName, caller, message, fields, stack });
  }
}

/** Returns the stack of the code that logs, without frames of the logger itself. */
function callStack(): string {
  const frames = new Error('log').stack?.split('\n').slice(1) ?? [];
  const own = frames.findLastIndex((frame) => frame.includes('SinkLogger'));
  return frames
    .slice(own + 1)
    .map((frame) => frame.trim())
    .join('\n');
}

class SinkLogger implements Logger {
  readonly #sink: LogSink;
  readonly #name: string;
  readonly #caller: string;

  constructor(sink: LogSink, name: string, caller: string) {
    this.#sink = sink;
    this.#name = name;
    this.#caller = caller;
  }

  debug(message: string, fields?: LogFields): void {
    this.#sink.write('debug', this.#name, this.#caller, message, fields);
  }

  info(message: string, fields?: LogFields): void {
    this.#sink.write('info', this.#name, this.#caller, message, fields);
  }

  warn(message: string, fields?: LogFields): void {
    this.#sink.write('warn', this.#name, this.#caller, message, fields);
  }

  error(message: string, fields?: LogFields): void {
    this.#sink.write('error', this.#name, this.#caller, message, fields);
  }

  fatal(message: string, fields?: LogFields): void {
    this.#sink.write('fatal', this.#name, this.#caller, message, fields);
  }

  named(name: string): Logger {
    const full = this.#name === '' ? name : `${this.#name}.${name}`;
    return new SinkLogger(this.#sink, full, this.#caller);
  }

  at(caller: string): Logger {
    return new SinkLogger(this.#sink, this.#name, caller);
  }
}
