import { Duplex } from 'node:stream';
import type { MessagePort } from 'node:worker_threads';
import { asBuffer } from '../../base/bytes.js';

/** A message is a chunk of data, `end` after the last chunk, or `next` to request another chunk. */
type PortMessage = Uint8Array | 'end' | 'next';

/** A connection to another thread. Each side sends one chunk at a time. */
export class PortStream extends Duplex {
  /** Totals, as a socket has them. */
  bytesRead = 0;
  bytesWritten = 0;
  readonly #port: MessagePort;
  #onTaken: (() => void) | undefined;
  /** Whether the other side is waiting for `next`. */
  #owesNext = false;
  #isOtherSideClosed = false;

  constructor(port: MessagePort) {
    super({ allowHalfOpen: true });
    this.#port = port;
    port.on('message', (message: PortMessage) => this.#receive(message));
    port.once('close', () => this.#closeWhenRead());
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, taken: () => void): void {
    if (this.#isOtherSideClosed) {
      this.destroy();
      return;
    }
    this.#onTaken = taken;
    this.bytesWritten += chunk.length;
    // Copy the chunk, because `postMessage` would otherwise send its whole underlying buffer.
    const copy = new Uint8Array(chunk);
    this.#port.postMessage(copy, [copy.buffer]);
  }

  override _final(finished: () => void): void {
    this.#port.postMessage('end');
    finished();
  }

  override _read(): void {
    if (!this.#owesNext) return;
    this.#owesNext = false;
    this.#port.postMessage('next');
  }

  override _destroy(error: Error | null, destroyed: (error: Error | null) => void): void {
    this.#port.close();
    destroyed(error);
  }

  /**
   * Called when the other side has closed. As with a socket, the data that has arrived can still be
   * read, but a write destroys the stream.
   */
  #closeWhenRead(): void {
    this.#isOtherSideClosed = true;
    if (this.readableLength === 0 || this.#onTaken !== undefined) {
      this.destroy();
      return;
    }
    this.once('end', () => this.destroy());
    this.push(null);
  }

  #receive(message: PortMessage): void {
    if (message === 'next') {
      const taken = this.#onTaken;
      this.#onTaken = undefined;
      taken?.();
    } else if (message === 'end') {
      this.push(null);
    } else {
      this.#owesNext = true;
      this.bytesRead += message.length;
      if (this.push(asBuffer(message))) this._read();
    }
  }
}
