import type { LogFields, Logger } from '../base/logger.js';

/** The methods that `console` and most logging libraries have. */
export interface ConsoleLogger {
  debug(message: string, ...fields: unknown[]): void;
  info(message: string, ...fields: unknown[]): void;
  warn(message: string, ...fields: unknown[]): void;
  error(message: string, ...fields: unknown[]): void;
}

/**
 * Wraps a console-like logger as a `Logger`. The logger's name becomes a prefix of each message,
 * and levels above `error` are logged as `error`.
 */
export function loggerOf(output: Logger | ConsoleLogger, name = ''): Logger {
  if ('named' in output) return output;
  const line =
    (level: keyof ConsoleLogger) =>
    (message: string, fields?: LogFields): void => {
      const text = name === '' ? message : `${name}: ${message}`;
      if (fields === undefined) output[level](text);
      else output[level](text, fields);
    };
  const logger: Logger = {
    debug: line('debug'),
    info: line('info'),
    warn: line('warn'),
    error: line('error'),
    fatal: line('error'),
    named: (inner) => loggerOf(output, name === '' ? inner : `${name}.${inner}`),
    at: () => logger,
  };
  return logger;
}
