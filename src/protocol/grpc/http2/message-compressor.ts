import { createGzip, gzipSync } from 'node:zlib';
import { asBuffer } from '../../../base/bytes.js';

/**
 * Messages up to this size are compressed at once if no other message waits. All others are
 * compressed on another thread.
 */
const MAX_SYNC_BYTES = 16 * 1024;
/** Size of the pieces of a compressed message. */
const PIECE_BYTES = 64 * 1024;

/** A message as it is sent, usually compressed. */
export interface EncodedMessage {
  readonly pieces: readonly Buffer[];
  /** Total size of the pieces. */
  readonly length: number;
  readonly isCompressed: boolean;
}

/** Compresses the messages of one call with gzip, preserving their order. */
export class MessageCompressor {
  readonly #onWaiting: (bytes: number) => void;
  #waitingBytes = 0;
  /** Resolves when all messages added so far were passed on; undefined if none is waiting. */
  #last: Promise<void> | undefined;
  #isCancelled = false;

  /**
   * @param onWaiting called with the size of a message that has to wait, and with the negated size
   *   when the wait is over
   */
  constructor(onWaiting: (bytes: number) => void) {
    this.#onWaiting = onWaiting;
  }

  /** Size of the messages that are not compressed yet. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /**
   * Compresses a message and passes the result to `send`. This happens synchronously if the message
   * is small and no other message is waiting. The bytes of the message must not change.
   * @param isCounted whether to report the memory of the message; false if the service counts it
   */
  add(
    pieces: readonly Uint8Array[],
    isCounted: boolean,
    send: (message: EncodedMessage) => void,
  ): void {
    const length = lengthOf(pieces);
    if (this.#last === undefined && length <= MAX_SYNC_BYTES) {
      send(compressAtOnce(pieces, length));
      return;
    }
    this.#waitingBytes += length;
    if (isCounted) this.#onWaiting(length);
    this.#continue(async () => {
      const message = this.#isCancelled ? undefined : await compress(pieces, length);
      this.#waitingBytes -= length;
      if (isCounted) this.#onWaiting(-length);
      if (message !== undefined && !this.#isCancelled) send(message);
    });
  }

  /** Calls back when all messages have been passed on, or at once if they were discarded. */
  afterAll(callback: () => void): void {
    if (this.#last === undefined || this.#isCancelled) callback();
    else this.#continue(async () => callback());
  }

  /** Discards the messages that are not compressed yet. */
  cancel(): void {
    this.#isCancelled = true;
  }

  #continue(step: () => Promise<void>): void {
    const last = (this.#last ?? Promise.resolve()).then(step).then(() => {
      if (this.#last === last) this.#last = undefined;
    });
    this.#last = last;
  }
}

function compressAtOnce(pieces: readonly Uint8Array[], length: number): EncodedMessage {
  if (length === 0) return { pieces: [], length, isCompressed: false };
  const compressed = gzipSync(Buffer.concat(pieces, length));
  return { pieces: [compressed], length: compressed.length, isCompressed: true };
}

/**
 * Compresses on another thread, in short steps, so that disk I/O does not wait for the thread pool.
 */
async function compress(pieces: readonly Uint8Array[], length: number): Promise<EncodedMessage> {
  const compressed: Buffer[] = [];
  try {
    const gzip = createGzip({ chunkSize: PIECE_BYTES });
    for (const piece of pieces) gzip.write(piece);
    gzip.end();
    for await (const chunk of gzip) compressed.push(chunk as Buffer);
  } catch {
    // zlib ran out of memory. Send the message uncompressed, which the client also accepts.
    return { pieces: pieces.map(asBuffer), length, isCompressed: false };
  }
  return { pieces: compressed, length: lengthOf(compressed), isCompressed: true };
}

function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce((sum, piece) => sum + piece.length, 0);
}
