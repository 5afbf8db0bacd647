import { quoteGo } from '../../../base/go-format.js';
import type { Certificate } from './certificate.js';
import { CertificatePool } from './certificate-pool.js';
import { hostProblem } from './host-name.js';
import { nameConstraintProblem } from './name-constraint-check.js';
import { hasValidPolicies } from './policy-check.js';
import { signatureProblem } from './signature.js';

/**
 * Maximum number of signatures checked for one certificate. A higher number indicates an attack.
 */
const MAX_SIGNATURE_CHECKS = 100;

/** Object identifiers of the purposes that a certificate can be checked for. */
export const CertificatePurpose = {
  server: '1.3.6.1.5.5.7.3.1',
  client: '1.3.6.1.5.5.7.3.2',
} as const;

const ANY_PURPOSE = '2.5.29.37.0';

/** The reason why a certificate is not accepted, in machine-readable form. */
export type CertificateFault =
  'unknown-authority' | 'self-signed' | 'expired' | 'not-yet-valid' | 'host' | 'purpose' | 'other';

/** Thrown if a certificate is not accepted. The message is the same as in Go's crypto/tls. */
export class CertificateError extends Error {
  override readonly name = 'CertificateError';
  readonly fault: CertificateFault;

  /** The message without the prefix that crypto/tls adds. */
  readonly reason: string;
  /** The rejected certificate, if known. */
  certificate: Certificate | undefined;
  /** The name or address for which the certificate had to be valid. */
  host: string | undefined;

  constructor(fault: CertificateFault, reason: string) {
    super(`tls: failed to verify certificate: ${reason}`);
    this.fault = fault;
    this.reason = reason;
  }
}

/** The requirements for a certificate. */
export interface CertificateDemands {
  /** Every certificate in this pool is trusted, even if it is not self-signed. */
  readonly roots: CertificatePool;
  readonly purpose: (typeof CertificatePurpose)[keyof typeof CertificatePurpose];
  /** The name or address for which the certificate must be valid; undefined: any. */
  readonly host?: string | undefined;
  readonly nowMillis: number;
}

/**
 * Verifies a certificate by the rules of Go's crypto/x509. They differ from OpenSSL's rules in
 * three ways. A chain can end at any trusted certificate, the key usage of the leaf is ignored, and
 * the common name is not used as a host name.
 *
 * @param leaf the certificate to verify
 * @param others further certificates that the other side sent, in any order
 * @throws CertificateError
 */
export function verifyCertificate(
  leaf: Certificate,
  others: readonly Certificate[],
  demands: CertificateDemands,
): void {
  try {
    verify(leaf, others, demands);
  } catch (error) {
    if (error instanceof CertificateError) {
      error.certificate = leaf;
      error.host = demands.host;
    }
    throw error;
  }
}

function verify(
  leaf: Certificate,
  others: readonly Certificate[],
  demands: CertificateDemands,
): void {
  const { roots, purpose, host, nowMillis } = demands;
  const problem = validityProblem(leaf, nowMillis);
  if (problem !== undefined) throw problem;
  const wrongHost = host === undefined ? undefined : hostProblem(leaf, host);
  if (wrongHost !== undefined) throw new CertificateError('host', wrongHost);
  const chains = roots.has(leaf)
    ? [[leaf]]
    : new ChainSearch(roots, new CertificatePool(others), nowMillis).from(leaf);
  let firstName: string | undefined;
  let withoutPolicy = 0;
  for (const chain of chains) {
    if (!hasValidPolicies(chain)) {
      withoutPolicy++;
      continue;
    }
    if (!isForPurpose(chain, purpose)) continue;
    const wrongName = nameConstraintProblem(chain);
    if (wrongName === undefined) return;
    firstName ??= wrongName;
  }
  if (firstName !== undefined) {
    throw new CertificateError(
      'other',
      `x509: a root or intermediate certificate is not authorized to sign for this name: ${firstName}`,
    );
  }
  if (withoutPolicy === 0) {
    throw new CertificateError('purpose', 'x509: certificate specifies an incompatible key usage');
  }
  const forOthers = chains.length - withoutPolicy;
  const details = [
    ...(forOthers > 0 ? [`${forOthers} candidate chains with incompatible key usage`] : []),
    `${withoutPolicy} candidate chains with invalid policies`,
  ];
  throw new CertificateError('other', `x509: no valid chains built: ${details.join(', ')}`);
}

/** Checks a single certificate: its validity period and unsupported critical extensions. */
function validityProblem(
  certificate: Certificate,
  nowMillis: number,
): CertificateError | undefined {
  if (certificate.hasUnhandledCritical) {
    return new CertificateError('other', 'x509: unhandled critical extension');
  }
  const { notBeforeMillis, notAfterMillis } = certificate;
  const isEarly = nowMillis < notBeforeMillis;
  if (!isEarly && nowMillis <= notAfterMillis) return undefined;
  const now = timeText(nowMillis);
  const detail = isEarly
    ? `current time ${now} is before ${timeText(notBeforeMillis)}`
    : `current time ${now} is after ${timeText(notAfterMillis)}`;
  return new CertificateError(
    isEarly ? 'not-yet-valid' : 'expired',
    `x509: certificate has expired or is not yet valid: ${detail}`,
  );
}

