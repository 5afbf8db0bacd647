import type { Message } from '../../raft/types.js';
import type { ByteQueue } from './byte-queue.js';
import { type FrameBatch, writeNumber } from './frame-batch.js';
import { checkFrameLength, MAX_STREAM_MESSAGE_BYTES } from './frame-error.js';
import {
  decodeMessage,
  encodeMessageInto,
  encodeSnapshot,
  messageEncodedSize,
} from './message-codec.js';

const LENGTH_BYTES = 8;
/** A MsgHeartbeat without sender and receiver, as etcd 3.7 encodes it. */
const LINK_HEARTBEAT = Buffer.from([0, 0, 0, 0, 0, 0, 0, 2, 0x08, 0x08]);

/** Encodes frames of the "message" stream: a length and a message. */
export class MessageStreamEncoder {
  encode(message: Message, batch: FrameBatch): void {
    const snapshot = encodeSnapshot(message);
    const size = messageEncodedSize(message, snapshot);
    const start = batch.claim(LENGTH_BYTES + size);
    const offset = writeNumber(batch.buffer, start, size);
    encodeMessageInto(batch.buffer, offset, message, snapshot);
  }

  encodeLinkHeartbeat(batch: FrameBatch): void {
    const offset = batch.claim(LINK_HEARTBEAT.length);
    batch.buffer.set(LINK_HEARTBEAT, offset);
  }
}

/** Decodes frames of the "message" stream. */
export class MessageStreamDecoder {
  readonly #limit: number;
  /** Length of the current frame; set as long as its message is still arriving. */
  #length: number | undefined;

  /** @param limit maximum size of a message, in bytes */
  constructor(limit = MAX_STREAM_MESSAGE_BYTES) {
    this.#limit = limit;
  }

  decode(queue: ByteQueue): Message | undefined {
    if (this.#length === undefined) {
      const length = queue.takeNumber();
      if (length === undefined) return undefined;
      checkFrameLength(length, this.#limit);
      this.#length = length;
    }
    const bytes = queue.take(this.#length);
    if (bytes === undefined) return undefined;
    this.#length = undefined;
    return decodeMessage(bytes);
  }
}
