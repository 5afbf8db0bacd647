/**
 * Clients that repeat one gRPC call until they are killed. They drop the responses unread, so that
 * the server is the bottleneck. The argument is a {@link Crowd}; stdin has the body of the call.
 */

import { connect } from 'node:http2';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

export interface Crowd {
  readonly endpoint: string;
  /** Such as `KV/Range`. */
  readonly method: string;
  /** Each has a connection, and one call at a time. */
  readonly clients: number;
  readonly pauseMillis?: number;
  readonly timeoutMillis?: number;
}

/** The window of etcd's Go client grows to this. The default would hold the server back. */
const WINDOW_BYTES = 16 * 2 ** 20;

const crowd: Crowd = JSON.parse(process.argv[2] ?? '');
const body = await buffer(process.stdin);
const headers = {
  ':method': 'POST',
  ':path': `/etcdserverpb.${crowd.method}`,
  'content-type': 'application/grpc',
  te: 'trailers',
  ...(crowd.timeoutMillis !== undefined && { 'grpc-timeout': `${crowd.timeoutMillis}m` }),
};

async function runClient(): Promise<void> {
  const session = connect(crowd.endpoint, { settings: { initialWindowSize: WINDOW_BYTES } });
  session.once('connect', () => session.setLocalWindowSize(WINDOW_BYTES));
  for (;;) {
    const call = session.request(headers).resume();
    if (crowd.method === 'Watch/Watch') call.write(body);
    else call.end(body);
    await new Promise((resolve) => call.on('error', resolve).on('close', resolve));
    if (crowd.pauseMillis !== undefined) await sleep(crowd.pauseMillis);
  }
}

await Promise.all(Array.from({ length: crowd.clients }, runClient));
