import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';
import { silentLogger } from '../../../../src/base/logger.js';
import { Http2Transport } from '../../../../src/protocol/grpc/http2/http2-transport.js';
import type { RpcTransportOptions } from '../../../../src/protocol/grpc/transport-options.js';
import { ThreadedTransport } from '../../../../src/server/threads/threaded-transport.js';
import { binaryPath } from '../../../support/binary.js';
import { echo, serve, unary } from './support.js';

class WithoutDescriptors extends ThreadedTransport {
  constructor(options: RpcTransportOptions) {
    const binary = pathToFileURL(binaryPath('etcd'));
    super({
      ...options,
      threads: 1,
      program: new URL('../dist/server/threads/connection-worker.js', binary),
      logger: silentLogger,
      createLocal: () => new Http2Transport(options),
      duplicate() {
        throw new Error('cannot duplicate a socket: EMFILE');
      },
    });
  }
}

it('the main thread serves a connection that cannot move to a thread', async () => {
  const { client } = await serve(WithoutDescriptors, [echo]);
  expect(String(await unary(client, echo.path, Buffer.from('hello')))).toBe('hello');
});
