import { EventEmitter } from 'node:events';
import { Http2Code } from '../../../protocol/grpc/framing/frames.js';

/** Header fields by name. The name of the status field is `:status`. */
export type Headers = Readonly<Record<string, string>>;

/**
 * The events of a {@link ClientStream}, in their usual order. If the stream is paused, `trailers`
 * can come before `data`.
 */
interface StreamEvents {
  response: [Headers];
  data: [Buffer];
  trailers: [Headers];
  /** All data has been delivered, and the server sends no more. */
  end: [];
  /** Nothing more happens on the stream. */
  close: [];
}

/** What a stream needs from its connection. */
export interface StreamOwner {
  /** The stream has something to send. */
  wantsToSend(stream: ClientStream): void;
  /** The receiver has consumed `bytes` bytes, so the stream's receive window can be replenished. */
  consumed(stream: ClientStream, bytes: number): void;
  /** The client resets the stream before it is complete. */
  resets(stream: ClientStream, code: number): void;
  closed(stream: ClientStream): void;
}

/** A request and its response on an HTTP/2 connection. */
export class ClientStream extends EventEmitter<StreamEvents> {
  /** 0 until the request headers are sent. */
  id = 0;
  /** Flow-control window: the number of bytes that may still be sent to the server. */
  sendWindow: number;
  /** Bytes taken by the receiver for which no WINDOW_UPDATE has been sent yet. */
  unreported = 0;
  /** The code with which the stream was reset; 0 if both sides ended it. */
  rstCode = 0;
  closed = false;
  readableEnded = false;
  /** Whether nothing more is sent: the request has ended, or the server has reset the stream. */
  writableFinished = false;
  hasResponded = false;
  /** The encoded request headers. */
  readonly head: Buffer;
  readonly #owner: StreamOwner;
  readonly #outgoing: Buffer[] = [];
  #isEnding = false;
  #isPaused = false;
  #hasServerEnded = false;
  /** Data that arrived while the stream was paused. */
  #held: Buffer[] = [];

  constructor(head: Buffer, sendWindow: number, owner: StreamOwner) {
    super();
    this.head = head;
    this.sendWindow = sendWindow;
    this.#owner = owner;
  }

  write(bytes: Buffer): void {
    this.#outgoing.push(bytes);
    this.#owner.wantsToSend(this);
  }

  /** Whether a part of the request, or its end, has not been sent. */
  get hasOutgoing(): boolean {
    return (
      !this.closed && (this.#outgoing.length > 0 || (this.#isEnding && !this.writableFinished))
    );
  }

  /** Ends the request. */
  end(): void {
    this.#isEnding = true;
    this.#owner.wantsToSend(this);
  }

  /**
   * Removes the next part of the request, at most `limit` bytes. Returns undefined if there is
   * nothing to send now.
   */
  take(limit: number): { readonly bytes: Buffer; readonly isLast: boolean } | undefined {
    if (this.closed || this.writableFinished) return undefined;
    const first = this.#outgoing[0] ?? Buffer.alloc(0);
    const bytes = first.subarray(0, limit);
    if (bytes.length === 0 && (first.length > 0 || !this.#isEnding)) return undefined;
    if (bytes.length < first.length) this.#outgoing[0] = first.subarray(limit);
    else this.#outgoing.shift();
    this.writableFinished = this.#isEnding && this.#outgoing.length === 0;
    return { bytes, isLast: this.writableFinished };
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    const held = this.#held;
    this.#held = [];
    for (const bytes of held) this.receive(bytes);
    this.#endIfComplete();
  }

  /** Delivers data from the server, or buffers it while the stream is paused. */
  receive(bytes: Buffer): void {
    if (this.closed) {
      this.#owner.consumed(this, bytes.length);
    } else if (this.#isPaused) {
      this.#held.push(bytes);
    } else {
      this.#owner.consumed(this, bytes.length);
      this.emit('data', bytes);
    }
  }

  /** The server sends nothing more. */
  serverEnded(): void {
    this.#hasServerEnded = true;
    this.#endIfComplete();
  }

  /** The server has reset the stream. A response that was already complete is still delivered. */
  serverReset(code: number): void {
    this.writableFinished = true;
    if (!this.#hasServerEnded || this.readableEnded) this.finish(code);
  }

  #endIfComplete(): void {
    if (!this.#hasServerEnded || this.#held.length > 0 || this.closed || this.readableEnded) return;
    this.readableEnded = true;
    this.emit('end');
    this.closeIfFinished();
  }

  /** Closes the stream if both sides have ended it. */
  closeIfFinished(): void {
    if (this.readableEnded && this.writableFinished) this.finish(Http2Code.NoError);
  }

  /** Resets the stream, so that the server stops working on the request. */
  close(code: number): void {
    if (this.closed) return;
    this.#owner.resets(this, code);
    this.finish(code);
  }

  /** Marks the stream as closed. */
  finish(code: number): void {
    if (this.closed) return;
    this.closed = true;
    this.rstCode = code;
    this.#held = [];
    this.#owner.closed(this);
    this.emit('close');
  }
}
