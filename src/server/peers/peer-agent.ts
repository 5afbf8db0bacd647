import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import tls from 'node:tls';
import { toError } from '../../base/errors.js';
import { forFirstRequest } from '../../base/platform/network/new-socket.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { isSecure, type MemberUrl, splitHostPort } from '../../protocol/net/address.js';
import { parseMemberUrl } from '../../protocol/net/urls.js';
import { putInGoWords } from '../../protocol/tls/go-tls-errors.js';
import {
  CertificateSource,
  type ReadFile,
  readNamed,
} from '../../protocol/tls/server/certificate-source.js';
import { opensslCiphers } from '../../protocol/tls/server/cipher-suites.js';
import {
  type CertificateCheck,
  commonNameCheck,
  hostnameCheck,
} from '../../protocol/tls/server/client-checks.js';
import type { TlsConfig } from '../../protocol/tls/server/tls-config.js';
import { RefusalAlert } from '../../protocol/tls/tls-alert.js';
import { ciphersForGoKeys } from '../../protocol/tls/tls-ciphers.js';
import {
  namesOfSocket,
  type ServerNames,
  verifyPeer,
} from '../../protocol/tls/x509/peer-certificates.js';
import {
  parseTrustedCertificates,
  systemTrustedCertificates,
  type TrustedCertificates,
} from '../../protocol/tls/x509/trusted-certificates.js';

/** Interval of TCP keep-alive probes. */
const TCP_KEEP_ALIVE_MILLIS = 30_000;
/** Maximum number of idle connections kept per peer; further idle connections are closed. */
const MAX_IDLE_CONNECTIONS = 16;
/**
 * Time after which idle connections are closed. Peers close them after 5 s, and a request sent at
 * that moment would fail.
 */
const IDLE_MILLIS = 4000;

/** TLS settings for connections to peers. */
export interface PeerDialTls {
  readonly config: TlsConfig;
  /**
   * Certificate of the peer listeners. It is also used as the client certificate, unless a separate
   * client certificate is configured.
   */
  readonly listenerPair: CertificateSource | undefined;
  readonly readFile: ReadFile;
  /** Name for which the peers' certificates must be valid. Default: the host of the URL. */
  readonly serverName?: string;
}

/** Opens a connection to a member, as `connect` of node:net does. */
export type ConnectPeer = (options: net.NetConnectOpts) => net.Socket;

export interface PeerAgentsOptions {
  readonly clock: Clock;
  /**
   * Timeout for connecting: 1 s plus an election timeout. The TLS handshake gets the same timeout
   * again.
   */
  readonly dialTimeoutMillis: number;
  readonly tls: PeerDialTls;
  /** Local address of the connections. By default the system chooses it. */
  readonly localAddress?: string | undefined;
  readonly connect?: ConnectPeer | undefined;
}

export interface AgentRequest {
  readonly method: 'GET' | 'POST';
  /** Request path, starting with a slash. */
  readonly path: string;
  readonly headers?: http.OutgoingHttpHeaders;
  /** Whether to open a connection for this request only and close it afterwards. */
  readonly ownConnection?: boolean;
}

/**
 * Sends HTTP requests to peers over TCP or unix sockets, with TLS if the URL requires it.
 * Certificate files are reread for each connection; the CA file is read only once. Redirects are
 * not followed.
 */
export class PeerAgents {
  readonly #options: PeerAgentsOptions;
  readonly #pair: CertificateSource | undefined;
  readonly #ciphers: string | undefined;
  readonly #checks: readonly CertificateCheck[];
  readonly #agents: readonly http.Agent[];
  readonly #plain: AgentPair;
  readonly #secure: AgentPair;
  #authorities: Promise<TrustedCertificates> | undefined;

