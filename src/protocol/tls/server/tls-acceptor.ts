import { constants, createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import { createSecureContext, type SecureContext, TLSSocket } from 'node:tls';
import type { Logger } from '../../../base/logger.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { remoteAddressOf } from '../../net/address.js';
import { handshakeErrorText, isCertificateAlert } from '../go-tls-errors.js';
import type { UsableKeyPair } from '../key-pair.js';
import { RefusalAlert } from '../tls-alert.js';
import { ciphersForGoKeys } from '../tls-ciphers.js';
import { formatIp } from '../x509/ip-address.js';
import { type PeerCertificates, verifyPeer } from '../x509/peer-certificates.js';
import type { TrustedCertificates } from '../x509/trusted-certificates.js';
import { MisplacedCertificateError } from './address-check.js';
import type { CertificateSource } from './certificate-source.js';
import type { CertificateCheck } from './client-checks.js';
import type { WatchedFile } from './expiry-watch.js';
import { finishServerHandshake } from './node-tls-internals.js';

/** Time limit of a handshake. */
const HANDSHAKE_TIMEOUT_MILLIS = 10_000;

/** TLS settings of a listener. */
export interface ListenerTls {
  /** Used in log messages. */
  readonly endpoint: 'client' | 'peer';
  readonly source: CertificateSource;
  readonly clock: Clock;
  /** Trusted CAs for client certificates. If undefined, no client certificate is requested. */
  readonly clientAuthorities: TrustedCertificates | undefined;
  /** Checks that are run, in order, on a verified client certificate. */
  readonly checks: readonly CertificateCheck[];
  readonly minVersion: 'TLSv1.2' | 'TLSv1.3';
  readonly maxVersion: 'TLSv1.2' | 'TLSv1.3';
  /** Certificate files whose expiry is watched. */
  readonly watched: readonly WatchedFile[];
  /** OpenSSL names of the cipher suites; undefined selects OpenSSL's default. */
  readonly ciphers: string | undefined;
}

export interface TlsAcceptorOptions {
  readonly tls: ListenerTls;
  /** ALPN protocols in order of preference. */
  readonly protocols: readonly string[];
  readonly logger: Logger;
  /** Called after each successful handshake, with the TLS connection and its TCP socket. */
  readonly onSecure: (socket: TLSSocket, raw: Socket) => void;
}

/** A connecting client, for log messages. */
interface Visitor {
  readonly remote: string;
  serverName: string;
  /** The client's certificate chain, once it is verified. */
  certificates?: PeerCertificates;
}

/**
 * Performs TLS handshakes on connections that a listener accepted. Client certificates are verified
 * by Go's rules. `tls.Server` would also apply OpenSSL's rules, which reject some certificates that
 * Go accepts, so the `TLSSocket`s are created directly.
 */
export class TlsAcceptor {
  readonly #options: TlsAcceptorOptions;
  #pair: UsableKeyPair | undefined;
  #context: SecureContext | undefined;

  constructor(options: TlsAcceptorOptions) {
    this.#options = options;
  }

  /** Starts the handshake on a connection. */
  accept(raw: Socket): void {
    // Read the address now: it is not available any more once the connection is broken.
    const visitor: Visitor = { remote: remoteAddressOf(raw), serverName: '' };
    this.#loadContext().then(
      (context) => {
        if (!raw.destroyed) this.#shakeHands(raw, context, visitor);
      },
      (error: Error) => {
        const { certFile, keyFile } = this.#options.tls.source;
        const isMissing = (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
        this.#options.logger.warn(
          isMissing ? 'failed to find peer cert files' : 'failed to create peer certificate',
          { 'cert-file': certFile, 'key-file': keyFile, error: error.message },
        );
        this.#logRejection(visitor, error.message);
        raw.destroy();
      },
    );
  }

  /** Returns the TLS context. Creates a new one if the certificate was replaced. */
  async #loadContext(): Promise<SecureContext> {
    const { tls } = this.#options;
    const pair = await tls.source.load();
    if (this.#context === undefined || pair !== this.#pair) {
      this.#context = createContext(tls, pair);
      this.#pair = pair;
    }
    return this.#context;
  }

  #shakeHands(raw: Socket, secureContext: SecureContext, visitor: Visitor): void {
    const { clientAuthorities, clock } = this.#options.tls;
    if (raw.readableEnded) {
      this.#logRejection(visitor, 'EOF');
      raw.destroy();
      return;
    }
    const isMutual = clientAuthorities !== undefined;
    const socket = new TLSSocket(raw, {
      isServer: true,
      secureContext,
      ALPNProtocols: [...this.#options.protocols],
      requestCert: isMutual,
      // This makes OpenSSL refuse clients without a certificate. `#verify` checks the certificates
      // that clients do present.
      rejectUnauthorized: isMutual,
    });
    const alert = isMutual ? new RefusalAlert(socket, raw, 'server') : undefined;
    let isOver = false;
    const end = (reason: string): boolean => {
      if (isOver) return false;
      isOver = true;
      timer.cancel();
      visitor.serverName = socket.servername || '';
      this.#logRejection(visitor, reason);
      return true;
    };
    const refuse = (reason: string): void => {
      if (end(reason)) socket.destroy();
    };
    const onError = (error: Error): void => refuse(handshakeErrorText(error));
    const onClose = (): void => refuse('EOF');
    socket.on('error', onError);
    // Errors of the TCP connection during the handshake are emitted only as `_tlsError`.
    socket.on('_tlsError', onError);
    socket.once('close', onClose);
    // Listeners allow half-open connections, so a client that hangs up causes no `close`. The TCP
    // socket reports the end if it has read it before the TLS socket took over.
    socket.once('end', onClose);
    raw.once('end', onClose);
    const timer = clock.setTimer(HANDSHAKE_TIMEOUT_MILLIS, () => refuse('i/o timeout'));
    socket.once('secure', () => {
      alert?.handshakeIsOver();
      // From here on, a refused certificate is the better reason to log.
      socket.off('end', onClose);
      raw.off('end', onClose);
      this.#verify(socket, visitor).then(
        () => {
          if (isOver) return;
          isOver = true;
          timer.cancel();
          socket.off('_tlsError', onError);
          socket.off('close', onClose);
          alert?.dispose();
          if (socket.readableEnded) {
            // The client has hung up after the handshake, so it was not rejected.
            socket.destroy();
            return;
          }
          finishServerHandshake(socket);
          this.#logLateRefusal(socket, visitor);
          this.#options.onSecure(socket, raw);
          socket.off('error', onError);
        },
        (error: Error) => {
          if (!end(error.message)) return;
          const isQuiet = error instanceof MisplacedCertificateError;
          if (alert === undefined || isQuiet) socket.destroy();
          else alert.refuse(error, clock);
        },
      );
    });
  }

  /**
   * Logs a client that rejects the server's certificate after the handshake, which is possible with
   * TLS 1.3.
   */
  #logLateRefusal(socket: TLSSocket, { remote }: Visitor): void {
    socket.once('error', (error) => {
      if (!isCertificateAlert(error)) return;
      const serverName = socket.servername || '';
      this.#logRejection({ remote, serverName }, handshakeErrorText(error));
    });
  }

  /** @throws Error with Go's text if the client is refused */
  async #verify(socket: TLSSocket, visitor: Visitor): Promise<void> {
    const { clientAuthorities, checks, clock } = this.#options.tls;
    if (clientAuthorities === undefined) return;
    const certificates = verifyPeer(socket, {
      role: 'client',
      roots: clientAuthorities.pool,
      nowMillis: clock.wallMillis(),
    });
    visitor.certificates = certificates;
    const address = (socket.remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/, '');
    for (const check of checks) await check(certificates, address);
    socket.authorized = true;
  }

  #logRejection({ remote, serverName, certificates }: Visitor, error: string): void {
    const { logger, tls } = this.#options;
    // Do not log a warning if the client has merely disconnected.
    const level = error === 'EOF' ? 'debug' : 'warn';
    const names = certificates && {
      'ip-addresses': certificates[0].ipAddresses.map(formatIp),
      'dns-names': certificates[0].dnsNames,
    };
    logger[level](`rejected connection on ${tls.endpoint} endpoint`, {
      'remote-addr': remote,
      'server-name': serverName,
      ...names,
      error,
    });
  }
}

function createContext(
  { clientAuthorities, ciphers, minVersion, maxVersion, endpoint }: ListenerTls,
  pair: UsableKeyPair,
): SecureContext {
  return createSecureContext({
    cert: pair.certificate,
    key: pair.key.reveal(),
    minVersion,
    maxVersion,
    ciphers: ciphersForGoKeys(ciphers),
    // Without this, a listener that requires client certificates would refuse clients that try to
    // resume a session.
    sessionIdContext: createHash('sha256').update(endpoint).digest('hex').slice(0, 32),
    // Disable resumption: a resumed session does not present the certificate chain again.
    ...(clientAuthorities === undefined
      ? {}
      : {
          ca: clientAuthorities.pem,
          secureOptions: constants.SSL_OP_NO_TICKET,
        }),
  });
}
