import { once } from 'node:events';
import net, { type Server, type Socket } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import type { Logger } from '../../../../src/base/logger.js';
import { silentLogger } from '../../../../src/base/logger.js';
import { nodeRandom } from '../../../../src/base/platform/random/node-random.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import type { DialTarget } from '../../../../src/server/proxy/tcp/dial.js';
import { TcpProxy } from '../../../../src/server/proxy/tcp/tcp-proxy.js';
import { listenOnLoopback, refusingAddress } from '../../../support/loopback.js';
import { until } from '../../../support/until.js';

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

/** Starts a server that is closed when the test ends. */
async function serve(
  onConnection: (socket: Socket) => void,
  address?: DialTarget,
): Promise<number> {
  const sockets = new Set<Socket>();
  const server: Server = net.createServer({ allowHalfOpen: true }, (socket) => {
    sockets.add(socket);
    socket.on('error', () => {});
    onConnection(socket);
  });
  cleanups.push(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  if (address === undefined) return listenOnLoopback(server);
  server.listen(address.port, address.host);
  await once(server, 'listening');
  return address.port;
}

/** Returns an address that refuses connections until the test itself listens on it. */
async function refusing(): Promise<DialTarget> {
  const address = await refusingAddress();
  cleanups.push(() => address.release());
  return address;
}

/** Starts a gateway in front of servers and returns its port. */
async function gateway(
  servers: readonly (number | DialTarget)[],
  options: { retryMillis?: number; descriptorLimit?: number; logger?: Logger } = {},
): Promise<number> {
  const proxy = new TcpProxy({
    remotes: servers.map((server) =>
      typeof server === 'number' ? { host: '127.0.0.1', port: server } : server,
    ),
    retryMillis: 60_000,
    descriptorLimit: undefined,
    clock: nodeClock,
    random: nodeRandom,
    logger: silentLogger,
    ...options,
  });
  cleanups.push(() => proxy.close());
  return serve((socket) => void proxy.accept(socket));
}

function connect(port: number): Socket {
  const socket = net.connect({ port, host: '127.0.0.1', allowHalfOpen: true });
  socket.on('error', () => {});
  cleanups.push(() => socket.destroy());
  return socket;
}

/** Reads until the other side ends or breaks the connection. Leaves this side open. */
async function readAll(socket: Socket): Promise<Buffer> {
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  await new Promise<void>((resolve) => {
    socket.once('end', resolve);
    socket.once('close', () => resolve());
  });
  return Buffer.concat(chunks);
}

/** Returns everything that a server sends to a client that sends nothing. */
async function answerOf(port: number): Promise<string> {
  const socket = connect(port);
  socket.end();
  return (await readAll(socket)).toString();
}

it('copies bytes in both directions, even after one side has half-closed', async () => {
  const port = await gateway([
    await serve(async (socket) => {
      socket.end((await readAll(socket)).reverse());
    }),
  ]);
  const sent = Buffer.alloc(5_000_000, 'abcdefg');
  const socket = connect(port);
  socket.end(sent);
  const received = await readAll(socket);
  expect(received.length).toBe(sent.length);
  expect(received.equals(Buffer.from(sent).reverse())).toBe(true);
});

it('stops reading from the server while the client does not read', async () => {
  const chunk = Buffer.alloc(65_536);
  let written = 0;
  let source: Socket | undefined;
  const port = await gateway([
    await serve((socket) => {
      source = socket;
      const fill = (): void => {
        while (written < 500_000_000 && socket.write(chunk)) written += chunk.length;
      };
      socket.on('drain', fill);
      fill();
    }),
  ]);
  const socket = connect(port);
  await once(socket, 'connect');
  let last = -1;
  await until('the server has to wait', () => {
    const isSteady = written > 0 && written === last && source?.writableNeedDrain === true;
    last = written;
    return isSteady;
  });
  expect(written).toBeLessThan(50_000_000);
});

it('switches to another endpoint while the first is down, and switches back when it recovers', async () => {
  const down = await refusing();
  const lines: string[] = [];
  const note = (message: string): void => void lines.push(message);
  const logger: Logger = { ...silentLogger, info: note, warn: note };
  const other = await serve((socket) => socket.end('other'));
  const port = await gateway([down, other], { retryMillis: 100, logger });
  expect([await answerOf(port), await answerOf(port)]).toEqual(['other', 'other']);
  expect(lines.filter((line) => line === 'deactivated endpoint')).toHaveLength(1);
  await until('the endpoint was tried again', () =>
    lines.includes('failed to activate endpoint (stay inactive for another interval)'),
  );
  await serve((socket) => socket.end('first'), down);
  await until('the endpoint is active', () => lines.includes('activated'));
  const answers = [await answerOf(port), await answerOf(port)];
  expect(answers.sort()).toEqual(['first', 'other']);
});

it('closes a connection if no endpoint can be reached', async () => {
  const port = await gateway([await refusing()]);
  expect(await answerOf(port)).toBe('');
});

it('ends the other side of a connection that breaks', async () => {
  let server: Socket | undefined;
  const port = await gateway([
    await serve((socket) => {
      server = socket;
      socket.resume();
    }),
  ]);
  const client = connect(port);
  await until('the server is connected', () => server !== undefined);
  client.resetAndDestroy();
  await until('the server has lost its client', () => server?.readableEnded === true);

  const second = connect(port);
  const ended = readAll(second);
  const first = server;
  await until('the server is connected again', () => server !== first);
  server?.write('last words');
  await once(second, 'readable').catch(() => {});
  server?.resetAndDestroy();
  expect((await ended).toString()).toBe('last words');
});

it('refuses connections for which there are no file descriptors', async () => {
  const server = await serve((socket) => {
    socket.write('hello');
    socket.resume().once('end', () => socket.end());
  });
  const port = await gateway([server], { descriptorLimit: 152 });
  const first = connect(port);
  expect(String((await once(first, 'data'))[0])).toBe('hello');
  expect(await answerOf(port)).toBe('');
  first.destroy();
  await until('there is room again', async () => (await answerOf(port)) === 'hello');
});
