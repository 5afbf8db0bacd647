import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { forwardConnection } from '../../../src/server/threads/http-forwarding.js';
import { PortStream } from '../../../src/server/threads/port-stream.js';

/** Returns a client, and the main thread's side of its forwarded connection. */
async function forwarded() {
  const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = await once(server, 'connection');
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  const main = await new Promise<PortStream>((resolve) => {
    forwardConnection(socket, (message) => {
      if ('kind' in message && message.kind === 'http') resolve(new PortStream(message.port));
    });
  });
  return { client, main };
}

// A stopping server closes a connection as soon as its response is written.
it('sends the whole response to a slow client after the main thread has closed', async () => {
  const { client, main } = await forwarded();
  const response = Buffer.alloc(32 * 1024 * 1024, 'abc');
  main.write(response);
  main.destroy();
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(Buffer.concat(await client.toArray()).length).toBe(response.length);
});

it("closes the main thread's side when the client resets the connection", async () => {
  const { client, main } = await forwarded();
  client.resetAndDestroy();
  await once(main, 'close');
  expect(main.destroyed).toBe(true);
});
