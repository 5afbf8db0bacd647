import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import http2 from 'node:http2';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { pairFlags } from '../../protocol/tls/server/world.js';
import { binaryPath } from '../../support/binary.js';
import { TestAuthority } from '../../support/certificates.js';
import { logLines, spawnEtcd } from '../../support/etcd-process.js';
import { tempDir } from '../../support/temp-dir.js';

/** A gRPC message with a PutRequest for the key `k`. */
const PUT = Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x6b]);

/** Starts a server that sees 16 cores. */
async function start(scheme: 'http' | 'https', flags: readonly string[] = []) {
  const directory = await tempDir();
  const preload = join(directory, 'cores.cjs');
  writeFileSync(preload, "require('node:os').availableParallelism = () => 16;");
  const authority = new TestAuthority(directory);
  const all = [
    `--listen-client-urls=${scheme}://127.0.0.1:0`,
    `--advertise-client-urls=${scheme}://127.0.0.1:0`,
    ...(scheme === 'https' ? pairFlags(authority.issue('server')) : []),
    ...flags,
  ];
  const environment = { NODE_OPTIONS: `--require=${preload}` };
  const server = spawnEtcd(join(directory, 'data'), all, undefined, environment);
  onTestFinished(async () => void (await server.kill('SIGKILL')));
  expect(await server.ready).toBe('serving');
  return {
    /** Opens connections, and makes a put on each. */
    async connect(count: number) {
      for (let opened = 0; opened < count; opened++) {
        const ca = readFileSync(authority.caFile);
        const session = http2.connect(`${scheme}://${server.endpoint}`, { ca });
        onTestFinished(() => session.destroy());
        const call = session.request({
          ':method': 'POST',
          ':path': '/etcdserverpb.KV/Put',
          'content-type': 'application/grpc',
        });
        call.end(PUT).resume();
        const [trailers] = await once(call, 'trailers');
        expect(trailers['grpc-status']).toBe('0');
      }
    },
    /** Stops the server, and returns how many threads it has started. */
    async stop() {
      const { code, stderr } = await server.kill('SIGTERM');
      expect(code).toBe('SIGTERM');
      const line = logLines(stderr).find(({ msg }) => msg.endsWith('connections on threads'));
      return line?.threads ?? 0;
    },
  };
}

it('starts no threads by default, however many cores and connections it has', async () => {
  const server = await start('https');
  await server.connect(40);
  expect(await server.stop()).toBe(0);
});

it.each(['http', 'https'] as const)('serves %s on the threads of --threads', async (scheme) => {
  const server = await start(scheme, ['--threads=3']);
  await server.connect(4);
  expect(await server.stop()).toBe(3);
});

// Each worker program must be a single file, because Node.js opens all imported files at the same
// time. A server with many clients would otherwise run out of file descriptors.
it.each(['threads/connection', 'audit/audit', 'backup'])(
  'the program %s-worker.js is a single file',
  (name) => {
    const program = join(binaryPath('etcd'), `../../dist/server/${name}-worker.js`);
    expect(readFileSync(program, 'utf8')).not.toMatch(/(from|import)\(?"\.\.?\//);
  },
);