  /** @throws Error `unexpected TLS cipher suite "X"` */
  constructor(options: PeerAgentsOptions) {
    this.#options = options;
    const { config, listenerPair, readFile } = options.tls;
    this.#pair =
      config.clientCertFile === ''
        ? listenerPair
        : new CertificateSource(config.clientCertFile, config.clientKeyFile, readFile);
    this.#ciphers = opensslCiphers(config.cipherSuites);
    this.#checks = [
      ...(config.allowedCommonNames.length > 0 ? [commonNameCheck(config.allowedCommonNames)] : []),
      ...(config.allowedHostnames.length > 0 ? [hostnameCheck(config.allowedHostnames)] : []),
    ];
    const plain = (target: Target): Promise<net.Socket> => this.#connect(target);
    const secure = (target: Target): Promise<net.Socket> => this.#connectSecure(target);
    this.#plain = {
      kept: new DialingHttpAgent(plain, KEPT),
      own: new DialingHttpAgent(plain, OWN),
    };
    this.#secure = {
      kept: new DialingHttpsAgent(secure, KEPT),
      own: new DialingHttpsAgent(secure, OWN),
    };
    this.#agents = [this.#plain, this.#secure].flatMap(({ kept, own }) => [kept, own]);
  }

  /**
   * Returns the request options for a peer URL: protocol, address and agent.
   * @param url a peer URL: http, https, unix or unixs
   * @param ownConnection whether to open a connection for this request only and close it afterwards
   * @throws Error with etcd's text if the URL is invalid
   */
  readonly requestOptions = (url: string, ownConnection = false): https.RequestOptions => {
    const parsed = parseMemberUrl(url);
    const pair = isSecure(parsed) ? this.#secure : this.#plain;
    return {
      protocol: isSecure(parsed) ? 'https:' : 'http:',
      agent: ownConnection ? pair.own : pair.kept,
      ...targetOf(parsed),
    };
  };

  /**
   * Creates a request. The caller writes the body, ends the request, and listens for `response` and
   * `error`.
   * @throws Error with etcd's text if the URL is not a valid peer URL
   */
  request(url: string, asked: AgentRequest): http.ClientRequest {
    const { method, path, headers = {}, ownConnection } = asked;
    const options = this.requestOptions(url, ownConnection);
    const begin = options.protocol === 'https:' ? https.request : http.request;
    return begin({ ...options, method, path, headers });
  }

  /** Closes all connections. Open requests fail. */
  close(): void {
    for (const agent of this.#agents) agent.destroy();
  }

  #connect(target: Target): Promise<net.Socket> {
    const connect = this.#options.connect ?? net.connect;
    const socket = connect(this.#socketOptions(target));
    return this.#settled(socket, 'connect');
  }

  async #connectSecure(target: Target): Promise<net.Socket> {
    const { config, serverName } = this.#options.tls;
    const pair = await this.#pair?.load();
    const trusted = this.#isAutomatic() ? undefined : await this.#loadAuthorities();
    const host = serverName ?? target.host ?? 'localhost';
    const raw = await this.#connect(target);
    const socket = tls.connect({
      socket: raw,
      // Offer no ALPN protocols: peers announce h2, but the peer protocol needs HTTP/1.1.
      // OpenSSL does not reject certificates here; `#verify` checks them by Go's rules.
      rejectUnauthorized: false,
      minVersion: config.minVersion,
      maxVersion: config.maxVersion,
      // An IP address is not allowed as a server name (RFC 6066, section 3).
      ...(net.isIP(host) === 0 ? { servername: host } : {}),
      cert: pair?.certificate,
      key: pair?.key.reveal(),
      ca: trusted?.pem ?? [],
      ciphers: ciphersForGoKeys(this.#ciphers),
    });
    const alert = new RefusalAlert(socket, raw, 'client');
    socket.on('error', putInGoWords);
    await this.#settled(socket, 'secureConnect');
    alert.handshakeIsOver();
    const socketPath = serverName === undefined ? target.socketPath : undefined;
    const names = typeof socketPath === 'string' ? namesOfSocket(socketPath) : { host };
    try {
      await this.#verify(socket, trusted, names);
    } catch (error) {
      alert.refuse(toError(error), this.#options.clock);
      throw error;
    }
    alert.dispose();
    return socket;
  }

  /** @throws Error with Go's text if the peer's certificate is not accepted */
  async #verify(
    socket: tls.TLSSocket,
    trusted: TrustedCertificates | undefined,
    names: ServerNames,
  ): Promise<void> {
    const certificates = verifyPeer(socket, {
      role: 'server',
      roots: trusted?.pool,
      ...names,
      nowMillis: this.#options.clock.wallMillis(),
    });
    for (const check of this.#checks) await check(certificates, socket.remoteAddress ?? '');
  }

  /** Automatically generated certificates have no common CA, so peers are not verified. */
  #isAutomatic(): boolean {
    const { isAutomatic, certFile, keyFile } = this.#options.tls.config;
    return isAutomatic && certFile === '' && keyFile === '';
  }

  #loadAuthorities(): Promise<TrustedCertificates> {
    const { config, readFile } = this.#options.tls;
    this.#authorities ??= (
      config.trustedCaFile === ''
        ? systemTrustedCertificates()
        : readNamed(readFile, config.trustedCaFile).then(parseTrustedCertificates)
    ).catch((error: unknown) => {
      this.#authorities = undefined;
      throw error;
    });
    return this.#authorities;
  }

  #socketOptions({ host, port, socketPath }: Target): net.NetConnectOpts {
    if (typeof socketPath === 'string') return { path: socketPath };
    const { localAddress } = this.#options;
    return {
      host: host ?? 'localhost',
      port: Number(port ?? 0),
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: TCP_KEEP_ALIVE_MILLIS,
      localAddress,
    };
  }

  #settled<S extends net.Socket>(socket: S, event: 'connect' | 'secureConnect'): Promise<S> {
    const { clock, dialTimeoutMillis } = this.#options;
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(dialTimeoutMillis, () => {
        socket.destroy(Object.assign(new Error('dial: i/o timeout'), { code: 'ETIMEDOUT' }));
      });
      const onError = (error: Error): void => {
        timer.cancel();
        reject(error);
      };
      const onClose = (): void => onError(new Error('dial: connection closed'));
      socket.once('error', onError);
      socket.once('close', onClose);
      socket.once(event, () => {
        timer.cancel();
        socket.off('error', onError);
        socket.off('close', onClose);
        resolve(socket);
      });
    });
  }
}

