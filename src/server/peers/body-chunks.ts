import type { IncomingMessage } from 'node:http';
import type { PeerContext } from './peer-context.js';

/**
 * Yields the chunks of a request body as they arrive. The request fails if nothing arrives within
 * the read timeout, as on etcd's peer listeners. Otherwise the connection of a sender whose machine
 * has disappeared would count towards the limit on concurrent snapshots forever. The time that the
 * caller spends on a chunk does not count towards the timeout.
 * @throws Error if the body is truncated, or nothing arrives within the read timeout
 */
export async function* bodyChunks(
  { clock, readTimeoutMillis }: Pick<PeerContext, 'clock' | 'readTimeoutMillis'>,
  request: IncomingMessage,
): AsyncGenerator<Buffer, void> {
  const chunks = (request as AsyncIterable<Buffer>)[Symbol.asyncIterator]();
  for (;;) {
    const timer = clock.setTimer(readTimeoutMillis, () => {
      request.destroy(new Error('i/o timeout'));
    });
    let next: IteratorResult<Buffer>;
    try {
      next = await chunks.next();
    } finally {
      timer.cancel();
    }
    if (next.done === true) return;
    yield next.value;
  }
}
