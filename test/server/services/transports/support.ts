import net from 'node:net';
import { pathToFileURL } from 'node:url';
import { Client, credentials, Metadata, type ServiceError } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import { silentLogger } from '../../../../src/base/logger.js';
import { openSocketDuplication } from '../../../../src/base/platform/network/duplicate-socket.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { GrpcJsTransport } from '../../../../src/protocol/grpc/grpc-js-transport.js';
import { Http2Transport } from '../../../../src/protocol/grpc/http2/http2-transport.js';
import type { RpcMethod, RpcTransport } from '../../../../src/protocol/grpc/transport.js';
import type { RpcTransportOptions } from '../../../../src/protocol/grpc/transport-options.js';
import { ThreadedTransport } from '../../../../src/server/threads/threaded-transport.js';
import { binaryPath } from '../../../support/binary.js';
import { listenOnLoopback } from '../../../support/loopback.js';

const duplicate = await openSocketDuplication();

/** Serves the connections on another thread. */
class OneThreadTransport extends ThreadedTransport {
  constructor(options: RpcTransportOptions) {
    if (duplicate === undefined) throw new Error('the package koffi is missing');
    const program = new URL(
      '../dist/server/threads/connection-worker.js',
      pathToFileURL(binaryPath('etcd')),
    );
    const createLocal = () => new Http2Transport(options);
    super({ ...options, threads: 1, program, duplicate, createLocal, logger: silentLogger });
  }
}

type Transport = new (options: RpcTransportOptions) => RpcTransport;

/** All transports. Tests run with each of them, and expect the same results. */
export const TRANSPORTS: readonly (readonly [string, Transport])[] = [
  ['our own transport', Http2Transport],
  ['grpc-js', GrpcJsTransport],
  // Threads need Linux and the package koffi.
  ...(duplicate === undefined ? [] : ([['threads', OneThreadTransport]] as const)),
];

export const identity = (bytes: Buffer): Buffer => bytes;

/** Serves methods through a transport until the end of the test. */
export async function serve(
  Transport: Transport,
  methods: readonly RpcMethod[],
  options: Partial<RpcTransportOptions> = {},
): Promise<{ transport: RpcTransport; client: Client; port: number }> {
  const transport = new Transport({ methods, clock: nodeClock, ...options });
  const listener = net.createServer((socket) => transport.accept(socket));
  const port = await listenOnLoopback(listener);
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  onTestFinished(async () => {
    client.close();
    await transport.close(0);
    listener.close();
  });
  return { transport, client, port };
}

interface CallOptions {
  readonly metadata?: Metadata;
  readonly timeoutMillis?: number;
}

/** Makes a unary call. */
export function unary(
  client: Client,
  path: string,
  request: Buffer,
  options: CallOptions = {},
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      path,
      identity,
      identity,
      request,
      options.metadata ?? new Metadata(),
      options.timeoutMillis === undefined ? {} : { deadline: Date.now() + options.timeoutMillis },
      (error, reply) => (error === null ? resolve(reply ?? Buffer.alloc(0)) : reject(error)),
    );
  });
}

/** Returns the status of a call that fails. */
export async function failure(call: Promise<unknown>): Promise<{ code: number; details: string }> {
  const error = await call.then(
    () => {
      throw new Error('the call succeeded');
    },
    (reason: ServiceError) => reason,
  );
  return { code: error.code, details: error.details };
}

export const echo: RpcMethod = {
  path: '/test.Echo/Say',
  kind: 'unary',
  handle: (request) => request,
};
