/**
 * Parses and compares the URLs in members' settings. Unlike `new URL`, it accepts an address
 * without a scheme, which is one of the mistakes that the doctor must recognize.
 */

import type { SettingsFacts } from './start-facts.js';

export interface UrlParts {
  /** Empty if the text has none. */
  readonly scheme: string;
  /** Without brackets. */
  readonly host: string;
  readonly port: string;
}

/** Splits `scheme://host:port` or `host:port`. Returns undefined for anything else. */
export function urlParts(url: string): UrlParts | undefined {
  const match = /^(?:(https?):\/\/)?(?:\[([^\]]*)\]|([^:/[\]]*)):(\d+)\/?$/.exec(url.trim());
  if (match === null) return undefined;
  const [, scheme = '', bracketed, plain = '', port = ''] = match;
  return { scheme, host: (bracketed ?? plain).toLowerCase(), port };
}

export function urlText({ scheme, host, port }: UrlParts): string {
  return `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

export function isLoopbackUrl(url: string): boolean {
  return /^(127\.|localhost$|::1$)/.test(urlParts(url)?.host ?? '');
}

type Hosts = SettingsFacts['hosts'];

/** Whether two URLs lead to the same port. Like etcd, it compares hosts by their addresses. */
function isSameAddress(one: string, other: string, hosts: Hosts = {}): boolean {
  const [a, b] = [urlParts(one), urlParts(other)];
  if (a === undefined || b === undefined) return one === other;
  const addresses = (host: string) => [host, ...(hosts[host]?.addresses ?? [])];
  return a.port === b.port && addresses(a.host).some((each) => addresses(b.host).includes(each));
}

/** Whether two URLs have the same scheme and lead to the same port. */
export function isSameUrl(one: string, other: string, hosts: Hosts = {}): boolean {
  return urlParts(one)?.scheme === urlParts(other)?.scheme && isSameAddress(one, other, hosts);
}

/**
 * Whether any URL of one list leads to the same port as any URL of the other, whatever their
 * schemes.
 */
export function shareAddress(
  some: readonly string[],
  others: readonly string[],
  hosts: Hosts = {},
): boolean {
  return some.some((one) => others.some((other) => isSameAddress(one, other, hosts)));
}

/** Whether a server that listens at `listened` gets the connections to `url`. */
export function receives(listened: string, url: string, hosts: Hosts): boolean {
  const parts = urlParts(listened);
  if (parts !== undefined && isWildcard(parts.host)) return parts.port === urlParts(url)?.port;
  return isSameAddress(listened, url, hosts);
}
