import type { Socket } from 'node:net';
import { emitDataDirectly } from '../../net/direct-data.js';
import type { ClientAccount } from '../clients/client-account.js';
import type { InputReader, InputTurns } from './input-turns.js';

/** Reads from a connection's socket, unless it must wait for its turn or the client does not read. */
export class SocketInput implements InputReader {
  readonly account: ClientAccount;
  readonly read: InputReader['read'];
  busyUntil = Number.NEGATIVE_INFINITY;
  readonly #socket: Socket;
  #isWaiting = false;
  #isChoked = false;

  constructor(
    socket: Socket,
    account: ClientAccount,
    turns: InputTurns,
    read: InputReader['read'],
  ) {
    this.#socket = socket;
    this.account = account;
    this.read = read;
    // Close when the client ends its side; a half-open connection would never close.
    socket.allowHalfOpen = false;
    emitDataDirectly(socket);
    socket.on('data', (chunk: Buffer) => turns.receive(this, chunk));
    socket.on('end', () => socket.destroy());
    // Do not log here. The owner of the listener logs socket errors.
    socket.on('error', () => socket.destroy());
    socket.resume();
  }

  pause(): void {
    this.#isWaiting = true;
    this.#socket.pause();
  }

  resume(): void {
    this.#isWaiting = false;
    if (!this.#isChoked) this.#socket.resume();
  }

  /** Stops reading requests from a client that does not read its responses. */
  choke(): void {
    this.#isChoked = true;
    this.#socket.pause();
  }

  unchoke(): void {
    if (this.#isChoked && !this.#isWaiting) this.#socket.resume();
    this.#isChoked = false;
  }
}
