import { X509Certificate } from 'node:crypto';
import { expect, it } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { parseCertificates } from '../../../../src/protocol/tls/key-pair.js';
import { recallCertificate } from '../../../../src/protocol/tls/x509/certificate-cache.js';
import { TestAuthority } from '../../../support/certificates.js';
import { tempDir } from '../../../support/temp-dir.js';

it('keeps many usual certificates, but only a few large ones', async () => {
  const authority = new TestAuthority(await tempDir());
  /** Returns a function that recalls the certificate, or one with another end of its signature. */
  const issue = (names: string[]) => {
    const [issued] = parseCertificates(Buffer.from(authority.issue('any', { names }).certificate));
    const start = issued?.raw.subarray(0, -1) ?? Buffer.alloc(0);
    return (end: number) => recallCertificate(Buffer.concat([start, Buffer.from([end])]));
  };
  const [usual, large] = [issue(['localhost']), issue(['x'.repeat(60_000)])];
  const first = usual(0);
  for (let end = 1; end < 200; end++) usual(end);
  expect(usual(0)).toBe(first);
  for (let end = 0; end < 20; end++) large(end);
  expect(usual(0)).not.toBe(first);
});

it('keeps none of the memory around a certificate', async () => {
  const { certificate } = new TestAuthority(await tempDir()).issue('any');
  const [{ raw } = expect.unreachable()] = parseCertificates(Buffer.from(certificate));
  const inPool = Buffer.concat([raw], 64 * 1024).subarray(0, raw.length);
  expect(recallCertificate(inPool).raw.buffer.byteLength).toBe(raw.length);
});

it('drops an old certificate for a new one, but keeps a recent one', async () => {
  const authority = new TestAuthority(await tempDir());
  const issue = () => new X509Certificate(authority.issue('any').certificate).raw;
  const minute = (count: number) => nodeClock.monotonicMillis() + count * 60_000;
  const [old, recent] = [issue(), issue()];
  const first = [recallCertificate(old, minute(0)), recallCertificate(recent, minute(2))];
  recallCertificate(issue(), minute(6));
  expect(recallCertificate(recent, minute(6))).toBe(first[1]);
  expect(recallCertificate(old, minute(6))).not.toBe(first[0]);
});
