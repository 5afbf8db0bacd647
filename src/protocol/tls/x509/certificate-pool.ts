import { type Certificate, parseCertificate, subjectOf } from './certificate.js';

/**
 * Certificates from which chains are built, indexed by subject. Certificates that are given as
 * bytes are parsed when they are first needed.
 */
export class CertificatePool {
  readonly #bySubject = new Map<string, (Buffer | Certificate)[]>();
  readonly #known = new Set<string>();

  constructor(certificates: Iterable<Buffer | Certificate> = []) {
    for (const certificate of certificates) this.#add(certificate);
  }

  get size(): number {
    return this.#known.size;
  }

  #add(certificate: Buffer | Certificate): void {
    const isRead = !Buffer.isBuffer(certificate);
    const id = (isRead ? certificate.raw : certificate).toString('latin1');
    const subject = isRead ? certificate.rawSubject : subjectOf(certificate);
    if (subject === undefined || this.#known.has(id)) return;
    this.#known.add(id);
    const key = subject.toString('latin1');
    const others = this.#bySubject.get(key);
    if (others === undefined) this.#bySubject.set(key, [certificate]);
    else others.push(certificate);
  }

  has({ raw }: Certificate): boolean {
    return this.#known.has(raw.toString('latin1'));
  }

  /** Returns the possible issuers of a certificate, the most likely one first. */
  issuersOf({ rawIssuer, authorityKeyId }: Certificate): Certificate[] {
    const found = this.#named(rawIssuer);
    const rank = ({ subjectKeyId }: Certificate): number => {
      if (subjectKeyId.equals(authorityKeyId)) return 0;
      return subjectKeyId.length === 0 || authorityKeyId.length === 0 ? 1 : 2;
    };
    return found.length < 2 ? found : found.sort((a, b) => rank(a) - rank(b));
  }

  #named(subject: Buffer): Certificate[] {
    const entries = this.#bySubject.get(subject.toString('latin1')) ?? [];
    const found: Certificate[] = [];
    for (const [at, entry] of entries.entries()) {
      const certificate = Buffer.isBuffer(entry) ? readOrSkip(entry) : entry;
      if (certificate === undefined) continue;
      entries[at] = certificate;
      found.push(certificate);
    }
    return found;
  }
}

/** Returns undefined if the certificate cannot be parsed. */
function readOrSkip(der: Buffer): Certificate | undefined {
  try {
    return parseCertificate(der);
  } catch {
    return undefined;
  }
}
