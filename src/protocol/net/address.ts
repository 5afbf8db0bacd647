import { isIP } from 'node:net';

/** A TCP address. `host` has no brackets; an empty host means all interfaces. */
export interface HostPort {
  readonly host: string;
  readonly port: string;
}

/**
 * Splits `host:port` or `[v6]:port`; the host may be empty.
 * @throws Error with the message of Go's net package, for example `address X: missing port in
 *   address`
 */
export function splitHostPort(address: string): HostPort {
  const fault = (why: string) => new Error(`address ${address}: ${why}`);
  const lastColon = address.lastIndexOf(':');
  if (lastColon < 0) throw fault('missing port in address');
  let host: string;
  if (address.startsWith('[')) {
    const end = address.indexOf(']');
    if (end < 0) throw fault("missing ']' in address");
    if (end + 1 === address.length) throw fault('missing port in address');
    if (end + 1 !== lastColon) {
      throw fault(
        address[end + 1] === ':' ? 'too many colons in address' : 'missing port in address',
      );
    }
    host = address.slice(1, end);
    if (host.includes('[')) throw fault("unexpected '[' in address");
  } else {
    host = address.slice(0, lastColon);
    if (host.includes(':')) throw fault('too many colons in address');
    if (host.includes('[')) throw fault("unexpected '[' in address");
  }
  if (address.slice(lastColon).includes(']') || host.includes(']')) {
    throw fault("unexpected ']' in address");
  }
  return { host, port: address.slice(lastColon + 1) };
}

/** Returns `host:port`, with brackets around an IPv6 address. */
export function joinHostPort(host: string, port: number | string): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/**
 * Returns the remote address of a connection as Go prints it. An IPv4 address on a dual-stack
 * socket has no IPv6 prefix, and a unix socket is shown as `@`.
 */
export function remoteAddressOf(socket: {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}): string {
  return goAddress(socket.remoteAddress, socket.remotePort);
}

/** Returns the local address of a connection, in the format of {@link remoteAddressOf}. */
export function localAddressOf(socket: {
  readonly localAddress?: string | undefined;
  readonly localPort?: number | undefined;
}): string {
  return goAddress(socket.localAddress, socket.localPort);
}

function goAddress(address: string | undefined, port: number | undefined): string {
  if (address === undefined) return '@';
  return joinHostPort(address.replace(/^::ffff:(?=\d+\.)/, ''), port ?? 0);
}

/** A configured listen URL or advertise URL. */
export interface MemberUrl {
  readonly scheme: 'http' | 'https' | 'unix' | 'unixs';
  /** `host:port` for http and https; for unix and unixs, the part before the first slash. */
  readonly host: string;
  /** Empty for http and https. */
  readonly path: string;
  /** The normalized URL, as it is printed, compared and hashed. */
  readonly text: string;
}

/** True for an IPv4 or IPv6 address without a zone. */
export function isIpAddress(host: string): boolean {
  return isIP(host) !== 0 && !host.includes('%');
}

/** Whether the scheme of a URL requires TLS. */
export function isSecure({ scheme }: MemberUrl): boolean {
  return scheme === 'https' || scheme === 'unixs';
}
