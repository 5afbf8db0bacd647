import { onTestFinished } from 'vitest';
import { Client, type ClientOptions } from '../../../src/client/client.js';
import { PutResponse, RangeResponse } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import {
  answer,
  type FakeGrpcServer,
  type FakeHandler,
  startFakeServer,
} from '../../support/fake-grpc-server.js';

export const key = Buffer.from('k');
export const RANGE = RangeResponse.encode(RangeResponse.create({ count: 7 })).finish();
export const PUT = PutResponse.encode(PutResponse.create()).finish();

/** Creates a client that is closed when the running test ends. */
export function newClient(endpoint: string, options: Partial<ClientOptions> = {}): Client {
  const client = new Client({ endpoints: [endpoint], ...options });
  onTestFinished(() => client.close());
  return client;
}

/** Starts a server that is closed when the running test ends. */
export async function serve(
  handler: FakeHandler,
  options: Parameters<typeof startFakeServer>[1] = {},
): Promise<FakeGrpcServer> {
  const server = await startFakeServer(handler, options);
  onTestFinished(() => server.close());
  return server;
}

/**
 * Starts a server that handles the n-th call with the n-th function, and all further calls with the
 * last function.
 */
export async function serveInTurn(
  ...handlers: FakeHandler[]
): Promise<{ server: FakeGrpcServer; calls: () => number }> {
  let calls = 0;
  const server = await serve((stream, headers) => {
    const handler = handlers[Math.min(calls, handlers.length - 1)];
    calls++;
    handler?.(stream, headers);
  });
  return { server, calls: () => calls };
}

/** Answers a call with a count of 7. */
export const ok: FakeHandler = (stream) => answer(stream, [RANGE]);
