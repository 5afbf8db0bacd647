import { AsnConvert } from '@peculiar/asn1-schema';
import { GeneralName, GeneralSubtree, GeneralSubtrees, NameConstraints } from '@peculiar/asn1-x509';
import { describe, expect, it } from 'vitest';
import type { Certificate } from '../../../../src/protocol/tls/x509/certificate.js';
import { nameConstraintProblem } from '../../../../src/protocol/tls/x509/name-constraint-check.js';
import { parseNameConstraints } from '../../../../src/protocol/tls/x509/name-constraints.js';

const FIELDS = { rfc822Name: 'rfc822Name', dnsName: 'dNSName', URI: 'uniformResourceIdentifier' };
type Kind = keyof typeof FIELDS;

/** Parses an extension that permits only the given name. */
function permit(kind: Kind, text: string) {
  const base = new GeneralName({ [FIELDS[kind]]: text });
  const permittedSubtrees = new GeneralSubtrees([new GeneralSubtree({ base })]);
  const encoded = AsnConvert.serialize(new NameConstraints({ permittedSubtrees }));
  return parseNameConstraints(Buffer.from(encoded));
}

describe('name constraints are read as in Go', () => {
  it.each<[Kind, string]>([
    ['dnsName', ''],
    ['dnsName', 'a.test'],
    ['dnsName', '.a.test'],
    ['dnsName', '*.a_b.test'],
    ['URI', '.a.test'],
    ['rfc822Name', 'a.test'],
    ['rfc822Name', '.a.test'],
    ['rfc822Name', 'x.y@a.test'],
    ['rfc822Name', 'x@'],
    ['rfc822Name', 'x@y@a.test'],
    ['rfc822Name', '"x y"@a.test'],
    ['rfc822Name', 'x\\@y@a.test'],
  ])('%s %j is accepted', (kind, text) => {
    const { dns, uri, email } = permit(kind, text).permitted;
    expect([...dns, ...uri, ...email]).toEqual([text]);
  });

  it.each<[Kind, string]>([
    ['dnsName', '.'],
    ['dnsName', '..a.test'],
    ['dnsName', 'a.test.'],
    ['dnsName', 'a..test'],
    ['dnsName', 'a b.test'],
    ['dnsName', 'a b..test'],
    ['dnsName', 'a\n..test'],
    ['URI', 'a b..test'],
    ['rfc822Name', 'a b..test'],
    ['rfc822Name', '@a.test'],
    ['rfc822Name', 'x@.a.test'],
    ['rfc822Name', 'x y@a.test'],
    ['rfc822Name', '.x@a.test'],
    ['rfc822Name', 'x..y@a.test'],
    ['rfc822Name', '"x@a.test'],
  ])('%s %j is refused', (kind, text) => {
    const quoted = JSON.stringify(text);
    expect(() => permit(kind, text)).toThrow(
      new Error(`x509: failed to parse ${kind} constraint ${quoted}`),
    );
  });

  it('an IP address is not a valid URI constraint', () => {
    expect(() => permit('URI', '10.0.0.1')).toThrow(
      new Error('x509: failed to parse URI constraint "10.0.0.1": cannot be IP address'),
    );
  });
});

describe('email addresses are checked against constraints as in Go', () => {
  it.each([
    ['good.test', 'x@good.test', ''],
    ['good.test', 'x@GOOD.test', ''],
    ['good.test', 'x@a.good.test', ''],
    ['good.test', 'x@y@good.test', '"x@y@good.test" is not permitted by any constraint'],
    ['x@good.test', 'x@Good.test', ''],
    ['x@good.test', 'X@good.test', '"X@good.test" is not permitted by any constraint'],
    ['good.test', 'x y@good.test', 'cannot parse rfc822Name "x y@good.test"'],
  ])('constraint %s, address %s, problem %j', (constraint, address, problem) => {
    const names = { ipAddresses: [], dnsNames: [], uris: [], emailAddresses: [address] };
    const leaf = { ...names, rawAlternativeNames: Buffer.alloc(1) } as unknown as Certificate;
    const authority = { nameConstraints: permit('rfc822Name', constraint) } as Certificate;
    const found = nameConstraintProblem([leaf, authority]) ?? '';
    expect(found.replace(/^email address /, '')).toBe(problem);
  });
});
