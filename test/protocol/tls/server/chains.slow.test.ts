import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it, onTestFinished } from 'vitest';
import { httpRequest } from '../../../../src/client/http-request.js';
import { serverCertificates } from '../../../../src/client/server-certificates.js';
import { parseCertificates } from '../../../../src/protocol/tls/key-pair.js';
import { TestAuthority } from '../../../support/certificates.js';
import { buildChildProgram } from '../../../support/child-program.js';
import { PATIENCE_MILLIS } from '../../../support/patience.js';
import { tempDir } from '../../../support/temp-dir.js';
import { pairFlags, startTls } from './world.js';

/** Less than one copy of the large certificate, of 82 kB. A leak keeps two on each side. */
const MAX_GROWTH_BYTES = 80_000;

it('closed connections leave no certificates in memory', async () => {
  const program = await buildChildProgram(join(import.meta.dirname, 'connecting-child.ts'));
  onTestFinished(() => program.remove());
  // A young generation of a fixed size does not grow in the middle of the measurement.
  const flags = ['--expose-gc', '--max-semi-space-size=1'];
  const argv = [...flags, program.path, await tempDir(), String(MAX_GROWTH_BYTES)];
  const growth: Record<string, number> = JSON.parse((await execa(process.execPath, argv)).stdout);
  expect(Object.keys(growth)).toContain('refused by the server');
  expect(Object.entries(growth).filter(([, bytes]) => !(bytes < MAX_GROWTH_BYTES))).toEqual([]);
});

it.each(['1.2', '1.3'])('both sides of TLS %s verify just what was sent', async (version) => {
  const directory = await tempDir();
  const root = new TestAuthority(directory);
  const upper = new TestAuthority(directory, 'upper', root);
  const former = new TestAuthority(directory, 'former');
  const lower = new TestAuthority(directory, 'lower', former);
  const pem = ({ caFile }: TestAuthority) => readFileSync(caFile, 'utf8');
  const [extra, revoked] = [former.issue('extra'), former.issue('revoked')];
  // From issuer to issuer, this leads to `former`, which nobody trusts.
  const others = [pem(upper), extra.certificate, pem(lower), pem(former), upper.certify(lower)];
  const chain = others.join('');
  const own = lower.issue('server');
  writeFileSync(own.certFile, own.certificate + chain);
  const etcd = await startTls([
    ...pairFlags(own),
    `--trusted-ca-file=${root.caFile}`,
    `--client-crl-file=${root.revoke('list', [revoked.serial])}`,
    `--tls-max-version=TLS${version}`,
  ]);
  onTestFinished(() => etcd.stop());
  const { certificate, key } = lower.issue('client');
  const sending = (more: string) => ({ ca: pem(root), cert: certificate + more, key });
  // With a name, the client may try the address of IPv6 first.
  const endpoint = etcd.endpoint.replace('127.0.0.1', 'localhost');
  const visit = (more: string) =>
    httpRequest(
      { endpoint, tls: sending(more), environment: {} },
      { path: '/version' },
      new AbortController().signal,
    );

  const found = await serverCertificates(endpoint, sending(chain), PATIENCE_MILLIS);
  expect(found.problem).toBeUndefined();
  expect(found.chain.map(String)).toEqual(
    parseCertificates(readFileSync(own.certFile)).map(String),
  );
  expect((await visit(chain)).status).toBe(200);
  await expect(visit(others.slice(0, -1).join(''))).rejects.toThrow();
  await expect(visit(chain + revoked.certificate)).rejects.toThrow();
  expect(etcd.rejections('client').filter((error) => /x509|revoked/.test(error))).toEqual([
    expect.stringContaining('unknown authority'),
    expect.stringMatching(/certificate serial \w+ revoked/),
  ]);
});
