import { gunzipSync } from 'node:zlib';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { errorMessage, isError } from '../../../base/errors.js';
import { quoteGo } from '../../../base/go-format.js';
import { allocateWithMargins } from '../../../base/margins.js';
import { GrpcCode, RpcError } from '../../proto/errors.js';
import {
  checkPrefix,
  GZIP,
  isIdentity,
  MESSAGE_PREFIX_BYTES,
  type MessageRules,
} from '../framing/message-prefix.js';

/** Length of the header at the start of gzip data. */
const GZIP_HEADER_BYTES = 10;
/** Initial buffer size for a message that arrives in parts, bytes. */
const FIRST_PART_BYTES = 16 * 1024;

/** Reassembles a call's messages if they arrive in parts. */
export class MessageAssembler {
  readonly #rules: MessageRules;
  readonly #prefix = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES);
  #prefixBytes = 0;
  #message: Buffer = EMPTY_BYTES;
  #messageBytes = 0;
  #filled = 0;

  constructor(rules: MessageRules) {
    this.#rules = rules;
  }

  /** Size of the buffer, bytes. */
  get heldBytes(): number {
    return this.#message.length;
  }

  /** Whether bytes of a message have arrived and {@link take} has not returned that message yet. */
  get isInside(): boolean {
    return this.#prefixBytes > 0;
  }

  /** Whether the length prefix of the current message has been read completely. */
  get hasPrefix(): boolean {
    return this.#prefixBytes === MESSAGE_PREFIX_BYTES;
  }

  /**
   * Reads from `start` until a message is complete or `end` is reached. Returns the position at
   * which it stopped.
   * @throws RpcError if the message is not allowed
   */
  push(bytes: Buffer, start: number, end: number): number {
    let position = start;
    while (this.#prefixBytes < MESSAGE_PREFIX_BYTES && position < end) {
      this.#prefix[this.#prefixBytes++] = bytes[position++] ?? 0;
      if (this.#prefixBytes === MESSAGE_PREFIX_BYTES) {
        this.#messageBytes = checkPrefix(this.#prefix, 0, this.#rules);
      }
    }
    const count = Math.min(this.#messageBytes - this.#filled, end - position);
    if (count <= 0) return position;
    this.#grow(this.#filled + count);
    bytes.copy(this.#message, this.#filled, position, position + count);
    this.#filled += count;
    return position + count;
  }

  /** Whether a complete message is ready for {@link take}. */
  get isComplete(): boolean {
    return this.#prefixBytes === MESSAGE_PREFIX_BYTES && this.#filled === this.#messageBytes;
  }

  /**
   * Returns the complete message, decompressed if necessary.
   * @throws RpcError if it cannot be decompressed, or is too large afterwards
   */
  take(): Buffer {
    const message = this.#message;
    const isCompressed = this.#prefix[0] === 1;
    this.#prefixBytes = 0;
    this.#message = EMPTY_BYTES;
    this.#messageBytes = 0;
    this.#filled = 0;
    return isCompressed ? decompress(message, this.#rules) : message;
  }

  /**
   * Enlarges the buffer as data arrive. Its size never depends on the announced length alone, so a
   * client cannot reserve memory without sending data. Each buffer is four times as large as the
   * previous one, because allocating memory costs more than copying the data.
   */
  #grow(needed: number): void {
    if (needed <= this.#message.length) return;
    const size = Math.max(needed, FIRST_PART_BYTES, 4 * this.#message.length);
    const larger = allocateWithMargins(Math.min(size, this.#messageBytes));
    this.#message.copy(larger, 0, 0, this.#filled);
    this.#message = larger;
  }
}

/** @throws RpcError with the error text of Go's gRPC library for an unsupported encoding */
export function checkEncoding(encoding: string): void {
  if (isIdentity(encoding) || encoding === GZIP) return;
  const text = `grpc: Decompressor is not installed for grpc-encoding ${quoteGo(encoding)}`;
  throw new RpcError(GrpcCode.Unimplemented, text);
}

function decompress(message: Buffer, { maxBytes }: MessageRules): Buffer {
  try {
    return gunzipSync(message, { maxOutputLength: Math.max(maxBytes, 1) });
  } catch (error) {
    if (isError(error) && 'code' in error && error.code === 'ERR_BUFFER_TOO_LARGE') {
      const text = `grpc: received message after decompression larger than max ${maxBytes}`;
      throw new RpcError(GrpcCode.ResourceExhausted, text);
    }
    throw new RpcError(GrpcCode.Internal, gzipFault(message, error));
  }
}

/** Returns the error text of Go's gRPC library for a message that is not valid gzip. */
function gzipFault(message: Buffer, error: unknown): string {
  const header = 'grpc: failed to decompress the message';
  if (message.length === 0) return `${header}: EOF`;
  if (message.length < GZIP_HEADER_BYTES) return `${header}: unexpected EOF`;
  const reason = errorMessage(error);
  if (reason === 'incorrect header check') return `${header}: gzip: invalid header`;
  const body = 'grpc: failed to read decompressed data';
  if (reason === 'unexpected end of file') return `${body}: unexpected EOF`;
  return /^incorrect (data|length) check$/.test(reason)
    ? `${body}: gzip: invalid checksum`
    : `${body}: flate: corrupt input`;
}
