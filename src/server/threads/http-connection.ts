import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import type { MessagePort } from 'node:worker_threads';
import { PortStream } from './port-stream.js';
import type { HttpClient } from './thread-messages.js';

/**
 * A client's HTTP connection whose TLS is terminated by another thread. This class implements the
 * members of `TLSSocket` that the HTTP handlers use.
 */
export class HttpConnection extends PortStream {
  readonly encrypted = true;
  readonly authorized: boolean;
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly #certificate: Uint8Array | undefined;

  constructor(port: MessagePort, { remoteAddress, remotePort, certificate }: HttpClient) {
    super(port);
    this.authorized = certificate !== undefined;
    this.remoteAddress = remoteAddress;
    this.remotePort = remotePort;
    this.#certificate = certificate;
  }

  getPeerX509Certificate(): X509Certificate | undefined {
    return this.#certificate && new X509Certificate(this.#certificate);
  }

  asSocket(): Socket {
    return this as unknown as Socket;
  }
}
