import { describe, expect, it } from 'vitest';
import {
  MAX_HELD_BYTES,
  MAX_WAITING_STREAMS,
  STREAM_WINDOW_BYTES,
} from '../../../../src/protocol/grpc/http2/limits.js';
import type { RpcMethod } from '../../../../src/protocol/grpc/transport.js';
import {
  call,
  callBlock,
  data,
  headers,
  message,
  type RawPeer,
  windowUpdate,
} from '../../../support/raw-http2.js';
import { peer, reset, SAY, SAY_METHOD } from './support.js';

const LARGE = '/test.Echo/Large';
const REFUSED = 7;
/**
 * The response to each call of `LARGE`. Eight such responses exceed `MAX_HELD_BYTES`, even without
 * the part that the client's windows let through.
 */
const large = Buffer.alloc(MAX_HELD_BYTES / 8 + 16_384);
const METHODS: readonly RpcMethod[] = [
  SAY_METHOD,
  { path: LARGE, kind: 'unary', handle: () => large },
];
/** Ids of calls whose responses use all the memory of a connection. */
const FILLING = [1, 3, 5, 7, 9, 11, 13, 15];

/** A client whose connection has no memory left for further responses. */
async function fullPeer(): Promise<RawPeer> {
  const client = peer({ methods: METHODS }).open();
  for (const id of FILLING) client.send(call(id, LARGE, ''));
  return client.settle();
}

describe('while too many responses wait to be read', () => {
  it('further calls wait, too, and are answered later', async () => {
    const client = await fullPeer();
    client.send(call(17, SAY, 'a'), headers(19, callBlock(SAY)), call(21, SAY, 'c'));
    await client.settle();
    for (const id of [17, 19, 21]) {
      expect(client.answer(id)).toMatchObject({ fields: {}, resetCode: undefined });
    }
    client.send(...FILLING.map(reset), windowUpdate(0, 1000));
    await client.settle();
    expect(client.answer(17)).toMatchObject({ body: message('a'), isEnded: true });
    expect(client.answer(21)).toMatchObject({ body: message('c'), isEnded: true });
    client.send(data(19, message('b')));
    await client.settle();
    expect(client.answer(19)).toMatchObject({ body: message('b'), isEnded: true });
    expect(client.goaway).toBeUndefined();
  });

  it('a waiting request keeps the body and the window updates that have arrived for its stream', async () => {
    const client = await fullPeer();
    const text = Buffer.alloc(100_000, 'x');
    const body = message(text);
    client.send(headers(17, callBlock(SAY)));
    for (let at = 0; at < body.length; at += 16_384) {
      client.send(data(17, body.subarray(at, at + 16_384), at + 16_384 < body.length ? 0 : 1));
    }
    client.send(windowUpdate(17, 40_000));
    await client.settle();
    client.send(...FILLING.map(reset), windowUpdate(0, 2 ** 20));
    await client.settle();
    expect(client.answer(17)).toMatchObject({ body, isEnded: true });
  });

  it('a waiting call that is cancelled gets no response', async () => {
    const client = await fullPeer();
    client.send(call(17, SAY, 'a'), call(19, SAY, 'b'), reset(17));
    client.send(...FILLING.map(reset), windowUpdate(0, 1000));
    await client.settle();
    expect(client.answer(17).fields).toEqual({});
    expect(client.answer(19).body).toEqual(message('b'));
  });

  it('calls beyond a limit are refused before they start', async () => {
    const client = await fullPeer();
    const last = 17 + 2 * MAX_WAITING_STREAMS;
    for (let id = 17; id <= last; id += 2) client.send(headers(id, callBlock(SAY)));
    await client.settle();
    expect(client.answer(last - 2).resetCode).toBeUndefined();
    expect(client.answer(last).resetCode).toBe(REFUSED);
  });

  it('calls are refused when the total size of the waiting calls is too large', async () => {
    const client = await fullPeer();
    const part = Buffer.alloc(16_384);
    let id = 17;
    for (let stream = 0; stream < 8; stream++, id += 2) {
      client.send(headers(id, callBlock(SAY)));
      for (let sent = 0; sent < STREAM_WINDOW_BYTES; sent += part.length) {
        client.send(data(id, part, 0));
      }
    }
    client.send(headers(id, callBlock(SAY)));
    await client.settle();
    expect(client.answer(id).resetCode).toBe(REFUSED);
    expect(client.answer(id - 2).resetCode).toBeUndefined();
  });
});
