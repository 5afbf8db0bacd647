import type { Logger } from '../../base/logger.js';
import { failureText } from '../../base/platform/files/file-error-text.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';
import { type AuditConfig, STDOUT } from '../config/audit-config.js';
import { openAuditFile } from './audit-file.js';
import { auditedMethods } from './audit-log.js';
import { type AuditMetrics, AuditQueue, type AuditSink } from './audit-queue.js';
import { AuditThread } from './audit-thread.js';
import { type AuditOutput, LineWriter } from './line-writer.js';

export interface AuditLogOptions {
  readonly config: AuditConfig;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: AuditMetrics;
  /**
   * URL of the program for the thread that writes the file; undefined: the main thread writes the
   * file.
   */
  readonly thread: URL | undefined;
  /** Writes to standard output; undefined: not available. */
  readonly stdout: ((text: string) => void) | undefined;
  /** Time after which a request that waits for the audit log is refused, ms. */
  readonly timeoutMillis: number;
}

export interface AuditLog {
  /**
   * Wraps methods so that their requests are logged.
   * @param clock measures the duration of requests; see `BatchClock`
   */
  track(methods: readonly RpcMethod[], clock: Pick<Clock, 'monotonicMillis'>): RpcMethod[];
  /** Writes the queued lines and closes the log. */
  close(): Promise<void>;
}

/**
 * Opens the audit log; returns undefined if it is not configured.
 * @throws Error if the file cannot be opened, or standard output is configured but not available
 */
export async function openAuditLog(options: AuditLogOptions): Promise<AuditLog | undefined> {
  const { config, clock, logger, metrics, timeoutMillis } = options;
  if (config.output === undefined) return undefined;
  const sink = await openSink(config.output, options);
  logger.info('writing an audit log', {
    output: config.output,
    'own-thread': sink instanceof AuditThread,
  });
  const queue = new AuditQueue({ sink, clock, logger, metrics, timeoutMillis });
  return {
    track: (methods, requestClock) =>
      auditedMethods(methods, { queue, clock: requestClock, reads: config.reads }),
    close: () => queue.close(),
  };
}

async function openSink(
  path: string,
  { config, fs, clock, logger, stdout, thread }: AuditLogOptions,
): Promise<AuditSink> {
  if (path === STDOUT) {
    if (stdout === undefined) throw new Error('there is no standard output for the audit log');
    return new LineWriter(standardOutput(stdout));
  }
  const { rotation } = config;
  try {
    if (thread !== undefined) {
      return await AuditThread.open({ program: thread, settings: { path, rotation }, logger });
    }
    const file = await openAuditFile({ path, rotation, fs, clock, logger });
    return new LineWriter(file);
  } catch (error) {
    const reason = failureText(error);
    throw new Error(`cannot open the audit log: ${reason}`);
  }
}

function standardOutput(stdout: (text: string) => void): AuditOutput {
  return {
    async append(text) {
      stdout(text.toString());
      return text.length;
    },
    async close() {},
  };
}
