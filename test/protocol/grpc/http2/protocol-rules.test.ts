import { describe, expect, it } from 'vitest';
import {
  FLAG_END_STREAM,
  FLAG_PRIORITY,
  FrameType,
  Http2Code,
} from '../../../../src/protocol/grpc/framing/frames.js';
import { encodeHeader } from '../../../../src/protocol/grpc/framing/hpack.js';
import type { RpcMethod } from '../../../../src/protocol/grpc/transport.js';
import {
  call,
  callBlock,
  data,
  frame,
  headers,
  message,
  uint32,
} from '../../../support/raw-http2.js';
import { CHAT, peer, reset, SAY } from './support.js';

type Fields = Readonly<Record<string, string | undefined>>;

const GET: Fields = { ':method': 'GET', ':scheme': 'https', ':path': '/' };
const CALL: Fields = {
  ...GET,
  ':method': 'POST',
  ':path': SAY,
  'content-type': 'application/grpc',
};
const OPEN = headers(1, callBlock(CHAT));
/** Six bytes. */
const BODY = message('x');

function block(fields: Fields): Buffer {
  return Buffer.concat(
    Object.entries(fields).flatMap(([name, value]) =>
      value === undefined ? [] : [encodeHeader(name, value)],
    ),
  );
}

const announcing = (length: string, flags = 0): Buffer =>
  headers(1, callBlock(CHAT, { 'content-length': length }), flags);
const trailers = (fields: Fields): Buffer => headers(1, block(fields), FLAG_END_STREAM);
const dependsOn = (streamId: number): Buffer => Buffer.concat([uint32(streamId), Buffer.of(16)]);

describe('a malformed request is reset, and the connection goes on', () => {
  it.each<[string, ...Buffer[]]>([
    ...[':method', ':scheme', ':path'].flatMap((name): [string, Buffer][] => [
      [`a request without ${name}`, headers(1, block({ ...GET, [name]: undefined }))],
      [`a request with an empty ${name}`, headers(1, block({ ...GET, [name]: '' }))],
      [`a call without ${name}`, headers(1, block({ ...CALL, [name]: undefined }))],
    ]),
    ['te other than trailers', headers(1, block({ ...GET, te: 'trailers, deflate' }))],
    ['a header of HTTP/1 connections', headers(1, block({ ...GET, 'keep-alive': '5' }))],
    ['a content-length that is no number', announcing('-1')],
    [
      'two content-lengths',
      headers(
        1,
        Buffer.concat([block(CALL), ...['6', '7'].map((n) => encodeHeader('content-length', n))]),
      ),
    ],
    ['a content-length without a body', announcing('6', FLAG_END_STREAM)],
    ['a longer body', announcing('5'), data(1, BODY)],
    ['a longer body in several frames', announcing('7'), data(1, BODY, 0), data(1, BODY, 0)],
    ['a shorter body', announcing('7'), data(1, BODY)],
    ['a shorter body before trailers', announcing('7'), data(1, BODY, 0), trailers({ a: 'b' })],
    ['a pseudo-header in trailers', OPEN, trailers({ ':method': 'POST' })],
    ['a malformed name in trailers', OPEN, trailers({ A: 'b' })],
  ])('%s', async (_what, ...frames) => {
    const client = await peer()
      .open()
      .send(...frames, call(3, SAY, 'next'))
      .settle();
    expect(client.answer(1).resetCode).toBe(Http2Code.ProtocolError);
    expect(client.answer(3).body).toEqual(message('next'));
  });

  it('without calling the method if the body has the wrong length', async () => {
    const seen: Buffer[] = [];
    const handle = (request: Buffer): Buffer => {
      seen.push(request);
      return request;
    };
    const methods: RpcMethod[] = [{ path: SAY, kind: 'unary', handle }];
    const client = peer({ methods }).open();
    await client
      .send(headers(1, block({ ...CALL, 'content-length': '7' })), data(1, BODY))
      .settle();
    expect(client.answer(1).resetCode).toBe(Http2Code.ProtocolError);
    expect(seen).toEqual([]);
  });
});

it('serves a request whose body has the announced length, not counting padding', async () => {
  const padded = frame(
    FrameType.Data,
    0x8,
    1,
    Buffer.concat([Buffer.of(3), BODY, Buffer.alloc(3)]),
  );
  const client = peer().open();
  await client.send(announcing('12'), padded, data(1, BODY, 0), trailers({ a: 'b' })).settle();
  expect(client.answer(1)).toMatchObject({
    body: Buffer.concat([BODY, BODY]),
    isEnded: true,
    resetCode: undefined,
  });
});

describe('DATA on a closed stream', () => {
  it.each([
    ['that the client has ended', call(1, SAY, 'x')],
    ['that the client has reset', Buffer.concat([OPEN, reset(1)])],
  ])('%s is answered with one reset', async (_what, closing) => {
    const client = await peer().open().send(closing).settle();
    await client.send(data(1, BODY), data(1, BODY), call(3, SAY, 'next')).settle();
    expect(client.answer(1).resetCode).toBe(Http2Code.StreamClosed);
    expect(client.frames.filter(({ type }) => type === FrameType.RstStream)).toHaveLength(1);
    expect(client.answer(3).body).toEqual(message('next'));
  });

  it('is ignored if the server has reset the stream, and so trailers end no connection', async () => {
    const client = await peer()
      .open()
      .send(headers(1, callBlock(SAY)), data(1, BODY, 0))
      .settle();
    await client.send(data(1, BODY, 0)).settle();
    expect(client.answer(1).resetCode).toBe(Http2Code.NoError);
    await client.send(trailers({ a: 'b' })).settle();
    expect(client.goaway).toBeUndefined();
  });
});

describe('the connection ends after', () => {
  const { ProtocolError, FrameSizeError } = Http2Code;

  it.each<[string, number, Buffer]>([
    ['PRIORITY on stream 0', ProtocolError, frame(FrameType.Priority, 0, 0, dependsOn(1))],
    ['PRIORITY of the wrong size', FrameSizeError, frame(FrameType.Priority, 0, 1, uint32(0))],
    [
      'PRIORITY that depends on itself',
      ProtocolError,
      frame(FrameType.Priority, 0, 3, dependsOn(3)),
    ],
    [
      'HEADERS that depend on themselves',
      ProtocolError,
      headers(3, Buffer.concat([dependsOn(2 ** 31 + 3), callBlock(SAY)]), FLAG_PRIORITY),
    ],
    ['HEADERS on a stream that has ended', ProtocolError, headers(1, callBlock(SAY))],
    ['GOAWAY on a stream', ProtocolError, frame(FrameType.Goaway, 0, 1, Buffer.alloc(8))],
    ['GOAWAY that is too short', FrameSizeError, frame(FrameType.Goaway, 0, 0, uint32(0))],
  ])('%s', async (_what, code, bytes) => {
    const client = await peer()
      .open()
      .send(call(1, SAY, 'x'))
      .settle();
    await client.send(bytes).settle();
    expect(client.goaway?.code).toBe(code);
  });
});

it('finishes open calls after a GOAWAY of the client', async () => {
  const goaway = frame(FrameType.Goaway, 0, 0, Buffer.alloc(12));
  const client = await peer().open().send(OPEN, goaway, data(1, BODY)).settle();
  expect(client.answer(1)).toMatchObject({ body: BODY, isEnded: true });
});
