import {
  checkPrefix,
  MESSAGE_PREFIX_BYTES,
  type MessageRules,
} from '../../protocol/grpc/framing/message-prefix.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { CallError } from '../errors.js';

/** A message of this length gets its buffer at once, so that its chunks need not be kept. */
const LARGE_BYTES = 1024 * 1024;

/** Returns a function that gets the bytes of one large message, and passes smaller ones on. */
export type MessageCutter = (
  take: (message: Buffer) => void,
) => (chunk: Buffer, isLast: boolean) => void;

/** Splits a stream of bytes into gRPC messages. */
export class MessageDecoder {
  readonly #rules: MessageRules;
  #chunks: Buffer[] = [];
  #buffered = 0;
  /**
   * Number of bytes needed for the next step: the size of a prefix, or of a prefix plus its
   * message.
   */
  #needed = MESSAGE_PREFIX_BYTES;
  /** The buffer of a large message that is incomplete. It has the first `buffered` bytes. */
  #large: Buffer | undefined;
  readonly #cutter: MessageCutter | undefined;
  /** In place of that buffer, if there is a cutter. */
  #cut: { readonly push: ReturnType<MessageCutter>; missing: number } | undefined;

  /** @param maxBytes size limit of a message */
  constructor(maxBytes: number, cutter?: MessageCutter) {
    this.#cutter = cutter;
    this.#rules = { maxBytes, encoding: '' };
  }

  /** Whether a message is incomplete. */
  get incomplete(): boolean {
    return this.#buffered > 0 || this.#cut !== undefined;
  }

  /**
   * Adds bytes and passes each complete message to `take`.
   * @throws CallError ResourceExhausted if a message exceeds the limit, Internal if it is
   *   compressed
   */
  push(chunk: Buffer, take: (message: Buffer) => void): void {
    const rest =
      this.#large === undefined ? this.#passOn(chunk) : this.#fill(this.#large, chunk, take);
    if (rest.length === 0) return;
    this.#chunks.push(rest);
    this.#buffered += rest.length;
    while (this.#buffered >= this.#needed) {
      const bytes = this.#joined();
      const length = this.#messageLength(bytes);
      const end = MESSAGE_PREFIX_BYTES + length;
      if (bytes.length < end) {
        if (end < LARGE_BYTES) this.#needed = end;
        else if (this.#cutter !== undefined) {
          this.#cut = { push: this.#cutter(take), missing: length };
          [this.#chunks, this.#buffered] = [[], 0];
          this.#passOn(bytes.subarray(MESSAGE_PREFIX_BYTES));
        } else {
          this.#large = Buffer.allocUnsafe(end);
          bytes.copy(this.#large);
          this.#chunks = [];
        }
        return;
      }
      this.#chunks = bytes.length === end ? [] : [bytes.subarray(end)];
      this.#buffered = bytes.length - end;
      this.#needed = MESSAGE_PREFIX_BYTES;
      take(bytes.subarray(MESSAGE_PREFIX_BYTES, end));
    }
  }

  /** Continues the message that is being cut, if any. Returns what follows it in the chunk. */
  #passOn(chunk: Buffer): Buffer {
    const cut = this.#cut;
    if (cut === undefined) return chunk;
    const part = chunk.subarray(0, cut.missing);
    cut.missing -= part.length;
    if (cut.missing === 0) this.#cut = undefined;
    cut.push(part, cut.missing === 0);
    return chunk.subarray(part.length);
  }

  /** Continues a large message. Returns what follows it in the chunk. */
  #fill(large: Buffer, chunk: Buffer, take: (message: Buffer) => void): Buffer {
    const copied = chunk.copy(large, this.#buffered);
    this.#buffered += copied;
    if (this.#buffered === large.length) {
      this.#large = undefined;
      this.#buffered = 0;
      this.#needed = MESSAGE_PREFIX_BYTES;
      take(large.subarray(MESSAGE_PREFIX_BYTES));
    }
    return chunk.subarray(copied);
  }

  #joined(): Buffer {
    const [only] = this.#chunks;
    const bytes =
      this.#chunks.length === 1 && only !== undefined ? only : Buffer.concat(this.#chunks);
    this.#chunks = [bytes];
    return bytes;
  }

  #messageLength(bytes: Buffer): number {
    try {
      return checkPrefix(bytes, 0, this.#rules);
    } catch (error) {
      throw error instanceof RpcError ? new CallError(error.code, error.message) : error;
    }
  }
}
