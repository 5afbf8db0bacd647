import { spawnSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { withBrokenModule } from '../support/broken-module.js';
import { datagramSocket } from '../support/datagram-socket.js';
import { spawnEtcd } from '../support/etcd-process.js';
import { runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';

const onLinux = process.platform === 'linux' ? it : it.skip;
const hasSystemd = spawnSync('systemd-notify', ['--version']).error === undefined;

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

  it.skipIf(!hasSystemd)(
    'reports without koffi through a child, which its units allow',
    async () => {
      const directory = await tempDir();
      const name = join(directory, 'notify');
      const manager = await datagramSocket(name);
      const environment = {
        NOTIFY_SOCKET: name,
        ...withBrokenModule(directory, 'koffi', 'missing'),
      };
      const server = spawnEtcd(join(directory, 'data'), [], undefined, environment);
      onTestFinished(async () => void (await server.kill('SIGKILL')));
      expect((await manager.next()).text).toBe('READY=1');
      const files = join(directory, 'files');
      await runBinary('etcdkit', ['cluster', 'init', 'a=127.0.0.1', `--to=${files}`]);
      for (const unit of [join(files, 'members/a/etcd.service'), 'docs/examples/etcd.service']) {
        expect(readFileSync(unit, 'utf8')).toMatch(/^NotifyAccess=all$/m);
      }
    },
  );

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
    await expect.poll(() => log).toContain('failed to notify init daemon');
    expect((await server.kill('SIGTERM')).code).toBe('SIGTERM');
  });
});
