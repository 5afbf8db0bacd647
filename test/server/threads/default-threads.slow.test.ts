import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import http2 from 'node:http2';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { defaultThreads } from '../../../src/server/config/default-threads.js';
import { MAX_LOCAL_CONNECTIONS } from '../../../src/server/threads/overflow-transport.js';
import { pairFlags } from '../../protocol/tls/server/world.js';
import { binaryPath } from '../../support/binary.js';
import { TestAuthority } from '../../support/certificates.js';
import { logLines, spawnEtcd } from '../../support/etcd-process.js';
import { tempDir } from '../../support/temp-dir.js';

/** A gRPC message with a PutRequest for the key `k`. */
const PUT = Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x6b]);

/** Starts a server that sees 8 cores. */
async function start(scheme: 'http' | 'https', flags: readonly string[] = []) {
  const directory = await tempDir();
  const preload = join(directory, 'cores.cjs');
  writeFileSync(preload, "require('node:os').availableParallelism = () => 8;");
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
  const sessions: http2.ClientHttp2Session[] = [];
  return {
    /** Opens connections, and makes a put on each. */
    async connect(count: number) {
      for (let opened = 0; opened < count; opened++) {
        const ca = readFileSync(authority.caFile);
        const session = http2.connect(`${scheme}://${server.endpoint}`, { ca });
        sessions.push(session);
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
    async disconnect() {
      for (const session of sessions.splice(0)) {
        await new Promise<void>((resolve) => session.close(resolve));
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

it('derives the number of threads from the number of cores', () => {
  expect([1, 2, 3, 4, 6, 8, 64].map(defaultThreads)).toEqual([0, 0, 0, 2, 3, 4, 4]);
});

it.each(['http', 'https'] as const)('starts threads for many %s connections', async (scheme) => {
  const server = await start(scheme);
  await server.connect(MAX_LOCAL_CONNECTIONS + 5);
  expect(await server.stop()).toBe(4);
});

it.each(['http', 'https'] as const)('starts no threads for a few %s clients', async (scheme) => {
  const server = await start(scheme);
  // Only open connections count. The server may take a moment to notice that the previous
  // connections have closed.
  for (let round = 0; round < 3; round++) {
    await server.connect(MAX_LOCAL_CONNECTIONS - 4);
    await server.disconnect();
  }
  expect(await server.stop()).toBe(0);
});

it('starts no threads with --threads=0', async () => {
  const server = await start('http', ['--threads=0']);
  await server.connect(MAX_LOCAL_CONNECTIONS + 5);
  expect(await server.stop()).toBe(0);
});

// Each worker program must be a single file, because Node.js opens all imported files at the same
// time. A server with many clients would otherwise run out of file descriptors.
it.each(['threads/connection', 'audit/audit', 'backup/backup'])(
  'the program %s-worker.js is a single file',
  (name) => {
    const program = join(binaryPath('etcd'), `../../dist/server/${name}-worker.js`);
    expect(readFileSync(program, 'utf8')).not.toMatch(/(from|import)\(?"\.\.?\//);
  },
);
