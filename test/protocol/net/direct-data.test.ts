import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { emitDataDirectly } from '../../../src/protocol/net/direct-data.js';

it('a socket that is paused and resumed emits all bytes in order, and none while paused', async () => {
  const sent = Buffer.from(Uint32Array.from({ length: 2 ** 20 }, (_, at) => at).buffer);
  const server = createServer((accepted) => accepted.end(sent)).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  emitDataDirectly(socket);
  const chunks: Buffer[] = [];
  let whilePaused = 0;
  let mostBuffered = 0;
  socket.on('data', (chunk: Buffer) => {
    if (socket.isPaused()) whilePaused++;
    if (chunks.push(chunk) % 5 !== 0) return;
    socket.pause();
    setTimeout(() => {
      mostBuffered = Math.max(mostBuffered, socket.readableLength);
      socket.resume();
    }, 2);
  });
  await once(socket, 'end');
  expect(Buffer.concat(chunks).equals(sent)).toBe(true);
  expect(whilePaused).toBe(0);
  expect(mostBuffered).toBeLessThan(256 * 1024);
});
