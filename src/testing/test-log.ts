import {
  type LogFields,
  type Logger,
  type LogLevel,
  SEVERITY,
  silentLogger,
} from '../base/logger.js';
import { nodeFs } from '../base/platform/files/node-fs.js';
import { standardStreams } from '../base/platform/process/standard-streams.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import type { LogConfig } from '../server/config/server-config.js';
import { type ConsoleLogger, loggerOf } from './console-logger.js';
import type { TestSettings } from './settings.js';

export interface TestLogOptions {
  readonly logger?: Logger | ConsoleLogger | undefined;
  /** A file that gets the log, in addition to `--log-outputs`. */
  readonly logFile?: string | undefined;
}

interface TestLog {
  loggerOf(member: string): Logger;
  close(): Promise<void>;
}

/**
 * Opens the log that all members share. Nothing is logged unless an option or a flag asks for it.
 * @throws Error if an output cannot be opened
 */
export async function openTestLog(
  config: LogConfig,
  settings: TestSettings,
  { logger, logFile }: TestLogOptions,
): Promise<TestLog> {
  const hasLevel = settings.isSet('log-level');
  const needsOutput = (hasLevel || settings.isSet('log-format')) && !logger && !logFile;
  const outputs = [
    ...(settings.isSet('log-outputs') || needsOutput ? config.outputs : []),
    ...(logFile === undefined ? [] : [logFile]),
  ];
  const own = loggerOf(logger ?? silentLogger);
  const level = hasLevel ? config.level : 'debug';
  if (outputs.length === 0) return { loggerOf: () => joined([own], level), close: async () => {} };
  const { openServerLog } = await import('../server/logging/server-logger.js');
  const log = await openServerLog(
    { ...config, outputs },
    {
      clock: nodeClock,
      fs: nodeFs,
      ...standardStreams,
      stderrIsTerminal: false,
      hasColours: false,
    },
  );
  return { loggerOf: (member) => joined([own, log.logger.named(member)], level), close: log.close };
}

/** Returns a logger that passes the lines from level `lowest` on to all of `loggers`. */
function joined(loggers: readonly Logger[], lowest: LogLevel): Logger {
  const line =
    (level: LogLevel & keyof Logger) =>
    (message: string, fields?: LogFields): void => {
      if (SEVERITY[level] < SEVERITY[lowest]) return;
      for (const logger of loggers) logger[level](message, fields);
    };
  const derived = (derive: (logger: Logger) => Logger) => joined(loggers.map(derive), lowest);
  return {
    debug: line('debug'),
    info: line('info'),
    warn: line('warn'),
    error: line('error'),
    fatal: line('fatal'),
    named: (name) => derived((logger) => logger.named(name)),
    at: (caller) => derived((logger) => logger.at(caller)),
  };
}
