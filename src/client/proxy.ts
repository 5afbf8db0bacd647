import { BlockList, isIP, isIPv6 } from 'node:net';
import { domainToASCII } from 'node:url';
import { unescaped } from '../base/url-escapes.js';
import type { Endpoint, HttpProxy } from './endpoint.js';

/** Environment variables by name. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** grpc-go uses the same default port for a proxy as for a server. */
const DEFAULT_PORT = 443;
const HTTP_PORT = 80;

/**
 * Assigns to each endpoint the proxy that `HTTPS_PROXY` and `NO_PROXY` select. Follows the rules of
 * Go (golang.org/x/net/http/httpproxy) and of grpc-go, which uses no proxy at all if the first
 * endpoint does not need a proxy. Loopback addresses and `localhost` never use a proxy.
 */
export function withProxies(endpoints: readonly Endpoint[], environment: Environment): Endpoint[] {
  const proxy = parseProxy(environment.HTTPS_PROXY || environment.https_proxy || '');
  if (proxy === undefined) return [...endpoints];
  const excluded = exclusions(environment.NO_PROXY || environment.no_proxy || '');
  const [first] = endpoints;
  if (first?.target.kind === 'tcp' && excluded(first.target.host, first.target.port)) {
    return [...endpoints];
  }
  return endpoints.map((endpoint) => {
    const { target } = endpoint;
    const isDirect = target.kind !== 'tcp' || excluded(target.host, target.port);
    return isDirect ? endpoint : { ...endpoint, proxy };
  });
}

/**
 * Returns the proxy for a request to a web service: `HTTPS_PROXY` or `HTTP_PROXY`, depending on the
 * scheme, unless `NO_PROXY` excludes the host or the host is this machine.
 * @throws Error if the variable does not name an HTTP proxy
 */
export function proxyForUrl(url: URL, environment: Environment): HttpProxy | undefined {
  const isSecure = url.protocol === 'https:';
  const name = isSecure ? 'HTTPS_PROXY' : 'HTTP_PROXY';
  const text = environment[name] || environment[name.toLowerCase()] || '';
  if (text === '') return undefined;
  const excluded = exclusions(environment.NO_PROXY || environment.no_proxy || '');
  const port = Number(url.port) || (isSecure ? DEFAULT_PORT : HTTP_PORT);
  if (excluded(url.hostname.replace(/^\[|\]$/g, ''), port)) return undefined;
  const proxy = parseProxy(text, HTTP_PORT);
  if (proxy !== undefined && (!text.includes('://') || /^http:/i.test(text))) return proxy;
  throw new Error(`${name} must have the form http://HOST:PORT`);
}

/** Parses a proxy given as a URL or as `host:port`. Returns undefined if it is neither. */
function parseProxy(text: string, defaultPort = DEFAULT_PORT): HttpProxy | undefined {
  if (text === '') return undefined;
  const rest = text.replace(/^[a-z][a-z0-9+.-]*:\/\//i, '');
  // Replace the scheme, because `URL` drops the port if it is the scheme's default port.
  const address = `proxy://${rest}`;
  if (!URL.canParse(address)) return undefined;
  const { hostname, port, username, password } = new URL(address);
  if (hostname === '') return undefined;
  const login = [username, password].map(unescaped).join(':');
  return {
    host: hostname.replace(/^\[|\]$/g, ''),
    port: port === '' ? defaultPort : Number(port),
    ...(login === ':' ? {} : { authorization: `Basic ${Buffer.from(login).toString('base64')}` }),
  };
}

type Matcher = (host: string, port: number) => boolean;

/**
 * Returns a function that tells whether a server is reached without a proxy. This applies to the
 * local machine and to the servers in `list`, which has the format of `NO_PROXY`.
 */
function exclusions(list: string): Matcher {
  const matchers = list
    .split(',')
    .map((entry) => entry.trim().toLowerCase())
    .filter((entry) => entry !== '')
    .map(exclusion);
  return (name, port) => {
    const host = domainToASCII(name) || name.toLowerCase();
    return isThisMachine(host) || matchers.some((matches) => matches(host, port));
  };
}

function isThisMachine(host: string): boolean {
  if (host === 'localhost') return true;
  const loopback = subnet('127.0.0.0', 8);
  loopback.addAddress('::1', 'ipv6');
  return contains(loopback, host);
}

function exclusion(entry: string): Matcher {
  if (entry === '*') return () => true;
  const [, network = '', bits = ''] = /^(.*)\/(\d+)$/.exec(entry) ?? [];
  if (isIP(network) !== 0 && Number(bits) <= (isIPv6(network) ? 128 : 32)) {
    const addresses = subnet(network, Number(bits));
    return (host) => contains(addresses, host);
  }
  const [, bracketed, plain, portText] = /^(?:\[(.*)\]|([^:]*)):([^:]*)$/.exec(entry) ?? [];
  const name = bracketed ?? plain ?? entry;
  const fitsPort = (port: number) => !portText || portText === String(port);
  if (name === '') return () => false;
  if (isIP(name) !== 0) {
    const address = subnet(name, isIPv6(name) ? 128 : 32);
    return (host, port) => contains(address, host) && fitsPort(port);
  }
  // `*.a.b` and `.a.b` match only names below a.b. `a.b` also matches a.b itself.
  const suffix = name.replace(/^\*(?=\.)/, '');
  const domain = domainToASCII(suffix.replace(/^\./, '')) || suffix.replace(/^\./, '');
  return (host, port) => {
    if (isIP(host) !== 0 || !fitsPort(port)) return false;
    return host.endsWith(`.${domain}`) || (host === domain && !suffix.startsWith('.'));
  };
}

function subnet(network: string, bits: number): BlockList {
  const addresses = new BlockList();
  addresses.addSubnet(network, bits, isIPv6(network) ? 'ipv6' : 'ipv4');
  return addresses;
}

function contains(addresses: BlockList, host: string): boolean {
  return isIP(host) !== 0 && addresses.check(host, isIPv6(host) ? 'ipv6' : 'ipv4');
}
