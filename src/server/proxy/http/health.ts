import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Logger } from '../../../base/logger.js';
import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { allowOnlyGet, reply, replyError } from '../../../protocol/net/responses.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { ServerMetrics } from '../../metrics/server-metrics.js';

/** The key that the checks read and watch. It need not exist. */
const KEY = Buffer.from('a');
const READ_MILLIS = 1000;
const WATCH_MILLIS = 3000;

/** Returns why a check has failed; empty if it succeeded. */
export type HealthCheck = () => Promise<string>;

/** Serves `/health` and `/proxy/health` in the format of a member's `/health`. */
export async function serveHealth(
  check: HealthCheck,
  { logger, metrics }: { readonly logger: Logger; readonly metrics: ServerMetrics['health'] },
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  if (!allowOnlyGet(request.method, response)) return;
  const reason = await check();
  const output = JSON.stringify({ health: reason === '' ? 'true' : 'false', reason });
  if (reason === '') {
    metrics.successes.inc();
    reply(response, 200, output, { 'Content-Type': 'text/plain; charset=utf-8' });
    return;
  }
  metrics.failures.inc();
  logger.warn('/health error', { output, 'status-code': 503 });
  replyError(response, 503, output);
}

/**
 * Checks that a key can be read through a client. PermissionDenied counts as success, because the
 * cluster has answered.
 */
export function readCheck(client: Client): HealthCheck {
  return async () => {
    try {
      await client.kv.range({ key: KEY }, { deadlineMillis: client.deadlineIn(READ_MILLIS) });
      return '';
    } catch (error) {
      return isEtcdError(error, 'PermissionDenied') ? '' : `GET ERROR:${errorText(error)}`;
    }
  };
}

/** Checks that a key can be read and watched through a client of the proxy itself. */
export function proxyCheck(client: Client | undefined): HealthCheck {
  if (client === undefined) return async () => 'no connection to proxy';
  const read = readCheck(client);
  return async () => {
    const reason = await read();
    return reason !== '' || (await canWatch(client)) ? reason : 'WATCH TIMEOUT';
  };
}

async function canWatch(client: Client): Promise<boolean> {
  const watcher = client.watch.watch({ key: KEY });
  const timer = client.caller.clock.setTimer(WATCH_MILLIS, () => watcher.cancel());
  await watcher.established;
  timer.cancel();
  const isCreated = watcher.header !== undefined;
  watcher.cancel();
  return isCreated;
}
