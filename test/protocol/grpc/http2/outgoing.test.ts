import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { Outgoing } from '../../../../src/protocol/grpc/http2/outgoing.js';
import { listenOnLoopback } from '../../../support/loopback.js';

it('does not reuse memory that a slow client has not received yet', async () => {
  const server = createServer();
  const client = connect(await listenOnLoopback(server), '127.0.0.1');
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  const [socket] = (await once(server, 'connection')) as [Socket];
  const outgoing = new Outgoing(socket, () => undefined);
  const sent: Buffer[] = [];
  // The kernel accepts the first writes at once. Later writes wait in the socket.
  while (socket.writableLength < 1024 * 1024) {
    const bytes = Buffer.alloc(1000, `${sent.length},`);
    outgoing.append(bytes, 0, bytes.length);
    if (sent.push(bytes) % 50 === 0) outgoing.flush();
  }
  socket.end();
  expect((await buffer(client)).equals(Buffer.concat(sent))).toBe(true);
});
