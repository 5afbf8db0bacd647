import { generateKeyPair } from 'node:crypto';
import { promisify } from 'node:util';
import type { Logger } from '../../../base/logger.js';
import { DAY } from '../../../base/period.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { replaceFile } from '../../../base/platform/files/whole-file.js';
import type { Random } from '../../../base/platform/random/random.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { pemText } from '../x509/pem.js';

const MILLIS_PER_YEAR = 365 * DAY;
const SERIAL_BYTES = 16;

export interface SelfSignedOptions {
  /** Directory of the key pair, for example `<data-dir>/fixtures/client`. */
  readonly directory: string;
  /** Host names and addresses for which the certificate is valid. */
  readonly hosts: readonly string[];
  readonly validYears: number;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Paths of a certificate and its key. */
export interface PairFiles {
  readonly certFile: string;
  readonly keyFile: string;
}

/**
 * Returns the files of the key pair for auto-TLS. An existing pair in `directory` is reused, even
 * if it has expired; if there is no pair, a new one is generated.
 * @throws Error with etcd's text if the validity period is 0
 */
export async function selfSignedPair(options: SelfSignedOptions): Promise<PairFiles> {
  const { directory, fs, logger, validYears } = options;
  if (validYears === 0) {
    throw new Error('selfSignedCertValidity is invalid,it should be greater than 0');
  }
  const files = { certFile: `${directory}/cert.pem`, keyFile: `${directory}/key.pem` };
  await fs.makeDirectory(directory, { recursive: true, mode: 0o700 });
  const found = await Promise.all([fs.stat(files.certFile), fs.stat(files.keyFile)]);
  if (found.every((file) => file !== undefined)) return files;
  const notAfterMillis = options.clock.wallMillis() + validYears * MILLIS_PER_YEAR;
  logger.warn('automatically generate certificates', {
    'certificate-validity-bound-not-after': new Date(notAfterMillis).toISOString(),
  });
  const { certificate, key } = await generate(options, notAfterMillis);
  await replaceFile(fs, files.certFile, certificate, { sharedMode: 0o644 });
  logger.info('created cert file', { path: files.certFile });
  await replaceFile(fs, files.keyFile, key);
  logger.info('created key file', { path: files.keyFile });
  return files;
}

async function generate({ hosts, clock, random }: SelfSignedOptions, notAfterMillis: number) {
  // The ASN.1 library is loaded only to create a certificate.
  const { ExtendedKeyUsage, ecKeyPem, issueCertificate, KeyUsage } = await import(
    '../x509/certificate-builder.js'
  );
  const pair = await promisify(generateKeyPair)('ec', { namedCurve: 'P-521' });
  const name = { organization: 'etcd' };
  const certificate = issueCertificate({
    subject: name,
    publicKey: pair.publicKey,
    issuer: { name, key: pair.privateKey },
    serial: random.bytes(SERIAL_BYTES),
    notBeforeMillis: clock.wallMillis(),
    notAfterMillis,
    isCa: true,
    keyUsage:
      KeyUsage.keyEncipherment | KeyUsage.digitalSignature | KeyUsage.certSign | KeyUsage.crlSign,
    extendedKeyUsage: [ExtendedKeyUsage.serverAuth],
    names: [...new Set(hosts)],
  });
  return {
    certificate: Buffer.from(pemText('CERTIFICATE', certificate)),
    key: Buffer.from(ecKeyPem(pair.privateKey)),
  };
}
