import { once } from 'node:events';
import http from 'node:http';
import { describe, expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { Clients } from '../../../src/protocol/grpc/clients/clients.js';
import { silentRpcObserver } from '../../../src/protocol/grpc/rpc-observer.js';
import type { RpcMethod } from '../../../src/protocol/grpc/transport.js';
import { WatchResponse } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../src/protocol/proto/services.js';
import { gatewayEndpoint } from '../../../src/server/gateway/endpoint.js';
import { JsonGateway } from '../../../src/server/gateway/json-gateway.js';
import { GatewaySockets } from '../../../src/server/gateway/web-sockets.js';
import type { AccessControl } from '../../../src/server/http/access-control.js';
import { LocalTransport } from '../../../src/server/services/local-transport.js';
import { listenOnLoopback } from '../../support/loopback.js';
import { until } from '../../support/until.js';

const MIB = 2 ** 20;
const UNFINISHED = `{"value":"${'a'.repeat(MIB)}`;

/** A watch that sends large responses for as long as its client reads. */
const endlessWatch: RpcMethod = {
  path: SERVICES.watch.watch.path,
  kind: 'bidiStream',
  handle: (stream) => {
    const response = WatchResponse.create({ cancelReason: 'a'.repeat(MIB) });
    const bytes = WatchResponse.encode(response).finish();
    stream.onMessage(() => stream.send(bytes));
    stream.onDrain(() => stream.send(bytes));
  },
};

/** Serves a gateway whose budget is short once a client holds a megabyte. */
async function serve(): Promise<{ clients: Clients; address: string }> {
  const clock = {
    ...nodeClock,
    setTimer: (millis: number, callback: () => void) => nodeClock.setTimer(millis / 100, callback),
  };
  const clients = new Clients({ clock, capacity: 1.2 * MIB });
  const served = { clock, maxReceiveBytes: 2 * MIB, checks: [], observer: silentRpcObserver };
  const transport = new LocalTransport({ ...served, methods: [endlessWatch] });
  const gateway = new JsonGateway({ ...served, transport });
  const endpoint = gatewayEndpoint(gateway, clients);
  const access = { refusal: () => undefined } as unknown as AccessControl;
  const options = { gateway, clients, access, logger: silentLogger, maxMessageBytes: 4 * MIB };
  const sockets = new GatewaySockets(options);
  const server = http.createServer((request, response) => {
    void endpoint(request, new URL('http://localhost'), response);
  });
  server.on('upgrade', (request, socket, head) => sockets.accept(request, socket, head));
  onTestFinished(() => void server.close().closeAllConnections());
  return { clients, address: `127.0.0.1:${await listenOnLoopback(server)}` };
}

function post(address: string, path: string): http.ClientRequest {
  const request = http.request(`http://${address}/v3/${path}`, { method: 'POST', agent: false });
  onTestFinished(() => void request.destroy());
  return request.on('error', () => {}).on('response', (response) => response.on('error', () => {}));
}

describe('when memory is short, the gateway cuts off', () => {
  it.each<[string, (address: string) => unknown]>([
    ['an unfinished body', (address) => post(address, 'kv/put').write(UNFINISHED)],
    ['an unread watch', (address) => post(address, 'watch').end('{}')],
    [
      'an unfinished WebSocket message',
      async (address) => {
        const socket = new WebSocket(`ws://${address}/v3/kv/put`).on('error', () => {});
        await once(socket, 'open');
        socket.send(UNFINISHED, { fin: false });
      },
    ],
  ])('%s', async (_what, hold) => {
    const { clients, address } = await serve();
    await hold(address);
    await until(
      'the client is cut off',
      () => clients.cutOffs > 0 && clients.budget.usedBytes === 0,
    );
    expect([...clients]).toEqual([]);
  });
});
