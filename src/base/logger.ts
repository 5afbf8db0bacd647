/** Log levels in ascending order of severity. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'dpanic' | 'panic' | 'fatal';

/** Fields of a log line, printed in insertion order. */
export type LogFields = Readonly<Record<string, unknown>>;

/** Receives log lines. Its methods never throw, and `fatal` does not end the process. */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  fatal(message: string, fields?: LogFields): void;
  /** Returns a logger whose lines have this name in the field `logger`. */
  named(name: string): Logger;
  /**
   * Returns a logger whose lines name another source file in the field `caller`, for example
   * `wal/writer.ts`.
   */
  at(caller: string): Logger;
}

const ignore = (): void => {};

/** A logger that discards every line. */
export const silentLogger: Logger = {
  debug: ignore,
  info: ignore,
  warn: ignore,
  error: ignore,
  fatal: ignore,
  named: () => silentLogger,
  at: () => silentLogger,
};

export const SEVERITY: Readonly<Record<LogLevel, number>> = {
  debug: 0,
  info: 1,
  warn: 2,
  error: 3,
  dpanic: 4,
  panic: 5,
  fatal: 6,
};
