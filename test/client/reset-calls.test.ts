import { constants, type ServerHttp2Stream } from 'node:http2';
import { describe, expect, it, onTestFinished } from 'vitest';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { Client } from '../../src/client/client.js';
import { GrpcCode } from '../../src/protocol/proto/errors.js';
import { answer, refuse, startFakeServer } from '../support/fake-grpc-server.js';

const TIMEOUT_MILLIS = 60_000;
const reset = (stream: ServerHttp2Stream): void => stream.close(constants.NGHTTP2_CANCEL);
const expire = (stream: ServerHttp2Stream): void =>
  refuse(stream, GrpcCode.DeadlineExceeded, 'context deadline exceeded');

/**
 * Connects to a server that fails the first call and answers the others.
 * @param lateMillis time that passes meanwhile without firing the client's timers
 */
async function failingOnce(fail: (stream: ServerHttp2Stream) => void, lateMillis: number) {
  let calls = 0;
  const server = await startFakeServer((stream) => {
    if (calls++ === 0) fail(stream);
    else answer(stream, [Buffer.alloc(0)]);
  });
  const monotonicMillis = () => nodeClock.monotonicMillis() + (calls === 0 ? 0 : lateMillis);
  const client = new Client({
    endpoints: [server.endpoint],
    clock: { ...nodeClock, monotonicMillis },
  });
  onTestFinished(async () => {
    client.close();
    await server.close();
  });
  return { client, calls: () => calls };
}

const request = { key: Buffer.from('k') };
const bounds = { timeoutMillis: TIMEOUT_MILLIS };

describe('a call that the server ends', () => {
  it.each([
    ['a reset', reset],
    ['a status', expire],
  ])('at its deadline with %s times out, and is not sent again', async (_how, fail) => {
    const { client, calls } = await failingOnce(fail, TIMEOUT_MILLIS);
    await expect(client.kv.put(request, bounds)).rejects.toMatchObject({
      code: GrpcCode.DeadlineExceeded,
    });
    expect(calls()).toBe(1);
  });

  it('early with a reset is sent again if it reads, but not if it writes', async () => {
    const writer = await failingOnce(reset, 0);
    await expect(writer.client.kv.put(request, bounds)).rejects.toMatchObject({
      code: GrpcCode.Canceled,
    });
    expect(writer.calls()).toBe(1);
    const reader = await failingOnce(reset, 0);
    await reader.client.kv.range(request, bounds);
    expect(reader.calls()).toBe(2);
  });

  it('early, for lack of a leader, is sent again', async () => {
    const { client, calls } = await failingOnce(expire, 0);
    await client.kv.put(request, bounds);
    expect(calls()).toBe(2);
  });
});
