import net from 'node:net';
import tls from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { CertificateSource } from '../../../src/protocol/tls/server/certificate-source.js';
import type { ListenerTls } from '../../../src/protocol/tls/server/tls-acceptor.js';
import {
  type ConnectionKind,
  ConnectionRoom,
  FILE_DESCRIPTORS,
  RESERVED_DESCRIPTORS,
} from '../../../src/server/http/connection-room.js';
import { PortMultiplexer } from '../../../src/server/http/port-multiplexer.js';
import { TEST_CERTIFICATE, TEST_KEY } from '../../support/test-certificate.js';
import { until } from '../../support/until.js';

/** Number of client connections that are allowed. */
const CLIENTS = 3;

const TLS: ListenerTls = {
  endpoint: 'client',
  source: new CertificateSource('certificate', 'key', async (path) =>
    Buffer.from(path === 'key' ? TEST_KEY : TEST_CERTIFICATE),
  ),
  clock: nodeClock,
  clientAuthorities: undefined,
  checks: [],
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.3',
  watched: [],
  ciphers: undefined,
};

function newRoom(limit = RESERVED_DESCRIPTORS + CLIENTS): ConnectionRoom {
  const room = new ConnectionRoom(nodeClock, silentLogger);
  room.setLimit(limit);
  return room;
}

async function listenTo(room: ConnectionRoom, kind: ConnectionKind, security?: ListenerTls) {
  const multiplexer = new PortMultiplexer({
    clock: nodeClock,
    logger: silentLogger,
    http: (_request, response) => response.end('answer'),
    room,
    kind,
  });
  onTestFinished(() => multiplexer.close(0));
  const url = { scheme: 'http', host: '127.0.0.1:0', path: '', text: '' } as const;
  const { address } = await multiplexer.listen(url, security);
  multiplexer.start();
  return Number(address.split(':').at(-1));
}

/** Opens a connection. If the server serves it, returns the socket and leaves it open. */
function isServed(port: number, isSecure = false): Promise<net.Socket | undefined> {
  const socket = isSecure
    ? tls.connect({ port, host: '127.0.0.1', ca: TEST_CERTIFICATE })
    : net.connect(port, '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  socket.write('GET / HTTP/1.1\r\nHost: x\r\n\r\n');
  return new Promise((resolve) => {
    socket.once('data', () => resolve(socket));
    // A refused connection may end with a reset.
    socket.on('error', () => resolve(undefined));
    socket.once('close', () => resolve(undefined));
  });
}

it.each([
  ['plain', undefined],
  ['TLS', TLS],
])(
  'refuses %s connections that would take reserved file descriptors, until others close',
  async (_, security) => {
    const room = newRoom();
    const port = await listenTo(room, 'client', security);
    const isSecure = security !== undefined;
    for (let round = 0; round < 3; round++) {
      const open: (net.Socket | undefined)[] = [];
      for (let client = 0; client < CLIENTS; client++) open.push(await isServed(port, isSecure));
      expect(open).not.toContain(undefined);
      expect(await isServed(port, isSecure)).toBeUndefined();
      for (const socket of open) socket?.destroy();
      await until('the connections are forgotten', () => room.open === 0);
    }
  },
);

it('counts the connections of all ports, and lets peers and metrics use part of the reserved descriptors', async () => {
  const room = newRoom();
  const client = await listenTo(room, 'client');
  const metrics = await listenTo(room, 'metrics');
  const peer = await listenTo(room, 'peer');
  expect(await isServed(peer)).toBeDefined();
  for (let count = 1; count < CLIENTS; count++) expect(await isServed(client)).toBeDefined();
  expect(await isServed(client)).toBeUndefined();
  for (let open = CLIENTS; open < RESERVED_DESCRIPTORS + CLIENTS - FILE_DESCRIPTORS; open++) {
    expect(await isServed(open % 2 === 0 ? peer : metrics)).toBeDefined();
  }
  expect(await isServed(peer)).toBeUndefined();
  expect(await isServed(metrics)).toBeUndefined();
});

it('does not accept a limit that leaves no room for clients', () => {
  expect(() => newRoom(RESERVED_DESCRIPTORS)).toThrow(
    'file descriptor limit of etcd process is too low; please set higher',
  );
});

it('counts a connection on another thread until that thread closes it', () => {
  const room = newRoom(RESERVED_DESCRIPTORS + 1);
  const socket = new net.Socket();
  expect(room.admit(socket, 'client')).toBe(true);
  let isBroken = false;
  const closed = room.handOver(socket, { destroy: () => (isBroken = true) });
  expect(room.admit(new net.Socket(), 'client')).toBe(false);
  room.breakAll();
  expect(isBroken).toBe(true);
  closed();
  expect(room.admit(new net.Socket(), 'client')).toBe(true);
});
