import { randomBytes } from 'node:crypto';
import { connect, type IncomingHttpHeaders } from 'node:http2';
import { createServer } from 'node:net';
import { gunzipSync, gzipSync } from 'node:zlib';
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { frameMessage } from '../../../../src/protocol/grpc/framing/message-prefix.js';
import {
  LargeMessage,
  type RpcMethod,
  type StreamHandler,
} from '../../../../src/protocol/grpc/transport.js';
import { listenOnLoopback } from '../../../support/loopback.js';
import { CHAT, SAY, startTransport } from './support.js';

async function serve(methods?: readonly RpcMethod[]): Promise<number> {
  const transport = startTransport(methods === undefined ? {} : { methods });
  const listener = createServer((socket) => transport.accept(socket));
  onTestFinished(() => void listener.close());
  return listenOnLoopback(listener);
}

interface Response {
  readonly headers: IncomingHttpHeaders;
  readonly trailers: IncomingHttpHeaders;
  readonly messages: { readonly isCompressed: boolean; readonly content: Buffer }[];
}

/** Sends compressed messages and reads the response as it is on the wire. */
function exchange(port: number, path: string, messages: readonly Buffer[]): Promise<Response> {
  const session = connect(`http://127.0.0.1:${port}`);
  onTestFinished(() => session.destroy());
  const stream = session.request({
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
    'grpc-encoding': 'gzip',
  });
  for (const message of messages) {
    const frame = frameMessage(gzipSync(message));
    frame[0] = 1;
    stream.write(frame);
  }
  stream.end();
  return new Promise((resolve, reject) => {
    let headers: IncomingHttpHeaders = {};
    let trailers: IncomingHttpHeaders = {};
    const chunks: Buffer[] = [];
    stream.on('response', (received) => {
      headers = received;
    });
    stream.on('trailers', (received) => {
      trailers = received;
    });
    stream.on('data', (chunk: Buffer) => chunks.push(chunk));
    stream.on('error', reject);
    stream.on('end', () => {
      resolve({ headers, trailers, messages: readMessages(Buffer.concat(chunks)) });
    });
  });
}

function readMessages(bytes: Buffer): Response['messages'] {
  const messages: Response['messages'] = [];
  for (let at = 0; at < bytes.length;) {
    const end = at + 5 + bytes.readUInt32BE(at + 1);
    const isCompressed = bytes[at] === 1;
    const content = bytes.subarray(at + 5, end);
    messages.push({ isCompressed, content: isCompressed ? gunzipSync(content) : content });
    at = end;
  }
  return messages;
}

describe('the response to a compressed request', () => {
  it.each([
    { name: 'a small message', message: Buffer.from('hello') },
    { name: 'a large message', message: Buffer.alloc(1_000_000, 'large') },
    { name: 'a message that gzip cannot shorten', message: randomBytes(100_000) },
  ])('is compressed: $name', async ({ message }) => {
    const { headers, trailers, messages } = await exchange(await serve(), SAY, [message]);
    expect(headers['grpc-encoding']).toBe('gzip');
    expect(messages).toEqual([{ isCompressed: true, content: message }]);
    expect(trailers['grpc-status']).toBe('0');
  });

  it('is not compressed if it is empty', async () => {
    const { headers, messages } = await exchange(await serve(), SAY, [Buffer.alloc(0)]);
    expect(headers['grpc-encoding']).toBe('gzip');
    expect(messages).toEqual([{ isCompressed: false, content: Buffer.alloc(0) }]);
  });

  it('has no encoding if it is an error', async () => {
    const { headers } = await exchange(await serve(), '/test.Echo/Unknown', [Buffer.from('x')]);
    expect(headers['grpc-status']).toBe('12');
    expect(headers).not.toHaveProperty('grpc-encoding');
  });

  it('keeps the order of small and large messages of a stream', async () => {
    const sent = [10, 200_000, 20, 50_000, 30].map((bytes, index) => Buffer.alloc(bytes, index));
    const { trailers, messages } = await exchange(await serve(), CHAT, sent);
    expect(messages.map(({ content }) => content)).toEqual(sent);
    expect(messages.every(({ isCompressed }) => isCompressed)).toBe(true);
    expect(trailers['grpc-status']).toBe('0');
  });

  it('releases the memory of a large response exactly once', async () => {
    let released = 0;
    const pieces = [Buffer.alloc(300_000, 'a'), Buffer.alloc(300_000, 'b')];
    const handle = (): LargeMessage => new LargeMessage(pieces, 600_000, () => released++);
    const port = await serve([{ path: SAY, kind: 'unary', handle }]);
    const { messages } = await exchange(port, SAY, [Buffer.from('x')]);
    expect(messages).toEqual([{ isCompressed: true, content: Buffer.concat(pieces) }]);
    await expect.poll(() => released).toBe(1);
  });

  it('can be read by grpc-js', async () => {
    const client = new Client(`127.0.0.1:${await serve()}`, credentials.createInsecure(), {
      'grpc.default_compression_algorithm': 2,
    });
    onTestFinished(() => client.close());
    const same = (bytes: Buffer): Buffer => bytes;
    const message = Buffer.alloc(100_000, 'text');
    const response = await new Promise((resolve, reject) => {
      client.makeUnaryRequest(SAY, same, same, message, (error, reply) =>
        error === null ? resolve(reply) : reject(error),
      );
    });
    expect(response).toEqual(message);
  });
});

it('a long stream of compressed messages arrives completely', async () => {
  let accepted = 0;
  const handle: StreamHandler = (stream) => {
    const send = (): void => {
      while (accepted < 100) {
        accepted++;
        if (!stream.send(randomBytes(50_000))) return;
      }
      stream.end();
    };
    stream.onDrain(send);
    send();
  };
  const port = await serve([{ path: CHAT, kind: 'bidiStream', handle }]);
  const { messages, trailers } = await exchange(port, CHAT, []);
  expect(messages).toHaveLength(100);
  expect(trailers['grpc-status']).toBe('0');
});
