import { createCipheriv } from 'node:crypto';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { Clock } from '../../base/platform/time/clock.js';
import { setImmediate } from '../../base/platform/time/real-timers.js';
import { APPLICATION_DATA_RECORD, type RecordKeys, recordKeys, TAG_BYTES } from './record-keys.js';
import { CertificateError } from './x509/verify-certificate.js';

/** TLS alerts about certificates (RFC 8446, section 6.2). */
const Alert = { badCertificate: 42, certificateExpired: 45, unknownCa: 48 } as const;

const FATAL = 2;
const ALERT_RECORD = 21;

/** Maximum time to wait until the alert is sent, in milliseconds. */
const MAX_SEND_MILLIS = 1000;

/** Length of a session ticket record, which an OpenSSL server sends after the handshake. */
const TICKET_RECORD_BYTES = 79;

/**
 * Tells the other side of a connection that its certificate was rejected. Certificates are checked
 * after the handshake, and Node.js cannot send alerts then; the other side would only see that the
 * connection was closed. This class therefore encrypts and writes the alert itself. That works only
 * with TLS 1.3, because Node.js does not expose all the data needed to derive the keys of earlier
 * TLS versions.
 */
export class RefusalAlert {
  readonly #socket: TLSSocket;
  readonly #raw: Socket;
  readonly #side: 'server' | 'client';
  /** The connection's secrets as reported by Node.js, in lines of the NSS key log format. */
  #keyLog: Buffer[] = [];
  #writtenInHandshake = 0;

  /** @param socket a TLS socket on top of `raw`, before its handshake */
  constructor(socket: TLSSocket, raw: Socket, side: 'server' | 'client') {
    this.#socket = socket;
    this.#raw = raw;
    this.#side = side;
    socket.on('keylog', this.#onSecret);
  }

  readonly #onSecret = (line: Buffer): void => void this.#keyLog.push(line);

  /** Call this immediately after the handshake. */
  handshakeIsOver(): void {
    this.#writtenInHandshake = this.#raw.bytesWritten;
  }

  /** Deletes the secrets. Call this when the connection is accepted. */
  dispose(): void {
    this.#socket.off('keylog', this.#onSecret);
    this.#keyLog = [];
  }

  /**
   * Sends the alert that Go sends for this error, if possible, and closes the connection. Nothing
   * else may have been written to the connection since the handshake.
   */
  refuse(error: Error, clock: Pick<Clock, 'setTimer'>): void {
    const close = (): void => {
      timer.cancel();
      this.dispose();
      this.#socket.destroy();
    };
    const timer = clock.setTimer(MAX_SEND_MILLIS, close);
    // Wait until the session tickets are written at the end of this event loop turn, because the
    // nonce depends on how many were sent.
    setImmediate(() => {
      // Go's clients always send this alert.
      const alert = this.#side === 'client' ? Alert.badCertificate : alertOf(error);
      const record = this.#record(alert);
      if (record === undefined) close();
      else this.#raw.write(record, close);
    });
  }

  #record(alert: number): Buffer | undefined {
    const secret = this.#secret();
    if (secret === undefined || this.#socket.destroyed || this.#raw.destroyed) return undefined;
    // The nonce contains the number of records sent before. On a server, those records are the
    // session tickets.
    const bytes = this.#side === 'client' ? 0 : this.#raw.bytesWritten - this.#writtenInHandshake;
    const sent = bytes / TICKET_RECORD_BYTES;
    const keys = recordKeys(this.#socket, secret);
    if (keys === undefined || !Number.isInteger(sent) || sent > 0xff) return undefined;
    return encryptedAlert(keys, sent, alert);
  }

  /** Returns the secret that our side uses for encryption. */
  #secret(): string | undefined {
    const name = `${this.#side.toUpperCase()}_TRAFFIC_SECRET_0 `;
    return this.#keyLog
      .map((bytes) => bytes.toString('latin1'))
      .find((text) => text.startsWith(name));
  }
}

function alertOf(error: Error): number {
  if (!(error instanceof CertificateError)) return Alert.badCertificate;
  switch (error.fault) {
    case 'unknown-authority':
    case 'self-signed':
      return Alert.unknownCa;
    case 'expired':
    case 'not-yet-valid':
      return Alert.certificateExpired;
    default:
      return Alert.badCertificate;
  }
}

/** Encrypts a record that contains one alert. */
function encryptedAlert(keys: RecordKeys, sequence: number, alert: number): Buffer {
  const message = Buffer.from([FATAL, alert, ALERT_RECORD]);
  const header = Buffer.from([APPLICATION_DATA_RECORD, 3, 3, 0, message.length + TAG_BYTES]);
  const encryption = createCipheriv(...keys(sequence));
  encryption.setAAD(header, { plaintextLength: message.length });
  const encrypted = [encryption.update(message), encryption.final()];
  return Buffer.concat([header, ...encrypted, encryption.getAuthTag()]);
}
