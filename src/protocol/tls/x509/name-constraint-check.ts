import { quoteGo } from '../../../base/go-format.js';
import type { Certificate } from './certificate.js';
import { formatIp, parseIp } from './ip-address.js';
import { isDomain, type Mailbox, parseMailbox } from './mailbox.js';
import type { IpRange, NameConstraints, Subtrees } from './name-constraints.js';

/**
 * Checks the names in a chain against the name constraints of the CAs above them. Returns Go's
 * error text for a violation, or undefined if there is no violation.
 *
 * @param chain from the leaf to the root
 */
export function nameConstraintProblem(chain: readonly Certificate[]): string | undefined {
  for (const [index, certificate] of chain.entries()) {
    if (certificate.rawAlternativeNames === undefined) continue;
    for (const { nameConstraints } of chain.slice(index + 1)) {
      if (nameConstraints === undefined) continue;
      const problem = problemOf(certificate, nameConstraints);
      if (problem !== undefined) return problem;
    }
  }
  return undefined;
}

function problemOf(certificate: Certificate, constraints: NameConstraints): string | undefined {
  const { permitted, excluded } = constraints;
  const { ipAddresses, dnsNames, uris, emailAddresses } = certificate;
  for (const address of ipAddresses) {
    const problem = judge('IP address', formatIp(address), {
      permitted: permitted.ip.map((range) => [rangeText(range), isInRange(address, range)]),
      excluded: excluded.ip.map((range) => [rangeText(range), isInRange(address, range)]),
    });
    if (problem !== undefined) return problem;
  }
  const texts = (
    kind: string,
    name: string,
    host: string,
    trees: (tree: Subtrees) => readonly string[],
  ) =>
    judge(kind, name, {
      permitted: trees(permitted).map((tree) => [tree, isBelow(host, tree)]),
      excluded: trees(excluded).map((tree) => [tree, isBelow(host, tree) || isSibling(host, tree)]),
    });
  for (const name of dnsNames) {
    if (!isDomain(name)) return `x509: cannot parse dnsName ${quoteGo(name)}`;
    const problem = texts('DNS name', name, name, ({ dns }) => dns);
    if (problem !== undefined) return problem;
  }
  for (const uri of uris) {
    const host = hostOf(uri);
    if (host === '') {
      return `URI with empty host (${quoteGo(uri)}) cannot be matched against constraints`;
    }
    if (parseIp(host.replace(/^\[|\]$/g, '')) !== undefined) {
      return `URI with IP (${quoteGo(uri)}) cannot be matched against constraints`;
    }
    const problem = texts('URI', uri, host, (tree) => tree.uri);
    if (problem !== undefined) return problem;
  }
  for (const email of emailAddresses) {
    const mailbox = parseMailbox(email);
    if (mailbox === undefined) return `cannot parse rfc822Name ${quoteGo(email)}`;
    const problem = judge('email address', `${mailbox.local}@${mailbox.domain}`, {
      permitted: permitted.email.map((tree) => [tree, isMailboxBelow(mailbox, tree)]),
      excluded: excluded.email.map((tree) => [
        tree,
        isMailboxBelow(mailbox, tree) || (!tree.includes('@') && isSibling(mailbox.domain, tree)),
      ]),
    });
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** For each constraint: its text, and whether the checked name matches it. */
type Matches = readonly (readonly [string, boolean])[];

function judge(
  kind: string,
  name: string,
  { permitted, excluded }: { readonly permitted: Matches; readonly excluded: Matches },
): string | undefined {
  if (permitted.length > 0 && !permitted.some(([, isWithin]) => isWithin)) {
    return `${kind} ${quoteGo(name)} is not permitted by any constraint`;
  }
  const match = excluded.find(([, isWithin]) => isWithin);
  if (match === undefined) return undefined;
  return `${kind} ${quoteGo(name)} is excluded by constraint ${quoteGo(match[0])}`;
}

function isInRange(candidate: Buffer, { address, mask }: IpRange): boolean {
  return (
    candidate.length === address.length &&
    mask.every((byte, at) => ((candidate[at] ?? 0) & byte) === ((address[at] ?? 0) & byte))
  );
}

function rangeText({ address, mask }: IpRange): string {
  const bits = [...mask].reduce(
    (sum, byte) => sum + byte.toString(2).replaceAll('0', '').length,
    0,
  );
  return `${formatIp(address)}/${bits}`;
}

/**
 * Whether a name matches a constraint or is a subdomain of it. A constraint that begins with a dot
 * matches only subdomains.
 */
function isBelow(name: string, constraint: string): boolean {
  const [own, tree] = [name.toLowerCase(), constraint.toLowerCase()];
  if (tree === '' || own === tree) return true;
  return own.endsWith(tree.startsWith('.') ? tree : `.${tree}`);
}

/**
 * Like {@link isBelow}, for an email address. The constraint may be a domain or an email address.
 */
function isMailboxBelow({ local, domain }: Mailbox, constraint: string): boolean {
  if (!constraint.includes('@')) return isBelow(domain, constraint);
  const only = parseMailbox(constraint);
  return only?.local === local && only.domain === domain;
}

/**
 * Whether a wildcard name covers the constraint. For example, `*.a.test` covers `b.a.test`, so a
 * constraint that excludes `b.a.test` also excludes `*.a.test`.
 */
function isSibling(name: string, constraint: string): boolean {
  const parent = constraint.toLowerCase().replace(/^[^.]*/, '');
  return (
    name.startsWith('*') && parent !== '' && name.toLowerCase().replace(/^[^.]*/, '') === parent
  );
}

function hostOf(uri: string): string {
  return URL.canParse(uri) ? new URL(uri).hostname.toLowerCase() : '';
}
