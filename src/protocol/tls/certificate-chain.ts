import type { X509Certificate } from 'node:crypto';
import { type CertificateFacts, certificateFacts } from './certificate-facts.js';

/*
 * A certificate is accepted only while each authority on its way to a trusted one is valid too. This
 * finds that way whatever the dates are, so that the drill and `doctor` can say what expires first.
 */

/** Bounds the search, since the certificates may come from a server that is not verified. */
const MAX_CANDIDATES = 100;

/** A symbol, so that the facts can still be written as JSON. */
const PARSED = Symbol('parsed certificate');

export interface ChainFacts extends CertificateFacts {
  /** The further certificates that its owner sends with it. */
  readonly sent?: readonly ChainFacts[];
  readonly [PARSED]?: X509Certificate;
}

export interface Chain {
  /** The issuer of the certificate, then the issuer of that, and so on. */
  readonly authorities: readonly ChainFacts[];
  /** Whether the last of them is trusted. Otherwise, whoever verifies it may need only the first few. */
  readonly isAnchored: boolean;
}

export function chainFacts(
  certificate: X509Certificate,
  nowMillis: number,
  sent: readonly X509Certificate[] = [],
): ChainFacts {
  return {
    ...certificateFacts(certificate, nowMillis),
    ...(sent.length > 0 && { sent: sent.map((each) => chainFacts(each, nowMillis)) }),
    [PARSED]: certificate,
  };
}

/**
 * Returns a chain for each file that trusts a certificate. Each verifier has its own file, so a renewed
 * authority in one does not help the others. If none trusts it, returns as much as was sent.
 */
export function chainsOf(
  certificate: ChainFacts,
  trustFiles: readonly (readonly ChainFacts[])[],
): Chain[] {
  const anchored = trustFiles
    .map((trusted) => longestLasting(certificate, trusted))
    .filter(({ isAnchored }) => isAnchored);
  return anchored.length > 0 ? anchored : [longestLasting(certificate, [])];
}

/** As in Go, a chain may end at any trusted certificate, and take those that were sent in any order. */
function longestLasting(certificate: ChainFacts, trusted: readonly ChainFacts[]): Chain {
  if (trusted.some(({ fingerprint }) => fingerprint === certificate.fingerprint))
    return { authorities: [], isAnchored: true };
  // A root that is sent along proves nothing: the other side uses its own copy.
  const sent = (certificate.sent ?? []).filter(({ subject, issuer }) => subject !== issuer);
  let candidates = 0;
  const above = (last: ChainFacts, unused: readonly ChainFacts[]): Chain => {
    const isIssuer = (each: ChainFacts): boolean =>
      each.subject === last.issuer && candidates++ < MAX_CANDIDATES && hasSigned(each, last);
    const direct = trusted
      .filter(isIssuer)
      .map((each): Chain => ({ authorities: [each], isAnchored: true }));
    const indirect = unused.filter(isIssuer).map((each): Chain => {
      const others = unused.filter((other) => other !== each);
      const { authorities, isAnchored } = above(each, others);
      return { authorities: [each, ...authorities], isAnchored };
    });
    const [best] = [...direct, ...indirect].sort(
      (a, b) => Number(b.isAnchored) - Number(a.isAnchored) || endOf(b) - endOf(a),
    );
    return best ?? { authorities: [], isAnchored: false };
  };
  return above(certificate, sent);
}

/** Whether nobody who is known to verify the chain can do without this authority of it. */
export function dependsOn({ authorities, isAnchored }: Chain, authority: ChainFacts): boolean {
  return isAnchored || authority === authorities[0];
}

/** Two authorities may have one name. Facts that were read from JSON can only go by that. */
function hasSigned(authority: ChainFacts, certificate: ChainFacts): boolean {
  const key = authority[PARSED]?.publicKey;
  return key === undefined || (certificate[PARSED]?.verify(key) ?? true);
}

function endOf({ authorities }: Chain): number {
  return Math.min(...authorities.map(({ notAfter }) => Date.parse(notAfter)));
}
