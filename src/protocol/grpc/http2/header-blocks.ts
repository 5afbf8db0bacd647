import {
  FLAG_END_HEADERS,
  FLAG_END_STREAM,
  FLAG_PADDED,
  FLAG_PRIORITY,
  Http2Code,
} from '../framing/frames.js';
import { HeaderListTooLargeError, HpackError } from '../framing/hpack.js';
import { ConnectionError } from './connection-error.js';

/** Size of a PRIORITY frame, and of the same fields in a HEADERS frame. */
export const PRIORITY_BYTES = 5;

/** A complete header block, decoded. */
export interface HeaderBlock<Head> {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly head: Head;
}

/** Limits of a header block that spans several frames. */
export interface BlockLimits {
  readonly maxBytes: number;
  readonly maxFrames: number;
}

/** A header block whose last part has not arrived. */
interface Unfinished {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly parts: Buffer[];
  bytes: number;
}

/** Assembles a connection's header blocks from their frames. Subclasses decode the blocks. */
export abstract class HeaderBlocks<Head> {
  readonly #limits: BlockLimits;
  #unfinished: Unfinished | undefined;

  constructor(limits: BlockLimits) {
    this.#limits = limits;
  }

  /** Whether a header block is incomplete. Only CONTINUATION frames may follow then. */
  get isInside(): boolean {
    return this.#unfinished !== undefined;
  }

  /**
   * Handles a HEADERS frame. Returns undefined if the header block is not complete yet.
   * @throws ConnectionError
   */
  begin(
    streamId: number,
    flags: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): HeaderBlock<Head> | undefined {
    if (streamId === 0) throw new ConnectionError(Http2Code.ProtocolError, 'HEADERS on stream 0');
    let from = start;
    let to = end;
    if ((flags & FLAG_PADDED) !== 0) {
      to -= paddingOf(bytes, start, end);
      from += 1;
    }
    if ((flags & FLAG_PRIORITY) !== 0) from += PRIORITY_BYTES;
    if (from > to) throw new ConnectionError(Http2Code.ProtocolError, 'padding beyond the frame');
    if ((flags & FLAG_PRIORITY) !== 0) checkDependency(streamId, bytes, from - PRIORITY_BYTES);
    const endStream = (flags & FLAG_END_STREAM) !== 0;
    if ((flags & FLAG_END_HEADERS) !== 0) {
      return { streamId, endStream, head: this.decode(bytes, from, to) };
    }
    const first = Buffer.from(bytes.subarray(from, to));
    this.#unfinished = { streamId, endStream, parts: [first], bytes: first.length };
    return undefined;
  }

  /**
   * Handles a CONTINUATION frame. Returns undefined if the header block is not complete yet.
   * @throws ConnectionError
   */
  resume(
    streamId: number,
    flags: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): HeaderBlock<Head> | undefined {
    const unfinished = this.#unfinished;
    if (unfinished === undefined || unfinished.streamId !== streamId) {
      throw new ConnectionError(Http2Code.ProtocolError, 'CONTINUATION without HEADERS');
    }
    const { parts, endStream } = unfinished;
    parts.push(Buffer.from(bytes.subarray(start, end)));
    unfinished.bytes += end - start;
    if (unfinished.bytes > this.#limits.maxBytes || parts.length > this.#limits.maxFrames) {
      throw new ConnectionError(Http2Code.EnhanceYourCalm, 'header block too long');
    }
    if ((flags & FLAG_END_HEADERS) === 0) return undefined;
    this.#unfinished = undefined;
    const block = Buffer.concat(parts);
    return { streamId, endStream, head: this.decode(block, 0, block.length) };
  }

  /** Decodes `bytes[start, end)`. @throws ConnectionError */
  protected abstract decode(bytes: Buffer, start: number, end: number): Head;
}

/** @throws ConnectionError if the priority fields at `at` make a stream depend on itself */
export function checkDependency(streamId: number, bytes: Buffer, at: number): void {
  if ((bytes.readUInt32BE(at) & 0x7fffffff) !== streamId) return;
  throw new ConnectionError(Http2Code.ProtocolError, 'a stream that depends on itself');
}

/**
 * Reads the pad length of a padded frame: the number of padding bytes at its end.
 * @throws ConnectionError if the padding is longer than the frame
 */
export function paddingOf(bytes: Buffer, start: number, end: number): number {
  const padding = bytes[start] ?? 0;
  if (end === start || padding > end - start - 1) {
    throw new ConnectionError(Http2Code.ProtocolError, 'padding beyond the frame');
  }
  return padding;
}

/** Returns the error that ends the connection after a header block could not be decoded. */
export function connectionErrorOf(error: unknown): unknown {
  if (error instanceof HpackError) {
    return new ConnectionError(Http2Code.CompressionError, error.message);
  }
  if (error instanceof HeaderListTooLargeError) {
    return new ConnectionError(Http2Code.EnhanceYourCalm, error.message);
  }
  return error;
}
