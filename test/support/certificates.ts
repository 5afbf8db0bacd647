import { createPublicKey, generateKeyPairSync, type KeyObject, randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { AsnConvert } from '@peculiar/asn1-schema';
import {
  CertificateList,
  RevokedCertificate,
  TBSCertList,
  Time,
  Version,
} from '@peculiar/asn1-x509';
import {
  ExtendedKeyUsage,
  ecKeyPem,
  issueCertificate,
  KeyUsage,
  positiveInteger,
  signatureAlgorithmOf,
  signatureOf,
  x509Name,
} from '../../src/protocol/tls/x509/certificate-builder.js';
import { pemText } from '../../src/protocol/tls/x509/pem.js';

const HOUR_MILLIS = 3_600_000;

export interface LeafOptions {
  readonly commonName?: string;
  /** Host names and addresses; default: localhost and 127.0.0.1. */
  readonly names?: readonly string[];
  /**
   * Time until the certificate expires, ms; default: one day. A negative value creates an expired
   * certificate.
   */
  readonly endsInMillis?: number;
  /** Sum of {@link KeyUsage} bits; default: digital signatures and key encipherment. */
  readonly keyUsage?: number;
  /** Default: server and client authentication. */
  readonly extendedKeyUsage?: readonly string[];
}

/** A certificate and its key, as files and as PEM text. */
export interface LeafFiles {
  readonly certFile: string;
  readonly keyFile: string;
  readonly certificate: string;
  readonly key: string;
  readonly serial: Buffer;
}

/** A certificate authority for tests. All its files are in one directory. */
export class TestAuthority {
  readonly caFile: string;
  readonly #directory: string;
  readonly #name: string;
  readonly #key: KeyObject;

  /** @param issuer signs the certificate of this authority; default: self-signed */
  constructor(
    directory: string,
    name = 'ca',
    issuer?: TestAuthority,
    lifeMillis = 48 * HOUR_MILLIS,
  ) {
    this.#directory = directory;
    this.#name = name;
    this.#key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
    this.caFile = join(directory, `${name}.pem`);
    writeFileSync(this.caFile, (issuer ?? this).certify(this, lifeMillis));
  }

  get keyText(): string {
    return ecKeyPem(this.#key);
  }

  /** Returns a certificate for an authority, in PEM. One with two issuers is cross-signed. */
  certify(authority: TestAuthority, lifeMillis = 48 * HOUR_MILLIS): string {
    const certificate = issueCertificate({
      subject: { commonName: authority.#name },
      publicKey: createPublicKey(authority.#key),
      issuer: { name: { commonName: this.#name }, key: this.#key },
      serial: newSerial(),
      notBeforeMillis: Date.now() - HOUR_MILLIS,
      notAfterMillis: Date.now() + lifeMillis,
      isCa: true,
      keyUsage: KeyUsage.certSign | KeyUsage.crlSign,
      extendedKeyUsage: [],
      names: [],
    });
    return pemText('CERTIFICATE', certificate);
  }

  /** Issues a certificate for servers and clients and writes `<file>.pem` and `<file>-key.pem`. */
  issue(file: string, options: LeafOptions = {}): LeafFiles {
    const { commonName, names = ['localhost', '127.0.0.1'] } = options;
    const pair = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const serial = newSerial();
    const notAfterMillis = Date.now() + (options.endsInMillis ?? 24 * HOUR_MILLIS);
    const certificate = issueCertificate({
      subject: commonName === undefined ? { organization: file } : { commonName },
      publicKey: pair.publicKey,
      issuer: { name: { commonName: this.#name }, key: this.#key },
      serial,
      notBeforeMillis: Math.min(Date.now(), notAfterMillis) - HOUR_MILLIS,
      notAfterMillis,
      isCa: false,
      keyUsage: options.keyUsage ?? KeyUsage.digitalSignature | KeyUsage.keyEncipherment,
      extendedKeyUsage: options.extendedKeyUsage ?? [
        ExtendedKeyUsage.serverAuth,
        ExtendedKeyUsage.clientAuth,
      ],
      names,
    });
    const files = {
      certFile: join(this.#directory, `${file}.pem`),
      keyFile: join(this.#directory, `${file}-key.pem`),
      certificate: pemText('CERTIFICATE', certificate),
      key: ecKeyPem(pair.privateKey),
    };
    writeFileSync(files.certFile, files.certificate);
    writeFileSync(files.keyFile, files.key);
    return { ...files, serial };
  }

  /** Writes a certificate revocation list in DER format and returns its path. */
  revoke(file: string, serials: readonly Buffer[]): string {
    const path = join(this.#directory, file);
    const thisUpdate = new Time(Date.now() - HOUR_MILLIS);
    const revokedCertificates = serials.map(
      (serial) =>
        new RevokedCertificate({
          userCertificate: positiveInteger(serial),
          revocationDate: thisUpdate,
        }),
    );
    const tbsCertList = new TBSCertList({
      version: Version.v2,
      signature: signatureAlgorithmOf(this.#key),
      issuer: x509Name({ commonName: this.#name }),
      thisUpdate,
      nextUpdate: new Time(Date.now() + 24 * HOUR_MILLIS),
      ...(serials.length === 0 ? {} : { revokedCertificates }),
    });
    const list = new CertificateList({
      tbsCertList,
      signatureAlgorithm: signatureAlgorithmOf(this.#key),
      signature: signatureOf(tbsCertList, this.#key),
    });
    writeFileSync(path, Buffer.from(AsnConvert.serialize(list)));
    return path;
  }
}

/** Returns a random serial number. It must be positive and must not start with a zero byte. */
function newSerial(): Buffer {
  const serial = randomBytes(16);
  serial[0] = 0x7a;
  return serial;
}
