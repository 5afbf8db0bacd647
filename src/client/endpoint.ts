/** A parsed endpoint. */
export interface Endpoint {
  /** The text that the user gave, for messages. */
  readonly text: string;
  /** Address to connect to: TCP, a unix socket, or the reason why the text is neither. */
  readonly target: TcpTarget | UnixTarget | InvalidTarget;
  /** Whether to use TLS. */
  readonly secure: boolean;
  /** Value of the `:authority` header. */
  readonly authority: string;
  /** Proxy through which the endpoint is reached; absent for a direct connection. */
  readonly proxy?: HttpProxy;
}

/** An HTTP proxy that supports CONNECT. */
export interface HttpProxy {
  readonly host: string;
  readonly port: number;
  /** Value of the `Proxy-Authorization` header. */
  readonly authorization?: string;
}

interface TcpTarget {
  readonly kind: 'tcp';
  /** Host name or IP address, without brackets. */
  readonly host: string;
  readonly port: number;
}

interface UnixTarget {
  readonly kind: 'unix';
  readonly path: string;
}

/** An address that cannot be used. Calls to it wait until their deadline, as in etcd's client. */
interface InvalidTarget {
  readonly kind: 'invalid';
  readonly reason: string;
  /** The correct spelling, if it is known. */
  readonly hint?: string;
}

const SECURE_SCHEMES: ReadonlySet<string> = new Set(['https', 'unixs']);

/**
 * Parses endpoints. The scheme of the first endpoint decides whether all of them use TLS: `https`
 * and `unixs` use TLS, `http` uses plaintext, and `unix` or no scheme uses TLS only if
 * `tlsConfigured`.
 */
export function parseEndpoints(texts: readonly string[], tlsConfigured: boolean): Endpoint[] {
  const trimmed = texts.map((text) => text.trim());
  const secure = speaksTls(trimmed[0] ?? '', tlsConfigured);
  return trimmed.map((text) => parseWithBrackets(text, secure));
}

/**
 * Parses an endpoint. If the user copied the brackets of a list, as in
 * `--endpoints=[127.0.0.1:2379]`, the result explains the mistake.
 */
function parseWithBrackets(text: string, secure: boolean): Endpoint {
  const endpoint = parseEndpoint(text, secure);
  const bare = text.replace(/[[\]]/g, '');
  if (endpoint.target.kind !== 'invalid' || bare === text) return endpoint;
  if (parseEndpoint(bare, secure).target.kind === 'invalid') return endpoint;
  const reason = 'the brackets are not part of the endpoint';
  return { ...endpoint, target: { kind: 'invalid', reason, hint: `write ${bare}` } };
}

function speaksTls(text: string, tlsConfigured: boolean): boolean {
  const scheme = schemeOf(text);
  if (scheme === 'http') return false;
  return scheme !== undefined && SECURE_SCHEMES.has(scheme) ? true : tlsConfigured;
}

function schemeOf(text: string): string | undefined {
  const match = /^(?:([a-z][a-z0-9+.-]*):\/\/|(unixs?):)/i.exec(text);
  return (match?.[1] ?? match?.[2])?.toLowerCase();
}

function parseEndpoint(text: string, secure: boolean): Endpoint {
  const scheme = schemeOf(text);
  if (scheme === 'unix' || scheme === 'unixs') {
    const path = text.slice(scheme.length + 1).replace(/^\/\//, '');
    return { text, target: { kind: 'unix', path }, secure, authority: 'localhost' };
  }
  if (scheme !== undefined && scheme !== 'http' && scheme !== 'https') {
    const target: InvalidTarget = { kind: 'invalid', reason: `unknown scheme "${scheme}"` };
    return { text, target, secure, authority: text };
  }
  const address = scheme === undefined ? text : hostPartOf(text.slice(scheme.length + 3));
  return { text, target: parseAddress(address), secure, authority: address };
}

/** Returns the part of a URL between scheme and path, without user information. */
function hostPartOf(rest: string): string {
  const end = rest.search(/[/?#]/);
  const authority = end === -1 ? rest : rest.slice(0, end);
  return authority.slice(authority.lastIndexOf('@') + 1);
}

function parseAddress(address: string): TcpTarget | InvalidTarget {
  const match = /^(?:\[([^\]]*)\]|([^:[\]]*)):([^:[\]]*)$/.exec(address);
  if (match === null) {
    const fault = address.split(':').length > 2 ? 'too many colons' : 'missing port';
    return { kind: 'invalid', reason: `address ${address}: ${fault} in address` };
  }
  const portText = match[3] ?? '';
  const port = Number(portText);
  if (!/^\d+$/.test(portText) || port > 65535) {
    return { kind: 'invalid', reason: `address ${address}: invalid port` };
  }
  const host = match[1] ?? match[2] ?? '';
  return { kind: 'tcp', host: host === '' ? 'localhost' : host, port };
}

/** Returns the part of an endpoint after its scheme, without a slash at the end. */
export function addressOf(endpoint: string): string {
  return endpoint.replace(/^\w+:\/\//, '').replace(/\/$/, '');
}

/** Whether an endpoint has the address of one of the others, with whatever scheme. */
export function isAmong(endpoint: string, others: readonly string[]): boolean {
  const placeOf = (text: string): string =>
    addressOf(text.trim()).replace(/^localhost:/, '127.0.0.1:');
  return others.some((other) => placeOf(other) === placeOf(endpoint));
}
