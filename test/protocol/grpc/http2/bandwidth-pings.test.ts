import { describe, expect, it } from 'vitest';
import { FrameType } from '../../../../src/protocol/grpc/framing/frames.js';
import {
  PING_HOLD_BYTES,
  PING_HOLD_MILLIS,
} from '../../../../src/protocol/grpc/http2/bandwidth-pings.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { call, frame } from '../../../support/raw-http2.js';
import { peer, SAY } from './support.js';

const MEASURING = Buffer.of(2, 4, 16, 16, 9, 14, 7, 7);
const KEEP_ALIVE = Buffer.alloc(8);
const ping = (payload: Buffer) => frame(FrameType.Ping, 0, 0, payload);

async function pinged() {
  const clock = new ManualClock();
  const client = peer({ clock }).open();
  await client.send(call(1, SAY, 'small')).settle();
  await client.send(ping(MEASURING)).settle();
  const answers = async () =>
    (await client.settle()).frames
      .filter(({ type }) => type === FrameType.Ping)
      .map(({ payload }) => payload);
  return { clock, client, answers };
}

describe('a ping that measures the bandwidth', () => {
  it('is answered once, after a while, if little data flows', async () => {
    const { clock, client, answers } = await pinged();
    client.send(call(3, SAY, 'small'));
    await clock.advance(PING_HOLD_MILLIS - 1);
    expect(await answers()).toEqual([]);
    await clock.advance(10 * PING_HOLD_MILLIS);
    expect(await answers()).toEqual([MEASURING]);
  });

  it('is answered before the client’s window is full', async () => {
    const { client, answers } = await pinged();
    const part = Buffer.alloc(PING_HOLD_BYTES / 4);
    client.send(...[3, 5, 7, 9].map((id) => call(id, SAY, part)));
    expect(await answers()).toEqual([MEASURING]);
  });

  it('does not delay a keep-alive, and is not overtaken by it', async () => {
    const { client, answers } = await pinged();
    client.send(ping(KEEP_ALIVE));
    expect(await answers()).toEqual([MEASURING, KEEP_ALIVE]);
  });
});
