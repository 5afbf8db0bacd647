import { type Logger, silentLogger } from '../base/logger.js';
import { parseServerConfig } from '../server/config/parse-server-config.js';
import type { ServerPlatform } from '../server/platform.js';
import { type EtcdServer, startServer } from '../server/server.js';
import { type ConsoleLogger, loggerOf } from './console-logger.js';

/** Any free port of the loopback interface. */
const ANY_PORT = 'http://127.0.0.1:0';
const TLS_FLAG = /^--?(auto-tls(=true)?|cert-file=.+)$/;

export interface StartMemberOptions {
  /** Path of the data directory in the file system of `platform`. */
  readonly dataDirectory: string;
  readonly flags: readonly string[];
  readonly logger: Logger | ConsoleLogger | undefined;
  readonly platform: ServerPlatform;
  /** Aborting this signal stops the member, even during startup. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Starts a member in this process. It listens on free ports unless the flags say otherwise.
 * @throws Error if a flag is invalid or the directory cannot be used
 */
export function startMember(options: StartMemberOptions): Promise<EtcdServer> {
  const { dataDirectory, flags, logger: given = silentLogger, platform } = options;
  const logger: Logger = isLogger(given) ? given : loggerOf(given);
  const parsed = parseServerConfig(
    [
      `--data-dir=${dataDirectory}`,
      `--listen-client-urls=${ANY_PORT}`,
      `--advertise-client-urls=${ANY_PORT}`,
      `--listen-peer-urls=${ANY_PORT}`,
      ...flags,
    ],
    // Ignore environment variables, so that a test does not depend on the machine.
    {},
    () => '',
  );
  if (parsed.kind === 'exit') {
    const reason = parsed.logs.findLast(({ fields }) => fields?.error !== undefined)?.fields?.error;
    const [message = ''] = parsed.stderr.split('\nUsage:');
    throw new Error(message.trim() || String(reason ?? 'invalid flags'));
  }
  return startServer({
    config: parsed.config,
    logger,
    platform,
    runtimeVersion: 'node',
    signal: options.signal,
    onFatal: (error) => logger.fatal('the test server has failed', { error: String(error) }),
  });
}

/**
 * Returns the URL of a client listener. The scheme is `https` if the flags give the server a
 * certificate.
 */
export function clientUrl(address: string, flags: readonly string[]): string {
  return `${flags.some((flag) => TLS_FLAG.test(flag)) ? 'https' : 'http'}://${address}`;
}

/** Returns the flags for a server that serves clients at one address. */
export function clientUrlFlags(address: string, flags: readonly string[]): readonly string[] {
  const url = clientUrl(address, flags);
  return [`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`];
}

function isLogger(logger: Logger | ConsoleLogger): logger is Logger {
  return 'named' in logger;
}
