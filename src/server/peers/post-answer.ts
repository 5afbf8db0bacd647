import type { ClientRequest, IncomingMessage } from 'node:http';
import type { Clock } from '../../base/platform/time/clock.js';
import { preconditionError, RefusedAsRemovedError } from './peer-errors.js';
import { readText } from './read-text.js';

/** Time limit for reading the body of a response. */
const BODY_TIMEOUT_MILLIS = 5000;

/** Resolves with the response to a request. @throws Error if the connection fails first */
export function responseTo(request: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request.on('response', resolve);
    request.on('error', reject);
  });
}

/**
 * Checks a peer's response to a posted message.
 * @throws RefusedAsRemovedError, IncompatiblePeerError, or Error with etcd's text if the peer did
 * not accept the message
 */
export async function checkPosted(
  clock: Clock,
  response: IncomingMessage,
  url: string,
): Promise<void> {
  const timer = clock.setTimer(BODY_TIMEOUT_MILLIS, () => {
    response.destroy(new Error('timed out reading the answer'));
  });
  const body = await readText(response).finally(() => timer.cancel());
  switch (response.statusCode) {
    case 204:
      return;
    case 403:
      throw new RefusedAsRemovedError();
    case 412:
      throw preconditionError(body, response.headers);
    default: {
      const status = `${response.statusCode} ${response.statusMessage}`;
      throw new Error(`unexpected http status ${status} while posting to "${url}"`);
    }
  }
}
