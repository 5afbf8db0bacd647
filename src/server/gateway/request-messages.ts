import type { Readable } from 'node:stream';
import { asBuffer, EMPTY_BYTES } from '../../base/bytes.js';
import type { ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import { ConnectionMemory } from '../../protocol/grpc/clients/connection-memory.js';
import type { CountedBody } from '../../protocol/grpc/transport-options.js';
import { GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import { encodeJson } from '../../protocol/proto/json/from-json.js';
import { JsonError } from '../../protocol/proto/json/json-error.js';
import { JsonValueSplitter } from '../../protocol/proto/json/value-splitter.js';
import type { MessageTable } from '../../protocol/proto/message-table.js';

/**
 * Maximum size of the JSON form of a message, relative to the encoded message: base64 takes a third
 * more space, and some clients escape characters.
 */
const JSON_OVERHEAD = 2;

/** Returns the maximum size of the JSON form of a message, bytes. */
export function maxJsonBytes(maxMessageBytes: number): number {
  return JSON_OVERHEAD * maxMessageBytes;
}

/** Reads the messages in the body of a request. */
export class RequestMessages {
  readonly #body: Readable & Partial<CountedBody>;
  readonly #table: MessageTable;
  readonly #maxBytes: number;
  readonly #memory: ConnectionMemory;

  /** @param maxMessageBytes maximum size of an encoded message */
  constructor(
    body: Readable,
    table: MessageTable,
    maxMessageBytes: number,
    account: ClientAccount,
  ) {
    this.#body = body;
    this.#memory = new ConnectionMemory(account);
    this.#table = table;
    this.#maxBytes = maxJsonBytes(maxMessageBytes);
  }

  /**
   * Returns the first message as soon as it has arrived, and discards everything after it. An empty
   * body is an empty message.
   * @throws RpcError InvalidArgument, ResourceExhausted
   */
  async only(): Promise<Buffer> {
    for await (const message of this.#all('')) return message;
    return EMPTY_BYTES;
  }

  /**
   * Returns each message as soon as it has arrived.
   * @throws RpcError InvalidArgument, ResourceExhausted
   */
  all(): AsyncGenerator<Buffer> {
    return this.#all('Failed to decode request: ');
  }

  async *#all(errorPrefix: string): AsyncGenerator<Buffer> {
    const splitter = new JsonValueSplitter();
    const convert = (read: () => Buffer | undefined): Buffer | undefined =>
      invalidArgument(errorPrefix, () => {
        const value = read();
        return value && encodeJson(value, this.#table);
      });
    try {
      for await (const chunk of this.#chunks()) {
        splitter.push(chunk);
        for (;;) {
          const message = convert(() => splitter.next());
          if (message === undefined) break;
          yield message;
        }
        this.#check(splitter.heldBytes);
        this.#keep(splitter.heldBytes);
      }
      const last = convert(() => splitter.end());
      if (last !== undefined) yield last;
    } finally {
      this.#keep(0);
      // Discard the rest of the body.
      this.#body.resume();
    }
  }

  async *#chunks(): AsyncGenerator<Buffer> {
    // Do not destroy the request, because that would also close the connection before the response
    // was sent.
    for await (const chunk of this.#body.iterator({ destroyOnReturn: false })) {
      yield asBuffer(chunk as Uint8Array);
    }
  }

  /** Counts the unfinished message. An HTTP/2 connection does that for all of its requests. */
  #keep(bytes: number): void {
    if (this.#body.keptBytes === undefined) this.#memory.set(bytes);
    else this.#body.keptBytes = bytes;
  }

  #check(bytes: number): void {
    if (bytes <= this.#maxBytes) return;
    const text = `etcdkit: the request is larger than ${this.#maxBytes} bytes`;
    throw new RpcError(GrpcCode.ResourceExhausted, text);
  }
}

function invalidArgument<T>(prefix: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof JsonError)) throw error;
    throw new RpcError(GrpcCode.InvalidArgument, prefix + error.message);
  }
}
