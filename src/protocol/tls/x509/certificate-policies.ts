import { DerReader, DerTag, objectIdentifierText } from './der.js';

/** The policies of a certificate and the rules for the certificates below it. */
export interface CertificatePolicies {
  /** Object identifiers of the policies. */
  readonly policies: readonly string[];
  /** Each pair contains a policy of the issuer and the equivalent policy of the subject. */
  readonly policyMappings: readonly (readonly [string, string])[];
  /**
   * This field and the next two each give the number of further certificates after which a rule
   * applies. A field is undefined if this certificate does not set its rule.
   */
  readonly requireExplicitPolicy: number | undefined;
  readonly inhibitPolicyMapping: number | undefined;
  readonly inhibitAnyPolicy: number | undefined;
}

/**
 * Parses the certificate policies extension.
 *
 * @throws Error with Go's text
 */
export function parsePolicies(value: Buffer): string[] {
  const problem = 'x509: invalid certificate policies';
  const policies = sequences(value, problem).map((fields) => identifier(fields, problem));
  if (new Set(policies).size < policies.length) throw new Error(problem);
  return policies;
}

/** @throws Error with Go's text */
export function parsePolicyMappings(value: Buffer): [string, string][] {
  const problem = 'x509: invalid policy mappings extension';
  return sequences(value, problem).map((fields) => [
    identifier(fields, problem),
    identifier(fields, problem),
  ]);
}

/** @throws Error with Go's text */
export function parsePolicyConstraints(
  value: Buffer,
): Pick<CertificatePolicies, 'requireExplicitPolicy' | 'inhibitPolicyMapping'> {
  const problem = 'x509: invalid policy constraints extension';
  const fields = new DerReader(new DerReader(value).need(DerTag.sequence, problem).contents);
  return {
    requireExplicitPolicy: fields.isNext(0x80) ? count(fields, 0x80, problem) : undefined,
    inhibitPolicyMapping: fields.isNext(0x81) ? count(fields, 0x81, problem) : undefined,
  };
}

/** @throws Error with Go's text */
export function parseInhibitAnyPolicy(value: Buffer): number {
  return count(new DerReader(value), DerTag.integer, 'x509: invalid inhibit any policy extension');
}

function sequences(value: Buffer, problem: string): DerReader[] {
  const list = new DerReader(new DerReader(value).need(DerTag.sequence, problem).contents);
  const found: DerReader[] = [];
  while (!list.isEmpty) found.push(new DerReader(list.need(DerTag.sequence, problem).contents));
  return found;
}

function identifier(fields: DerReader, problem: string): string {
  const text = objectIdentifierText(fields.need(DerTag.objectIdentifier, problem).contents);
  if (text === undefined) throw new Error(problem);
  return text;
}

function count(fields: DerReader, tag: number, problem: string): number {
  const { contents } = fields.need(tag, problem);
  if (contents.length === 0 || contents.length > 6) throw new Error(problem);
  return contents.readIntBE(0, contents.length);
}
