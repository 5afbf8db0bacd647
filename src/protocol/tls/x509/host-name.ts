import type { Certificate } from './certificate.js';
import { formatIp, longIp, parseIp } from './ip-address.js';

/** If a certificate has at least this many names, the error message gives only their count. */
const MAX_NAMES_IN_MESSAGE = 100;

/**
 * Returns why a certificate is not valid for a host name or an IP address, in Go's words, or
 * undefined if it is valid. Only the subject alternative names count. An IP address must match an
 * IP entry, and a host name must match a DNS entry.
 */
export function hostProblem(certificate: Certificate, host: string): string | undefined {
  const bare = /^\[.+\]$/.test(host) ? host.slice(1, -1) : host;
  const address = parseIp(bare);
  const isValid =
    address === undefined
      ? certificate.dnsNames.some((pattern) => isNamed(host, pattern))
      : certificate.ipAddresses.some((candidate) => longIp(candidate).equals(address));
  if (isValid) return undefined;
  const { rawAlternativeNames, subject } = certificate;
  if (rawAlternativeNames === undefined && isMatch(subject.commonName, bare)) {
    return 'x509: certificate relies on legacy Common Name field, use SANs instead';
  }
  return address === undefined ? nameProblem(certificate, host) : addressProblem(certificate, bare);
}

function addressProblem({ ipAddresses }: Certificate, host: string): string {
  if (ipAddresses.length === 0) {
    return `x509: cannot validate certificate for ${host} because it doesn't contain any IP SANs`;
  }
  if (ipAddresses.length >= MAX_NAMES_IN_MESSAGE) {
    return `x509: certificate is valid for ${ipAddresses.length} IP SANs, but none matched ${host}`;
  }
  return `x509: certificate is valid for ${ipAddresses.map(formatIp).join(', ')}, not ${host}`;
}

function nameProblem({ dnsNames }: Certificate, host: string): string {
  if (dnsNames.length >= MAX_NAMES_IN_MESSAGE) {
    return `x509: certificate is valid for ${dnsNames.length} names, but none matched ${host}`;
  }
  const names = dnsNames.join(', ');
  return names === ''
    ? `x509: certificate is not valid for any names, but wanted to match ${host}`
    : `x509: certificate is valid for ${names}, not ${host}`;
}

/**
 * Whether a host matches a name in a certificate. Wildcards and a trailing dot are supported only
 * if `host` and `pattern` are both valid host names. Otherwise the two must be equal, ignoring
 * case.
 */
function isNamed(host: string, pattern: string): boolean {
  if (isHostName(host.replace(/\.$/, '')) && isHostName(pattern.replace(/^\*\./, ''))) {
    return isMatch(pattern, host);
  }
  return !['', '.'].includes(host) && lowerCase(pattern) === lowerCase(host);
}

function isMatch(pattern: string, host: string): boolean {
  const wanted = lowerCase(pattern).split('.');
  const labels = lowerCase(host.replace(/\.$/, '')).split('.');
  return (
    pattern !== '' &&
    wanted.length === labels.length &&
    wanted.every((label, at) => label === labels[at] || (at === 0 && label === '*'))
  );
}

/** Allows letters, digits, hyphens and also underscores, which many host names contain. */
function isHostName(name: string): boolean {
  return /^[a-z\d_][\w-]*(\.[a-z\d_][\w-]*)*$/i.test(name);
}

/** Converts ASCII letters to lower case and leaves other characters unchanged. */
function lowerCase(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