interface AgentPair {
  /** Keeps idle connections open for later requests. */
  readonly kept: http.Agent;
  /** Opens a connection for each request. */
  readonly own: http.Agent;
}

/** Address to connect to, with Node's option names. */
type Target = Pick<http.ClientRequestArgs, 'host' | 'port' | 'socketPath'>;

type Dial = (target: Target) => Promise<net.Socket>;

/** The callback of `createConnection`, the method that subclasses of Node's agents override. */
type Connected = NonNullable<Parameters<http.Agent['createConnection']>[1]>;

const OWN: http.AgentOptions = { keepAlive: false };
const KEPT: http.AgentOptions = {
  keepAlive: true,
  maxFreeSockets: MAX_IDLE_CONNECTIONS,
  timeout: IDLE_MILLIS,
};

function targetOf(url: MemberUrl): Target {
  if (url.scheme.startsWith('unix')) return { host: 'localhost', socketPath: url.host + url.path };
  return splitHostPort(url.host);
}

class DialingHttpAgent extends http.Agent {
  readonly #dial: Dial;

  constructor(dial: Dial, options: http.AgentOptions) {
    super(options);
    this.#dial = dial;
  }

  override createConnection(target: Target, connected?: Connected): undefined {
    answer(this.#dial(target), connected);
  }
}

class DialingHttpsAgent extends https.Agent {
  readonly #dial: Dial;

  constructor(dial: Dial, options: http.AgentOptions) {
    super(options);
    this.#dial = dial;
  }

  override createConnection(target: Target, connected?: Connected): undefined {
    answer(this.#dial(target), connected);
  }
}

function answer(dialed: Promise<net.Socket>, connected: Connected | undefined): void {
  dialed.then(
    (socket) => {
      if (connected === undefined) socket.destroy();
      else connected(null, forFirstRequest(socket));
    },
    // The callback's type requires a stream even for an error.
    (error: Error) => (connected as ((error: Error) => void) | undefined)?.(error),
  );
}
