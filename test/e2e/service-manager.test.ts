import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { datagramSocket } from '../support/datagram-socket.js';
import { spawnEtcd } from '../support/etcd-process.js';
import { tempDir } from '../support/temp-dir.js';

const onLinux = process.platform === 'linux' ? it : it.skip;

describe('a server started by systemd', () => {
  onLinux.each([
    ['a file', (directory: string) => join(directory, 'notify')],
    ['an abstract name', () => `@etcdkit-test-${randomUUID()}`],
  ])('reports when it is ready and when it stops, to %s', async (_kind, socketName) => {
    const directory = await tempDir();
    const name = socketName(directory);
    const manager = await datagramSocket(name);
    const server = spawnEtcd(join(directory, 'data'), [], undefined, { NOTIFY_SOCKET: name });
    try {
      const { pid } = server.child;
      expect(await manager.next()).toEqual({ text: 'READY=1', pid });
      expect(await server.ready).toBe('serving');
      server.child.kill('SIGTERM');
      expect(await manager.next()).toEqual({ text: 'STOPPING=1', pid });
    } finally {
      await server.kill('SIGKILL');
    }
  });

  it('starts even if nobody listens on the socket', async () => {
    const directory = await tempDir();
    const server = spawnEtcd(join(directory, 'data'), [], undefined, {
      NOTIFY_SOCKET: join(directory, 'nobody'),
    });
    onTestFinished(async () => void (await server.kill('SIGKILL')));
    // The warning can arrive together with the line that says the server is ready.
    let log = '';
    server.child.stderr.on('data', (chunk: Buffer) => {
      log += chunk;
    });
    expect(await server.ready).toBe('serving');
    await expect.poll(() => log, { timeout: 30_000 }).toContain('failed to notify init daemon');
    expect((await server.kill('SIGTERM')).code).toBe('SIGTERM');
  });
});
