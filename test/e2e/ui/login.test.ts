import { createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { startCluster } from '../../../src/testing.js';
import { TestAuthority } from '../../support/certificates.js';
import { listenOnLoopback } from '../../support/loopback.js';
import { tempDir } from '../../support/temp-dir.js';
import { uiForTest } from '../../support/ui.js';

it('the Health view does not take a login that was given for TLS to a URL without it', async () => {
  let plainConnections = 0;
  const plain = createServer((socket) => {
    plainConnections++;
    socket.destroy();
  });
  onTestFinished(() => void plain.close());
  const authority = new TestAuthority(await tempDir());
  const { certFile, keyFile } = authority.issue('server');
  const cluster = await startCluster({
    members: 2,
    flags: [
      `--cert-file=${certFile}`,
      `--key-file=${keyFile}`,
      `--advertise-client-urls=http://127.0.0.1:${await listenOnLoopback(plain)}`,
    ],
  });
  onTestFinished(() => cluster.stop());
  const access = [`--endpoints=${cluster.endpoints[0]}`, `--cacert=${authority.caFile}`];
  const health = async (...login: string[]) =>
    JSON.stringify(await (await uiForTest(...access, ...login)).ask('health'));

  expect(await health('--user=root:secret')).toContain('it would get the login without TLS');
  expect(plainConnections).toBe(0);
  await health();
  expect(plainConnections).toBeGreaterThan(0);
});
