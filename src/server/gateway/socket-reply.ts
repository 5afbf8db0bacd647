import type { WebSocket } from 'ws';
import type { GatewayReply } from './reply.js';

/** `write` returns a promise once this many bytes are buffered for a slow client. */
const BUFFERED_BYTES = 64 * 1024;
/** WebSocket close code for a connection that has ended normally. */
const NORMAL_CLOSURE = 1000;

/** A response over a WebSocket: each line is a message. No status or headers are sent. */
export class SocketReply implements GatewayReply {
  readonly gone: AbortSignal;
  readonly #socket: WebSocket;
  /** Whether the current line has been sent only in part. */
  #isOpen = false;

  constructor(socket: WebSocket) {
    this.#socket = socket;
    const gone = new AbortController();
    this.gone = gone.signal;
    socket.once('close', () => gone.abort());
  }

  send(_status: number, _headers: object, text: string): void {
    void this.write(text);
    this.end();
  }

  begin(): void {}

  write(text: string): Promise<void> | undefined {
    if (this.gone.aborted) return undefined;
    const isEnd = text.endsWith('\n');
    this.#isOpen = !isEnd;
    let sent: () => void = () => {};
    const promise = new Promise<void>((resolve) => {
      sent = resolve;
    });
    // The callback gets an error if the connection is lost; then `gone` is aborted, too.
    this.#socket.send(isEnd ? text.slice(0, -1) : text, { fin: isEnd }, () => sent());
    return this.#socket.bufferedAmount < BUFFERED_BYTES ? undefined : promise;
  }

  end(): void {
    if (this.gone.aborted) return;
    if (this.#isOpen) this.#socket.send('', { fin: true });
    this.#socket.close(NORMAL_CLOSURE);
  }
}
