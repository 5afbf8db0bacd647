import { uint32BeAt } from '../../../base/bytes.js';
import {
  CLIENT_PREFACE,
  DEFAULT_MAX_FRAME_BYTES,
  FRAME_HEADER_BYTES,
  Http2Code,
} from '../framing/frames.js';
import { ConnectionError } from './connection-error.js';

/** Receives frames. The payload is `bytes` from `start` to `end`. */
export interface FrameSink {
  /** Whether payloads are used only during the call, so that their memory may be reused. */
  readonly copiesPayloads?: boolean;
  /** Whether to continue. If false, the remaining frames are discarded. */
  readonly isReading: boolean;
  frame(
    type: number,
    flags: number,
    streamId: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void;
}

/** Splits received bytes into frames. Only frames that span several chunks are copied. */
export class FrameSplitter {
  readonly #sink: FrameSink;
  #prefaceBytes = 0;
  /**
   * Buffer for an incomplete frame. It is sized for the header at first, then for the whole frame.
   */
  #partial: Buffer | undefined;
  #filled = 0;

  /** @param hasPreface whether the bytes start with the client connection preface */
  constructor(sink: FrameSink, hasPreface = true) {
    this.#sink = sink;
    if (!hasPreface) this.#prefaceBytes = CLIENT_PREFACE.length;
  }

  /**
   * Stops after `maxFrames` frames, and then returns the rest of the chunk, to be pushed later.
   * @throws ConnectionError, and any error that the sink throws
   */
  push(chunk: Buffer, maxFrames: number = Number.POSITIVE_INFINITY): Buffer | undefined {
    let frames = 0;
    let position = this.#prefaceBytes < CLIENT_PREFACE.length ? this.#preface(chunk) : 0;
    const previous = this.#partial;
    if (previous !== undefined) position = this.#complete(previous, chunk, position);
    while (this.#sink.isReading && chunk.length - position >= FRAME_HEADER_BYTES) {
      const end = position + FRAME_HEADER_BYTES + payloadBytes(chunk, position);
      if (end > chunk.length) break;
      if (frames++ >= maxFrames) return chunk.subarray(position);
      this.#deliver(chunk, position, end);
      position = end;
    }
    if (position < chunk.length && this.#sink.isReading) this.#keep(chunk, position, previous);
    return undefined;
  }

  #preface(chunk: Buffer): number {
    const count = Math.min(CLIENT_PREFACE.length - this.#prefaceBytes, chunk.length);
    const start = this.#prefaceBytes;
    if (CLIENT_PREFACE.compare(chunk, 0, count, start, start + count) !== 0) {
      throw new ConnectionError(Http2Code.ProtocolError, 'bad client preface');
    }
    this.#prefaceBytes += count;
    return count;
  }

  /** Continues the frame that began in an earlier chunk; returns where the next frame starts. */
  #complete(head: Buffer, chunk: Buffer, start: number): number {
    let partial = head;
    let position = this.#fill(partial, chunk, start);
    if (this.#filled < partial.length) return position;
    if (partial.length === FRAME_HEADER_BYTES) {
      const bytes = payloadBytes(partial, 0);
      if (bytes > 0) {
        partial = Buffer.allocUnsafe(FRAME_HEADER_BYTES + bytes);
        head.copy(partial);
        this.#partial = partial;
        position = this.#fill(partial, chunk, position);
        if (this.#filled < partial.length) return position;
      }
    }
    this.#partial = undefined;
    this.#deliver(partial, 0, partial.length);
    return position;
  }

  #fill(partial: Buffer, chunk: Buffer, position: number): number {
    const count = Math.min(partial.length - this.#filled, chunk.length - position);
    chunk.copy(partial, this.#filled, position, position + count);
    this.#filled += count;
    return position + count;
  }

  /** @param spare the buffer of a delivered frame; the frames of a large message have one length */
  #keep(chunk: Buffer, position: number, spare: Buffer | undefined): void {
    const hasHead = chunk.length - position >= FRAME_HEADER_BYTES;
    const bytes = FRAME_HEADER_BYTES + (hasHead ? payloadBytes(chunk, position) : 0);
    const isReusable = spare?.length === bytes && this.#sink.copiesPayloads === true;
    this.#partial = isReusable ? spare : Buffer.allocUnsafe(bytes);
    this.#filled = 0;
    this.#fill(this.#partial, chunk, position);
  }

  #deliver(bytes: Buffer, at: number, end: number): void {
    const streamId = uint32BeAt(bytes, at + 5) & 0x7fffffff;
    const start = at + FRAME_HEADER_BYTES;
    this.#sink.frame(bytes[at + 3] ?? 0, bytes[at + 4] ?? 0, streamId, bytes, start, end);
  }
}

function payloadBytes(bytes: Buffer, at: number): number {
  const length = ((bytes[at] ?? 0) << 16) | ((bytes[at + 1] ?? 0) << 8) | (bytes[at + 2] ?? 0);
  if (length > DEFAULT_MAX_FRAME_BYTES) {
    throw new ConnectionError(Http2Code.FrameSizeError, `frame of ${length} octets`);
  }
  return length;
}
