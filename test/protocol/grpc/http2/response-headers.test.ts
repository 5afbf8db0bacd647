import { once } from 'node:events';
import { connect } from 'node:http2';
import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { listenOnLoopback } from '../../../support/loopback.js';
import { message } from '../../../support/raw-http2.js';
import { SAY, startTransport } from './support.js';

it('uses the header table of a client until the client reduces its size', async () => {
  const transport = startTransport();
  const server = createServer((socket) => transport.accept(socket));
  const session = connect(`http://127.0.0.1:${await listenOnLoopback(server)}`);
  onTestFinished(() => {
    session.destroy();
    server.close();
  });
  const callEach = async (): Promise<void> => {
    for (const subtype of ['', '+proto', '', '']) {
      const type = `application/grpc${subtype}`;
      const stream = session.request({ ':method': 'POST', ':path': SAY, 'content-type': type });
      stream.end(message('x')).resume();
      const [[headers], [trailers]] = await Promise.all([
        once(stream, 'response'),
        once(stream, 'trailers'),
      ]);
      expect([headers['content-type'], trailers['grpc-status']]).toEqual([type, '0']);
    }
  };
  await callEach();
  expect(session.state.inflateDynamicTableSize).toBeGreaterThan(0);
  for (const headerTableSize of [50, 4096]) {
    await new Promise((resolve) => session.settings({ headerTableSize }, resolve));
    await callEach();
    expect(session.state.inflateDynamicTableSize).toBe(0);
  }
});
