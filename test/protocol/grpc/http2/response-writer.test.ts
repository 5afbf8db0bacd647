import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { expect, it } from 'vitest';
import type { Http2Stream } from '../../../../src/protocol/grpc/http2/http2-stream.js';
import { Outgoing } from '../../../../src/protocol/grpc/http2/outgoing.js';
import { ResponseWriter } from '../../../../src/protocol/grpc/http2/response-writer.js';
import { PingPolicy } from '../../../../src/protocol/grpc/ping-policy.js';

const MEBIBYTE = 2 ** 20;

it.each([
  ['a reply', true, 1],
  ['a message of an open stream', false, 4],
])('writes a bounded part of %s in one turn', (_, isEnded, mebibytes) => {
  const socket = new Writable({ write: (_chunk, _encoding, done) => done() });
  const outgoing = new Outgoing(socket as Socket, () => {});
  const nothing = () => {};
  const writer = new ResponseWriter(outgoing, new PingPolicy(0), nothing, nothing);
  const stream = { id: 1, sendWindow: 100 * MEBIBYTE, wrote: nothing } as unknown as Http2Stream;
  writer.growWindow(100 * MEBIBYTE);
  writer.message(stream, Buffer.alloc(10 * MEBIBYTE));
  if (isEnded) writer.trailers(stream, Buffer.alloc(0));
  while (writer.canPump) {
    writer.pump();
    outgoing.flush();
  }
  expect(writer.sentBytes).toBe(mebibytes * MEBIBYTE);
});
