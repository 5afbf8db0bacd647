import { once } from 'node:events';
import http2 from 'node:http2';
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import { Http2Transport } from '../../../../src/protocol/grpc/http2/http2-transport.js';
import { LargeMessage, type RpcMethod } from '../../../../src/protocol/grpc/transport.js';
import { echo, serve, unary } from '../../../server/services/transports/support.js';

const PIECE = Buffer.alloc(20_000_000, 'piece');

/**
 * Creates a method that responds in the given number of pieces, and counts how often the pieces are
 * released.
 */
function large(pieces: number): RpcMethod & { releases: number } {
  const method = {
    path: '/test.Echo/Large',
    kind: 'unary' as const,
    releases: 0,
    handle: async () =>
      new LargeMessage(Array(pieces).fill(PIECE), pieces * PIECE.length, () => {
        method.releases++;
      }),
  };
  return method;
}

describe('a response in pieces', () => {
  it('arrives as one message, and is released once', async () => {
    const method = large(2);
    const { port } = await serve(Http2Transport, [method, echo]);
    const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
      'grpc.max_receive_message_length': -1,
    });
    const response = await unary(client, method.path, Buffer.from('all'));
    expect(Buffer.concat([PIECE, PIECE]).equals(response)).toBe(true);
    await unary(client, echo.path, Buffer.from('after'));
    expect(method.releases).toBe(1);
    client.close();
  });

  it('does not delay other calls on the connection', async () => {
    const method = large(30);
    const { port } = await serve(Http2Transport, [method, echo]);
    const session = http2.connect(`http://127.0.0.1:${port}`);
    const call = (path: string): http2.ClientHttp2Stream => {
      const request = session.request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
      });
      request.end(Buffer.from([0, 0, 0, 0, 0]));
      return request;
    };
    const unread = call(method.path);
    await once(unread, 'response');
    const small = call(echo.path).resume();
    const [trailers] = await once(small, 'trailers');
    expect(trailers['grpc-status']).toBe('0');
    expect(method.releases).toBe(0);
    unread.close(http2.constants.NGHTTP2_CANCEL);
    await once(call(echo.path).resume(), 'trailers');
    expect(method.releases).toBe(1);
    session.destroy();
  });
});
