import { describe, expect, it } from 'vitest';
import type { CallContext } from '../../../../src/protocol/grpc/transport.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { callBlock, data, headers, message } from '../../../support/raw-http2.js';
import { peer, SAY } from './support.js';

/** Returns a client of a method that never answers. */
function unanswered() {
  const clock = new ManualClock();
  const calls: CallContext[] = [];
  const handle = (_request: Buffer, context: CallContext) => {
    calls.push(context);
    return new Promise<Buffer>(() => {});
  };
  const client = peer({ clock, methods: [{ path: SAY, kind: 'unary', handle }] }).open();
  const send = (id: number, fields: Record<string, string>) =>
    client.send(headers(id, callBlock(SAY, fields)), data(id, message(''))).settle();
  const statusOf = async (id: number) => (await client.settle()).answer(id).fields['grpc-status'];
  return { clock, calls, send, statusOf };
}

describe('calls that differ only in their timeouts', () => {
  it('each end at their own deadline, near or distant', async () => {
    const { clock, send, statusOf } = unanswered();
    const timeouts = [300, 1000, 1700, 60_000];
    for (const [at, millis] of timeouts.entries()) {
      await send(2 * at + 1, { 'grpc-timeout': `${millis}m` });
    }
    const start = clock.monotonicMillis();
    for (const [at, millis] of timeouts.entries()) {
      await clock.advance(start + millis - 1 - clock.monotonicMillis());
      expect(await statusOf(2 * at + 1)).toBeUndefined();
      await clock.advance(1);
      expect(await statusOf(2 * at + 1)).toBe('4');
    }
  });

  it('are still refused for a timeout that is malformed or zero', async () => {
    const { send, statusOf, calls } = unanswered();
    await send(1, { 'grpc-timeout': '5S' });
    await send(3, { 'grpc-timeout': '5x' });
    await send(5, { 'grpc-timeout': '0S' });
    expect([await statusOf(3), await statusOf(5), calls.length]).toEqual(['13', '4', 1]);
  });

  it('do not lend their metadata to other calls', async () => {
    const { send, calls } = unanswered();
    await send(1, { 'grpc-timeout': '5S', token: 'alice' });
    await send(3, { 'grpc-timeout': '6S', token: 'bob' });
    await send(5, { 'grpc-timeout': '7S', token: 'alice' });
    await send(7, { 'grpc-timeout': '8S' });
    const seen = calls.map(({ metadata }) => [metadata.get('token'), metadata.get('grpc-timeout')]);
    expect(seen).toEqual([
      ['alice', '5S'],
      ['bob', '6S'],
      ['alice', '7S'],
      [undefined, '8S'],
    ]);
  });
});
