import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { parseCertificate } from '../../../../src/protocol/tls/x509/certificate.js';
import {
  type CertificateRequest,
  issueCertificate,
  KeyUsage,
} from '../../../../src/protocol/tls/x509/certificate-builder.js';

const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });

function issue(fields: Partial<CertificateRequest>): Buffer {
  const name = { organization: 'etcd' };
  return issueCertificate({
    subject: name,
    publicKey,
    issuer: { name, key: privateKey },
    serial: Uint8Array.of(1),
    notBeforeMillis: Date.UTC(2020, 0, 1),
    notAfterMillis: Date.UTC(2030, 0, 1),
    isCa: true,
    keyUsage: KeyUsage.certSign,
    extendedKeyUsage: [],
    names: [],
    ...fields,
  });
}

describe('an issued certificate', () => {
  it('has a signature and names that OpenSSL understands', () => {
    const names = ['a.test', '192.0.2.1', '2001:db8::1', '::ffff:192.0.2.1'];
    const certificate = new X509Certificate(issue({ names }));
    expect(certificate.verify(publicKey)).toBe(true);
    expect(certificate.subjectAltName).toBe(
      'DNS:a.test, IP Address:192.0.2.1, IP Address:2001:DB8:0:0:0:0:0:1, IP Address:0:0:0:0:0:FFFF:C000:201',
    );
  });

  it('has a four-digit year from 2050 on, and whole seconds', () => {
    const times = {
      notBeforeMillis: Date.UTC(2049, 11, 31),
      notAfterMillis: Date.UTC(2050, 0, 1) + 5,
    };
    const text = issue(times).toString('latin1');
    expect(text).toContain('\x17\x0d491231000000Z');
    expect(text).toContain('\x18\x0f20500101000000Z');
  });

  it.each([
    ['ff01', 'ff01'],
    ['000001', '01'],
    ['000080', '80'],
  ])('with the serial number %s is valid for Go', (given, serial) => {
    expect(parseCertificate(issue({ serial: Buffer.from(given, 'hex') })).serial).toBe(serial);
  });
});
