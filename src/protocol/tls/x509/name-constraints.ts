import { quoteGo } from '../../../base/go-format.js';
import { DerReader, DerTag } from './der.js';
import { isAscii } from './distinguished-name.js';
import { parseIp } from './ip-address.js';
import { isDomain, parseMailbox } from './mailbox.js';

/** An address range. Address and mask have 4 or 16 bytes. */
export interface IpRange {
  readonly address: Buffer;
  readonly mask: Buffer;
}

export interface Subtrees {
  readonly dns: readonly string[];
  readonly email: readonly string[];
  readonly uri: readonly string[];
  readonly ip: readonly IpRange[];
}

/** The names for which an authority may issue certificates (RFC 5280, section 4.2.1.10). */
export interface NameConstraints {
  readonly permitted: Subtrees;
  readonly excluded: Subtrees;
  /**
   * Whether there are constraints on other kinds of names, such as directory names, which are not
   * checked here.
   */
  readonly hasUnknownKinds: boolean;
}

const Tag = { permitted: 0xa0, excluded: 0xa1, email: 0x81, dns: 0x82, uri: 0x86, ip: 0x87 };

/** @throws Error with Go's text */
export function parseNameConstraints(value: Buffer): NameConstraints {
  const problem = 'x509: invalid NameConstraints extension';
  const outer = new DerReader(value);
  const lists = new DerReader(outer.need(DerTag.sequence, problem).contents);
  const permitted = lists.read(Tag.permitted)?.contents ?? Buffer.alloc(0);
  const excluded = lists.read(Tag.excluded)?.contents ?? Buffer.alloc(0);
  if (!outer.isEmpty || !lists.isEmpty) throw new Error(problem);
  if (permitted.length + excluded.length === 0) {
    throw new Error('x509: empty name constraints extension');
  }
  const [allowed, unknownAllowed] = parseSubtrees(permitted, problem);
  const [forbidden, unknownForbidden] = parseSubtrees(excluded, problem);
  return {
    permitted: allowed,
    excluded: forbidden,
    hasUnknownKinds: unknownAllowed || unknownForbidden,
  };
}

function parseSubtrees(contents: Buffer, problem: string): [Subtrees, boolean] {
  const found = {
    dns: [] as string[],
    email: [] as string[],
    uri: [] as string[],
    ip: [] as IpRange[],
  };
  let hasUnknown = false;
  const list = new DerReader(contents);
  while (!list.isEmpty) {
    const base = new DerReader(list.need(DerTag.sequence, problem).contents).read();
    if (base === undefined) throw new Error(problem);
    if (base.tag === Tag.ip) found.ip.push(ipRange(base.contents));
    else if (base.tag === Tag.dns) found.dns.push(domain(base.contents, 'dnsName'));
    else if (base.tag === Tag.email) found.email.push(domain(base.contents, 'rfc822Name'));
    else if (base.tag === Tag.uri) found.uri.push(domain(base.contents, 'URI'));
    else hasUnknown = true;
  }
  return [found, hasUnknown];
}

function ipRange(bytes: Buffer): IpRange {
  if (bytes.length !== 8 && bytes.length !== 32) {
    throw new Error(`x509: IP constraint contained value of length ${bytes.length}`);
  }
  const mask = bytes.subarray(bytes.length / 2);
  if (!/^1*0*$/.test([...mask].map((byte) => byte.toString(2).padStart(8, '0')).join(''))) {
    throw new Error(`x509: IP constraint contained invalid mask ${mask.toString('hex')}`);
  }
  return { address: bytes.subarray(0, bytes.length / 2), mask };
}

function domain(bytes: Buffer, kind: string): string {
  const text = bytes.toString('latin1');
  if (!isAscii(text)) {
    const quoted = quoteGo(text);
    throw new Error(
      `x509: invalid constraint value: x509: ${quoted} cannot be encoded as an IA5String`,
    );
  }
  const problem = `x509: failed to parse ${kind} constraint ${quoteGo(text)}`;
  if (kind === 'URI' && parseIp(text) !== undefined) {
    throw new Error(`${problem}: cannot be IP address`);
  }
  // An email constraint with an `@` is a complete address.
  const isValid =
    kind === 'rfc822Name' && text.includes('@')
      ? parseMailbox(text) !== undefined
      : isDomainConstraint(text);
  if (!isValid) throw new Error(problem);
  return text;
}

/** Whether the text is a domain with an optional leading dot. The dot means "subdomains only". */
function isDomainConstraint(text: string): boolean {
  return text !== '.' && isDomain(text.replace(/^\./, ''));
}
