import { BoundSocket, type Socket } from 'node:net';
import { type MemberUrl, splitHostPort } from '../../protocol/net/address.js';
import { parseMemberUrl } from '../../protocol/net/urls.js';
import { type Listener, listen } from '../../server/http/listener.js';

/** Further connections are closed at once. Each needs two descriptors. */
const MAX_CONNECTIONS = 16_384;

/** An address at which clients reach a real member. It stays the member's while that is down. */
export class ClientPort {
  #url: MemberUrl;
  readonly #onConnection: (socket: Socket) => void;
  #listener: Listener | undefined;
  #reservation: BoundSocket | undefined;

  /** @param onConnection gets each connection, from which nothing has been read */
  constructor(url: MemberUrl, onConnection: (socket: Socket) => void) {
    this.#url = url;
    this.#onConnection = onConnection;
  }

  /** Has the port that the system has chosen, from the first `open` on. */
  get url(): MemberUrl {
    return this.#url;
  }

  /** @throws ListenError */
  async open(): Promise<void> {
    if (this.#listener !== undefined) return;
    const onConnection = this.#onConnection;
    // The listener can share the port with the reservation, so the port is never free.
    this.#listener = await listen(this.#url, {
      onConnection,
      startsPaused: true,
      maxConnections: MAX_CONNECTIONS,
    }).finally(() => this.#endReservation());
    if (this.#isTcp) this.#url = parseMemberUrl(`${this.#url.scheme}://${this.#listener.address}`);
  }

  /** Refuses connections as a free port does, but keeps the system from giving it to others. */
  refuse(): void {
    if (this.#listener === undefined) return;
    this.close();
    if (!this.#isTcp) return;
    const { host, port } = splitHostPort(this.#url.host);
    this.#reservation = new BoundSocket({ host, port: Number(port) });
  }

  close(): void {
    // The port is closed when this returns. The promise stands for nothing else.
    void this.#listener?.close();
    this.#listener = undefined;
    this.#endReservation();
  }

  get #isTcp(): boolean {
    return this.#url.scheme.startsWith('http');
  }

  #endReservation(): void {
    this.#reservation?.close();
    this.#reservation = undefined;
  }
}
