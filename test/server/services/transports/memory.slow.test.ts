import http2 from 'node:http2';
import { describe, expect, it, onTestFinished } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import type { ClientAccount } from '../../../../src/protocol/grpc/clients/client-account.js';
import { Clients } from '../../../../src/protocol/grpc/clients/clients.js';
import type { RpcMethod } from '../../../../src/protocol/grpc/transport.js';
import { memoryShareCheck } from '../../../../src/server/services/checks.js';
import { message } from '../../../support/raw-http2.js';
import { until } from '../../../support/until.js';
import { echo, failure, serve, TRANSPORTS, unary } from './support.js';

const MIB = 2 ** 20;
const LARGE = Buffer.alloc(MIB);
const large: RpcMethod = { path: '/test.Echo/Large', kind: 'unary', handle: () => LARGE };

/** Checks the clients a hundred times as often as a server does. */
const hastyClock = {
  defer: nodeClock.defer,
  setTimer: (millis: number, callback: () => void) => nodeClock.setTimer(millis / 100, callback),
};

/** Opens a connection whose responses are never read. Returns a function that starts a call. */
function frozenClient(port: number) {
  const session = http2.connect(`http://127.0.0.1:${port}`).on('error', () => {});
  onTestFinished(() => session.destroy());
  const headers = { ':method': 'POST', 'content-type': 'application/grpc' };
  return (path: string) =>
    session
      .request({ ...headers, ':path': path })
      .on('error', () => {})
      .pause();
}

describe.each(TRANSPORTS)('the memory budget with %s', (_name, Transport) => {
  it.each([
    ['does not read its responses', (call: http2.ClientHttp2Stream) => call.end(message(''))],
    [
      'does not finish its requests',
      (call: http2.ClientHttp2Stream) => call.write(message(LARGE).subarray(0, -10)),
    ],
  ])('cuts off a client that %s, and frees its memory', async (_fault, send) => {
    const clients = new Clients({ clock: hastyClock, capacity: 20 * MIB });
    const { client, port } = await serve(Transport, [echo, large], { clients });
    await unary(client, echo.path, Buffer.from('before'));
    const call = frozenClient(port);
    for (let i = 0; i < 6; i++) send(call(large.path));
    const holder = (): ClientAccount | undefined =>
      [...clients].find(({ unreadBytes }) => unreadBytes > 5 * MIB);
    await until('the memory is counted', () => holder() !== undefined);
    expect(holder()?.address).toMatch(/^127\.0\.0\.1:\d+$/);
    expect(clients.cutOffs).toBe(0);
    const [other] = clients;
    other?.hold(12 * MIB);
    await until('the client is gone', () => [...clients].length === 1);
    other?.hold(-12 * MIB);
    await until('its memory is free', () => clients.budget.usedBytes === 0);
    expect(await unary(client, echo.path, Buffer.from('after'))).toEqual(Buffer.from('after'));
    expect([clients.cutOffs, other?.requests, other?.openRequests]).toEqual([1, 2, 0]);
  });

  it('refuses the requests of a client beyond its share, until earlier ones have ended', async () => {
    const clients = new Clients({ clock: nodeClock, capacity: 20 * MIB });
    const answers: (() => void)[] = [];
    const held: RpcMethod = {
      path: '/test.Echo/Hold',
      kind: 'unary',
      handle: () => new Promise((resolve) => answers.push(() => resolve(Buffer.alloc(0)))),
    };
    const { client } = await serve(Transport, [echo, held], {
      clients,
      checks: [memoryShareCheck],
    });
    const calls: Promise<Buffer>[] = [];
    for (let i = 1; i <= 6; i++) {
      calls.push(unary(client, held.path, LARGE));
      await until('the call has arrived', () => answers.length === i);
    }
    const { details } = await failure(unary(client, echo.path, LARGE));
    expect(details).toBe('etcdserver: too many requests');
    for (const answer of answers) answer();
    await Promise.all(calls);
    expect(await unary(client, echo.path, LARGE)).toHaveLength(MIB);
    expect([...clients].map(({ refusals }) => refusals)).toEqual([1]);
  });
});
