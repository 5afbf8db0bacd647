import { describe, expect, it } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { FLAG_ACK, FrameType, Setting } from '../../../../src/protocol/grpc/framing/frames.js';
import {
  call,
  callBlock,
  data,
  frame,
  headers,
  message,
  type RawPeer,
  settings,
  windowUpdate,
} from '../../../support/raw-http2.js';
import { CHAT, peer, reset, SAY } from './support.js';

/** The error code ENHANCE_YOUR_CALM. */
const CALM = 11;
const PING = frame(FrameType.Ping, 0, 0, Buffer.from([2, 4, 16, 16, 9, 14, 7, 7]));

/** Sends parts as separate chunks, and regularly lets the server run. */
async function sendAll(client: RawPeer, count: number, part: (at: number) => Buffer[]) {
  for (let at = 0; at < count; at++) {
    for (const chunk of part(at)) client.send(chunk);
    if (at % 1000 === 0) await client.settle();
  }
  await client.settle();
}

describe('a connection stays open for a client', () => {
  it('that measures the bandwidth with a ping after each response, like grpc-go', async () => {
    const client = peer().open();
    await sendAll(client, 30_000, (at) => [call(2 * at + 1, SAY, ''), PING]);
    expect(client.goaway).toBeUndefined();
    const acks = () =>
      client.frames.filter(({ type, flags }) => type === FrameType.Ping && flags === FLAG_ACK);
    // The last answer is held back for a while.
    await expect.poll(() => acks().length).toBe(30_000);
  });

  it('that sends a ping with each message of a long stream', async () => {
    const client = peer().open([Setting.InitialWindowSize, 2 ** 24]);
    client.send(windowUpdate(0, 2 ** 24), headers(1, callBlock(CHAT)));
    await sendAll(client, 30_000, () => [data(1, message('x'), 0), PING]);
    expect(client.goaway).toBeUndefined();
  });

  it('that sends window updates after each message, and enlarges the initial window', async () => {
    const client = peer().open();
    await sendAll(client, 15_000, (at) => [
      call(2 * at + 1, SAY, 'x'),
      Buffer.concat([PING, windowUpdate(0, 6), windowUpdate(2 * at + 1, 6)]),
      ...(at % 1000 === 0 ? [settings([Setting.InitialWindowSize, 65_535 + at])] : []),
    ]);
    expect(client.goaway).toBeUndefined();
  });

  it('whose deadlines pass before the server answers', async () => {
    const client = peer({
      methods: [{ path: SAY, kind: 'unary', handle: () => new Promise(() => undefined) }],
    }).open();
    await sendAll(client, 50_000, (at) => [call(2 * at + 1, SAY, ''), reset(2 * at + 1)]);
    expect(client.goaway).toBeUndefined();
  });

  it('that opens and cancels streams one after the other', async () => {
    const client = peer().open();
    await sendAll(client, 50_000, (at) => [
      Buffer.concat([headers(2 * at + 1, callBlock(CHAT)), data(2 * at + 1, message('x'), 0)]),
      Buffer.concat([windowUpdate(0, 6), reset(2 * at + 1)]),
    ]);
    expect(client.goaway).toBeUndefined();
  });
});

describe('a connection is closed after a flood', () => {
  it('of SETTINGS frames, even if many responses were sent before', async () => {
    const client = peer().open();
    await sendAll(client, 1000, (at) => [call(2 * at + 1, SAY, '')]);
    client.send(Buffer.concat(Array.from({ length: 10_001 + 2000 }, () => settings())));
    await client.settle();
    expect(client.goaway?.code).toBe(CALM);
  });

  it('of more resets than are allowed in a period', async () => {
    // The clock stands still, so that the period does not end on a slow machine.
    const client = peer({ clock: { ...nodeClock, monotonicMillis: () => 0 } }).open();
    await sendAll(client, 200_001, (at) => [
      headers(2 * at + 1, callBlock(CHAT)),
      reset(2 * at + 1),
    ]);
    expect(client.goaway?.code).toBe(CALM);
  });
});
