import type { Certificate } from './certificate.js';
import type { CertificatePolicies } from './certificate-policies.js';

const ANY_POLICY = '2.5.29.32.0';

/**
 * Whether a chain satisfies the policy requirements of its authorities (RFC 5280, section 6.1, and
 * RFC 9618). If an authority requires an explicit policy, the certificates must have a policy in
 * common.
 *
 * @param chain from the leaf to the root; the root's own policies are ignored
 */
export function hasValidPolicies(chain: readonly Certificate[]): boolean {
  const below = chain.slice(0, -1).reverse();
  const [leaf] = chain;
  let explicit = below.length + 1;
  let mapping = explicit;
  let any = explicit;
  /**
   * The policies allowed for the next certificate, or undefined after a certificate without
   * policies.
   */
  let allowed: ReadonlySet<string> | undefined = new Set([ANY_POLICY]);
  for (const certificate of below) {
    const isLeaf = certificate === leaf;
    const isSelfIssued = certificate.rawIssuer.equals(certificate.rawSubject);
    if (certificate.policies.length === 0) allowed = undefined;
    if (allowed === undefined && explicit === 0) return false;
    if (allowed !== undefined) {
      const isAnyValid = any > 0 || (!isLeaf && isSelfIssued);
      allowed = common(certificate.policies, allowed, isAnyValid);
      if (!isLeaf) allowed = mapped(allowed, certificate.policyMappings, mapping > 0);
    }
    if (isLeaf) break;
    const step = isSelfIssued ? 0 : 1;
    explicit = next(explicit, step, certificate.requireExplicitPolicy);
    mapping = next(mapping, step, certificate.inhibitPolicyMapping);
    any = next(any, step, certificate.inhibitAnyPolicy);
  }
  const isRequired = explicit <= 1 || leaf?.requireExplicitPolicy === 0;
  return below.length === 0 || !isRequired || (allowed !== undefined && allowed.size > 0);
}

function next(current: number, step: number, limit: number | undefined): number {
  return Math.min(Math.max(current - step, 0), limit ?? Number.POSITIVE_INFINITY);
}

function common(
  policies: readonly string[],
  allowed: ReadonlySet<string>,
  isAnyValid: boolean,
): ReadonlySet<string> {
  const named = policies.filter(
    (policy) => policy !== ANY_POLICY && (allowed.has(policy) || allowed.has(ANY_POLICY)),
  );
  return new Set(policies.includes(ANY_POLICY) && isAnyValid ? [...named, ...allowed] : named);
}

/** Replaces the issuer's policies with the subject's equivalent policies. */
function mapped(
  allowed: ReadonlySet<string>,
  mappings: CertificatePolicies['policyMappings'],
  isMappingValid: boolean,
): ReadonlySet<string> {
  const replaced = new Set(mappings.map(([issuer]) => issuer));
  const kept = [...allowed].filter((policy) => !replaced.has(policy));
  const added = mappings
    .filter(([issuer]) => isMappingValid && (allowed.has(issuer) || allowed.has(ANY_POLICY)))
    .map(([, subject]) => subject);
  return new Set([...kept, ...added]);
}
