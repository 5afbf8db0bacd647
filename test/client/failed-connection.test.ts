import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { diagnosisText } from '../../src/client/diagnosis.js';
import { diagnoseFailure } from '../../src/client/failed-connection.js';
import { parseCertificate } from '../../src/protocol/tls/x509/certificate.js';
import { pemBlocks } from '../../src/protocol/tls/x509/pem.js';
import { parseTrustedCertificates } from '../../src/protocol/tls/x509/trusted-certificates.js';
import {
  CertificatePurpose,
  verifyCertificate,
} from '../../src/protocol/tls/x509/verify-certificate.js';
import { TestAuthority } from '../support/certificates.js';
import { tempDir } from '../support/temp-dir.js';

it.each([
  ['ENOTFOUND', 'dns', 'h:1: no such host (check the name in --endpoints)'],
  ['EAI_AGAIN', 'dns', 'h:1: name resolution failed (is DNS reachable?)'],
  ['EHOSTUNREACH', 'tcp', 'h:1: no route to host'],
  [
    'ERR_SSL_TLSV1_ALERT_UNKNOWN_CA',
    'tls',
    'h:1: the server does not trust our client certificate (use --cert and --key with a certificate that a CA in --trusted-ca-file of the server has signed)',
  ],
  [
    'ERR_SSL_SSL/TLS_ALERT_BAD_CERTIFICATE',
    'tls',
    'h:1: the server wants a client certificate that it trusts (give --cert and --key)',
  ],
])('diagnoses %s', (code, layer, text) => {
  const diagnosis = diagnoseFailure('h:1', 'tcp', Object.assign(new Error('x'), { code }));
  expect(diagnosis.layer).toBe(layer);
  expect(diagnosisText(diagnosis)).toBe(text);
});

it('uses the stage and the message of an unknown error', () => {
  expect(diagnosisText(diagnoseFailure('h:1', 'tls', new Error('odd')))).toBe('h:1: odd');
  expect(diagnoseFailure('h:1', 'http2', undefined).layer).toBe('http2');
});

it('distinguishes a rejected client certificate from a missing one', () => {
  const error = Object.assign(new Error('x'), { code: 'ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE' });
  const problem = (hasCertificate: boolean): string =>
    diagnoseFailure('h:1', 'http2', error, { secure: true, hasCertificate }).problem;
  expect(problem(false)).toBe('the server wants a client certificate that it trusts');
  expect(problem(true)).toBe('the server does not accept our client certificate');
});

it('lists the names that a certificate is valid for', async () => {
  const directory = await tempDir();
  const authority = new TestAuthority(directory);
  const problem = (names: readonly string[]): string => {
    const [block] = pemBlocks(
      Buffer.from(authority.issue('leaf', { commonName: 'h', names }).certificate),
    );
    if (block === undefined) throw new Error('no certificate');
    const verify = (): void =>
      verifyCertificate(parseCertificate(block.bytes), [], {
        roots: parseTrustedCertificates(readFileSync(authority.caFile)).pool,
        purpose: CertificatePurpose.server,
        host: 'h',
        nowMillis: Date.now(),
      });
    try {
      verify();
    } catch (error) {
      return diagnoseFailure('h:1', 'tls', error instanceof Error ? error : undefined).problem;
    }
    return 'none';
  };
  expect(problem(['h'])).toBe('none');
  expect(problem(['a', '127.0.0.1'])).toBe(
    "the server's certificate is not valid for h, only for DNS:a, IP Address:127.0.0.1",
  );
  expect(problem([])).toBe(
    "the server's certificate is not valid for h: it names no host except in the common name, which is ignored",
  );
});

it.each([
  [false, 'it may require a client certificate: give --cert and --key'],
  [true, 'it may not accept our client certificate: see --cert and --key'],
])(
  'suggests why a server closes the connection after the handshake (certificate given: %s)',
  (given, hint) => {
    const diagnosis = diagnoseFailure('h:1', 'http2', undefined, {
      secure: true,
      hasCertificate: given,
    });
    expect(diagnosis).toMatchObject({ layer: 'tls', hint });
  },
);
