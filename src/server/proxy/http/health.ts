import type { Client } from '../../../client/client.js';
import { errorText } from '../../../client/errors.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import type { HealthCheck } from '../../http/health.js';

/** The key that the checks read and watch. It need not exist. */
const KEY = Buffer.from('a');
const READ_MILLIS = 1000;
const WATCH_MILLIS = 3000;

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
