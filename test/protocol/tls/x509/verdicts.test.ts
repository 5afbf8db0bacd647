import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { loadKeyPair } from '../../../../src/protocol/tls/key-pair.js';
import { parseCertificate } from '../../../../src/protocol/tls/x509/certificate.js';
import { pemBlocks } from '../../../../src/protocol/tls/x509/pem.js';
import { parseTrustedCertificates } from '../../../../src/protocol/tls/x509/trusted-certificates.js';
import {
  CertificateError,
  CertificatePurpose,
  verifyCertificate,
} from '../../../../src/protocol/tls/x509/verify-certificate.js';

/** The result of verifying an openssl-generated certificate with Go; see recording/record.sh. */
interface Verdict {
  readonly name: string;
  /** PEM text. In a key-pair case, this holds the certificate file. */
  readonly chain: string;
  /** PEM text. In a key-pair case, this holds the key file. */
  readonly roots: string;
  readonly host: string;
  readonly purpose: 'server' | 'client' | 'pair';
  readonly time: string;
  /** Empty if the certificate was accepted. */
  readonly error: string;
}

const VERDICTS: readonly Verdict[] = JSON.parse(
  readFileSync(new URL('./verdicts.json', import.meta.url), 'utf8'),
);

/** Returns our error message, or an empty string if the certificate is accepted. */
function judge({ chain, roots, host, purpose, time }: Verdict): string {
  try {
    if (purpose === 'pair') {
      loadKeyPair(Buffer.from(chain), Buffer.from(roots));
      return '';
    }
    const { pool } = parseTrustedCertificates(roots);
    const [leaf, ...others] = pemBlocks(Buffer.from(chain)).map(({ bytes }) =>
      parseCertificate(bytes),
    );
    if (leaf === undefined) throw new Error('no certificate');
    verifyCertificate(leaf, others, {
      roots: pool,
      purpose: CertificatePurpose[purpose],
      host: host === '' ? undefined : host,
      nowMillis: Date.parse(time),
    });
    return '';
  } catch (error) {
    if (error instanceof CertificateError) return error.reason;
    return error instanceof Error ? error.message : String(error);
  }
}

describe('certificates are verified as in Go', () => {
  it('there are enough recorded cases', () => {
    expect(VERDICTS.length).toBeGreaterThan(150);
    expect(VERDICTS.some(({ error }) => error === '')).toBe(true);
  });

  it.each(VERDICTS.map((verdict) => [verdict.name, verdict] as const))('%s', (_name, verdict) => {
    const ours = judge(verdict);
    // Our message also contains the reason why the key cannot be read.
    expect(ours.replace(/: it is protected by a passphrase.*/, '')).toBe(verdict.error);
  });
});

it('a key with a passphrase is rejected, and the error mentions the passphrase', () => {
  const locked = VERDICTS.filter(({ name }) => name.includes('passphrase'));
  expect(locked).toHaveLength(2);
  for (const verdict of locked) expect(judge(verdict)).toContain('protected by a passphrase');
});