function timeText(millis: number): string {
  return new Date(millis).toISOString().replace(/\.\d+Z$/, 'Z');
}

/**
 * Whether all certificates of a chain allow the purpose. A certificate that lists no purposes
 * allows every purpose. The key usage extension is ignored, because it is wrong in too many
 * certificates.
 */
function isForPurpose(chain: readonly Certificate[], purpose: string): boolean {
  return chain.every(
    ({ extendedKeyUsages: usages }) =>
      usages.length === 0 || usages.includes(purpose) || usages.includes(ANY_PURPOSE),
  );
}

/** Searches for chains from a leaf to trusted certificates. */
class ChainSearch {
  readonly #roots: CertificatePool;
  readonly #others: CertificatePool;
  readonly #nowMillis: number;
  #checks = 0;

  constructor(roots: CertificatePool, others: CertificatePool, nowMillis: number) {
    this.#roots = roots;
    this.#others = others;
    this.#nowMillis = nowMillis;
  }

  /**
   * Returns all chains.
   *
   * @throws CertificateError if there is no chain
   */
  from(leaf: Certificate): Certificate[][] {
    const found = this.#extend([leaf], leaf);
    if (Array.isArray(found)) return found;
    throw found;
  }

  #extend(chain: readonly Certificate[], last: Certificate): Certificate[][] | CertificateError {
    const chains: Certificate[][] = [];
    let hint = '';
    let failure: CertificateError | undefined;
    const consider = (candidate: Certificate, isRoot: boolean): void => {
      if (candidate.publicKey.kind === 'other') return;
      if (chain.some((earlier) => isSameAuthority(earlier, candidate))) return;
      const unsigned = signatureProblem(last, candidate);
      // If an authority signed the certificate but must not be used, that reason becomes the error,
      // as in Go. A signature problem only appears as a hint in the error message.
      if (unsigned === undefined) failure = this.#authorityProblem(candidate, chain, isRoot);
      const problem = unsigned ?? failure?.reason;
      if (problem !== undefined) {
        hint ||= ` (possibly because of ${quoteGo(problem)} while trying to verify candidate authority certificate ${quoteGo(nameOf(candidate))})`;
        return;
      }
      if (isRoot) {
        chains.push([...chain, candidate]);
        return;
      }
      const longer = this.#extend([...chain, candidate], candidate);
      if (Array.isArray(longer)) chains.push(...longer);
      else failure = longer;
    };
    for (const [pool, isRoot] of [
      [this.#roots, true],
      [this.#others, false],
    ] as const) {
      for (const candidate of pool.issuersOf(last)) {
        this.#checks++;
        if (this.#checks > MAX_SIGNATURE_CHECKS) {
          failure = new CertificateError(
            'other',
            'x509: signature check attempts limit reached while verifying certificate chain',
          );
          return chains.length > 0 ? chains : failure;
        }
        consider(candidate, isRoot);
      }
    }
    if (chains.length > 0) return chains;
    if (failure !== undefined) return failure;
    const isSelfSigned = chain.length === 1 && last.rawIssuer.equals(last.rawSubject);
    return new CertificateError(
      isSelfSigned ? 'self-signed' : 'unknown-authority',
      `x509: certificate signed by unknown authority${hint}`,
    );
  }

  /** Returns why a certificate may not be the next authority in a chain. */
  #authorityProblem(
    candidate: Certificate,
    chain: readonly Certificate[],
    isRoot: boolean,
  ): CertificateError | undefined {
    const problem = validityProblem(candidate, this.#nowMillis);
    if (problem !== undefined) return problem;
    if (!isRoot && candidate.isCa !== true) {
      return new CertificateError(
        'other',
        'x509: certificate is not authorized to sign other certificates',
      );
    }
    const { maxPathLength } = candidate;
    if (maxPathLength < 0 || chain.length - 1 <= maxPathLength) return undefined;
    return new CertificateError('other', 'x509: too many intermediates for path length constraint');
  }
}

/**
 * Whether two certificates belong to the same authority. Cross-signed certificates of one authority
 * would otherwise create loops.
 */
function isSameAuthority(a: Certificate, b: Certificate): boolean {
  if (!a.rawSubject.equals(b.rawSubject) || !a.publicKey.raw.equals(b.publicKey.raw)) return false;
  const [names, others] = [a.rawAlternativeNames, b.rawAlternativeNames];
  return names === undefined || others === undefined ? names === others : names.equals(others);
}

function nameOf({ subject, serial }: Certificate): string {
  return subject.commonName || subject.organization || `serial:${BigInt(`0x${serial || '0'}`)}`;
}
