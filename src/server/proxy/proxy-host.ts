import { errorMessage } from '../../base/errors.js';
import type { Logger, LogLevel } from '../../base/logger.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { NotifyServiceManager } from '../../base/platform/process/service-manager.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { openServerLog } from '../logging/server-logger.js';

/** The interface between a proxy and the process in which it runs. */
export interface ProxyHost {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly stdout: (text: string) => void;
  readonly stderr: (text: string) => void;
  readonly stderrIsTerminal: boolean;
  /** For example `node26.15.1`. */
  readonly runtimeVersion: string;
  /**
   * Notifies the service manager when the proxy is ready; absent if there is no service manager.
   */
  readonly notifyServiceManager?: NotifyServiceManager;
}

/** Thrown if a proxy cannot start. Uses etcd's message if etcd has the same error. */
export class ProxyStartError extends Error {
  override readonly name = 'ProxyStartError';
  /** Where etcd prints the message. */
  readonly output: 'stdout' | 'stderr';

  constructor(message: string, output: 'stdout' | 'stderr' = 'stderr') {
    super(message);
    this.output = output;
  }
}

/** Opens the log of a proxy, which goes to stderr. */
export async function openProxyLog(host: ProxyHost, level: LogLevel): Promise<Logger> {
  const { logger } = await openServerLog(
    { level, format: 'json', formatIsSet: false, outputs: ['stderr'], rotation: undefined },
    {
      ...host,
      // See https://no-color.org.
      hasColours: (host.environment.NO_COLOR ?? '') === '',
      clock: nodeClock,
      fs: nodeFs,
    },
  );
  return logger;
}

/** Tells the service manager that the proxy is ready. A failure does not affect the proxy. */
export async function notifyReady(host: ProxyHost, logger: Logger): Promise<void> {
  logger.info('notifying init daemon');
  try {
    await host.notifyServiceManager?.('READY=1');
    logger.info('successfully notified init daemon');
  } catch (error) {
    logger.error('failed to notify systemd for readiness', { error: errorMessage(error) });
  }
}
