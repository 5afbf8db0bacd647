import { once } from 'node:events';
import net from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import { logLines, spawnEtcd } from '../support/etcd-process.js';
import { tempDir } from '../support/temp-dir.js';

const DESCRIPTORS = 200;
const IDLE_CONNECTIONS = 300;
/** Snapshots are saved often, so that the server needs file descriptors. */
const FLAGS = ['--snapshot-count=100', '--max-wals=2'];

it('a server keeps working when clients open more connections than it has file descriptors', async () => {
  const directory = await tempDir();
  const server = spawnEtcd(directory, FLAGS, DESCRIPTORS);
  onTestFinished(async () => void (await server.kill('SIGKILL')));
  expect(await server.ready).toBe('serving');
  const client = new Client({ endpoints: [server.endpoint] });
  onTestFinished(() => client.close());
  const put = (count: number): Promise<unknown> =>
    client.kv.put({ key: Buffer.from(`k${count}`), value: Buffer.alloc(1000) });
  await put(0);
  const [host, port] = server.endpoint.split(':');
  const idle = Array.from({ length: IDLE_CONNECTIONS }, () => net.connect(Number(port), host));
  onTestFinished(() => {
    for (const socket of idle) socket.destroy();
  });
  let refused = 0;
  for (const socket of idle) {
    socket.on('error', () => socket.destroy());
    socket.on('close', () => refused++);
    socket.resume();
  }
  await Promise.all(idle.map((socket) => once(socket, 'connect')));
  for (let count = 1; count < 500; count += 50) {
    await Promise.all(Array.from({ length: 50 }, (_, at) => put(count + at)));
  }
  // The server accepts one connection per turn of its event loop, so some may still be waiting.
  const expected = IDLE_CONNECTIONS - (DESCRIPTORS - 150);
  await expect.poll(() => refused).toBeGreaterThanOrEqual(expected);
  expect(refused).toBeLessThan(IDLE_CONNECTIONS);
  for (const socket of idle) socket.destroy();
  const later = new Client({ endpoints: [server.endpoint] });
  onTestFinished(() => later.close());
  await later.kv.put({ key: Buffer.from('later') });
  const { code, stderr } = await server.kill('SIGTERM');
  expect(code).toBe('SIGTERM');
  expect(logLines(stderr).map(({ msg }) => msg)).toContain(
    'refusing connections; the file descriptor limit is too low for more',
  );
});
