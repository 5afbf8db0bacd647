import {
  checkPrefix,
  MESSAGE_PREFIX_BYTES,
  type MessageRules,
} from '../../protocol/grpc/framing/message-prefix.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { CallError } from '../errors.js';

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

  /** @param maxBytes size limit of a message */
  constructor(maxBytes: number) {
    this.#rules = { maxBytes, encoding: '' };
  }

  /** Whether a message is incomplete. */
  get incomplete(): boolean {
    return this.#buffered > 0;
  }

  /**
   * Adds bytes and passes each complete message to `take`.
   * @throws CallError ResourceExhausted if a message exceeds the limit, Internal if it is
   *   compressed
   */
  push(chunk: Buffer, take: (message: Buffer) => void): void {
    this.#chunks.push(chunk);
    this.#buffered += chunk.length;
    while (this.#buffered >= this.#needed) {
      const bytes = this.#joined();
      const length = this.#messageLength(bytes);
      const end = MESSAGE_PREFIX_BYTES + length;
      if (bytes.length < end) {
        this.#needed = end;
        return;
      }
      this.#chunks = bytes.length === end ? [] : [bytes.subarray(end)];
      this.#buffered = bytes.length - end;
      this.#needed = MESSAGE_PREFIX_BYTES;
      take(bytes.subarray(MESSAGE_PREFIX_BYTES, end));
    }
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
