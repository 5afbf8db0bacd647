import { lookup } from 'node:dns/promises';
import net from 'node:net';
import { errorMessage } from '../../base/errors.js';
import { errorCodeOf, isErrno } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { removeIfPresent } from '../../base/platform/files/whole-file.js';
import { joinHostPort, type MemberUrl, splitHostPort } from '../../protocol/net/address.js';

/** How long a connection must be idle before the system sends the first TCP keep-alive probe. */
const TCP_KEEP_ALIVE_MILLIS = 30_000;

/**
 * Thrown if a listener cannot be bound. The message is Go's text, for example `listen tcp ...:
 * bind: ...`.
 */
export class ListenError extends Error {
  /** Node's error code, for example EADDRINUSE. */
  readonly code: string;

  constructor(message: string, code: string) {
    super(message);
    this.name = 'ListenError';
    this.code = code;
  }
}

export interface ListenOptions {
  /** Maximum number of connections; further ones are closed at once. Undefined: no limit. */
  readonly maxConnections?: number | undefined;
  /** Whether other processes may listen on the same port. */
  readonly reusesPort?: boolean | undefined;
  /** Whether nothing is read from a new connection until its `read` is called. */
  readonly startsPaused?: boolean | undefined;
  readonly onConnection: (socket: net.Socket) => void;
}

export interface Listener {
  readonly url: MemberUrl;
  /** The bound address: `host:port` with the actual port, or the path of the socket. */
  readonly address: string;
  /** Stops accepting connections. Existing ones stay open. */
  close(): Promise<void>;
}

/**
 * Binds a URL: TCP (IPv4, IPv6, or both for a wildcard host) or a unix socket. The path of a unix
 * socket is the URL's host followed by the URL's path.
 * @throws ListenError
 */
export async function listen(url: MemberUrl, options: ListenOptions): Promise<Listener> {
  return url.scheme.startsWith('unix') ? listenUnix(url, options) : listenTcp(url, options);
}

async function listenTcp(url: MemberUrl, options: ListenOptions): Promise<Listener> {
  const { host, port } = splitHostPort(url.host);
  const address = await resolve(host);
  const wildcard = address === '0.0.0.0' || address === '::';
  const server = createServer(options);
  const target = { port: Number(port), reusePort: options.reusesPort };
  try {
    // Like Go, listen on both IPv4 and IPv6 if the host is an IPv4 or IPv6 wildcard address.
    await bind(server, { host: wildcard ? '::' : address, ...target });
  } catch (error) {
    if (!wildcard || !lacksIpv6(error))
      throw listenError('tcp', joinHostPort(address, port), error);
    await bind(server, { host: '0.0.0.0', ...target }).catch((second: unknown) => {
      throw listenError('tcp', joinHostPort(address, port), second);
    });
  }
  const bound = server.address();
  const realPort = typeof bound === 'object' && bound !== null ? bound.port : port;
  return { url, address: joinHostPort(address, realPort), close: () => close(server) };
}

/**
 * Returns the address to bind for a host. Like Go, it prefers IPv4 if a name such as `localhost`
 * has both IPv4 and IPv6 addresses.
 */
async function resolve(host: string): Promise<string> {
  if (host === '') return '::';
  if (net.isIP(host) !== 0) return host;
  try {
    const addresses = await lookup(host, { all: true });
    const chosen = addresses.find(({ family }) => family === 4) ?? addresses[0];
    if (chosen !== undefined) return chosen.address;
  } catch (error) {
    if (!isErrno(error, 'ENOTFOUND')) throw listenError('tcp', host, error);
  }
  throw new ListenError(`listen tcp: lookup ${host}: no such host`, 'ENOTFOUND');
}

async function listenUnix(url: MemberUrl, options: ListenOptions): Promise<Listener> {
  const path = url.host + url.path;
  // Remove a socket file left by a killed server; otherwise binding fails.
  await removeIfPresent(nodeFs, path);
  const server = createServer(options);
  try {
    await bind(server, { path });
  } catch (error) {
    throw listenError('unix', path, error);
  }
  return { url, address: path, close: () => close(server) };
}

function createServer(options: ListenOptions): net.Server {
  const server = net.createServer(
    // Allow half-open connections: an HTTP client may end its side and still wait for the response.
    {
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: TCP_KEEP_ALIVE_MILLIS,
      allowHalfOpen: true,
      pauseOnConnect: options.startsPaused,
    },
    options.onConnection,
  );
  if (options.maxConnections !== undefined) server.maxConnections = options.maxConnections;
  return server;
}

function bind(server: net.Server, target: net.ListenOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen({ ...target, exclusive: true }, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

function close(server: net.Server): Promise<void> {
  return new Promise((resolve) => {
    // Do not wait for the callback: it is called only after all connections are closed, and closing
    // them is up to their owners.
    server.close();
    resolve();
  });
}

const SYSTEM_TEXTS: ReadonlyMap<string, string> = new Map([
  ['EADDRINUSE', 'bind: address already in use'],
  ['EACCES', 'bind: permission denied'],
  ['EADDRNOTAVAIL', 'bind: cannot assign requested address'],
  ['ENOENT', 'bind: no such file or directory'],
  ['ENAMETOOLONG', 'bind: invalid argument'],
  ['EINVAL', 'bind: invalid argument'],
  ['EMFILE', 'socket: too many open files'],
  ['EAFNOSUPPORT', 'socket: address family not supported by protocol'],
]);

function listenError(network: 'tcp' | 'unix', address: string, error: unknown): ListenError {
  const code = errorCodeOf(error);
  const text = SYSTEM_TEXTS.get(code) ?? errorMessage(error);
  return new ListenError(`listen ${network} ${address}: ${text}`, code);
}

function lacksIpv6(error: unknown): boolean {
  return isErrno(error, 'EAFNOSUPPORT', 'EADDRNOTAVAIL');
}
