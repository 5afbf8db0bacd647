import { asBuffer, writeBytes } from '../../../base/bytes.js';
import { setImmediate } from '../../../base/platform/time/real-timers.js';
import {
  DEFAULT_MAX_FRAME_BYTES,
  DEFAULT_WINDOW_BYTES,
  FLAG_END_HEADERS,
  FLAG_END_STREAM,
  FRAME_HEADER_BYTES,
  FrameType,
  Http2Code,
  MAX_WINDOW_BYTES,
  writeFrameHeader,
} from '../framing/frames.js';
import { DEFAULT_TABLE_BYTES } from '../framing/hpack.js';
import { MESSAGE_PREFIX_BYTES, writePrefix } from '../framing/message-prefix.js';
import type { PingPolicy } from '../ping-policy.js';
import { ConnectionError } from './connection-error.js';
import type { Http2Stream } from './http2-stream.js';
import type { Outgoing } from './outgoing.js';
import {
  INDEXED_REPLY,
  INDEXING_REPLY,
  OK_TRAILERS,
  RESPONSE_HEADERS,
  type ReplyBlocks,
} from './response-headers.js';
import { SendQueue } from './send-queue.js';

/** An HPACK update that sets the dynamic table size to 0. It must be first in a header block. */
const EMPTY_TABLE = Buffer.of(0x20);
/**
 * Maximum payload of a DATA frame in bytes, even if the client accepts larger frames. This keeps
 * one stream from delaying the others.
 */
const MAX_DATA_BYTES = 64 * 1024;
/** A response whose headers and message are each at most this large is written in one piece. */
const SMALL_REPLY_BYTES = 4096;

/**
 * After writing this many bytes, a connection waits for the next turn of the event loop, so that it
 * does not delay other connections.
 */
const TURN_BYTES = 1024 * 1024;
/**
 * A stream that stays open may write this many times as much of a longer message. All later events
 * of a watch wait for that message, and the turns of a busy member are rare.
 */
const STREAMING_FACTOR = 4;

export interface MessageInPieces {
  readonly pieces: readonly Uint8Array[];
  /** Total size of the pieces. */
  readonly length: number;
  readonly isCompressed?: boolean;
}

/** Writes responses within the client's flow-control windows and queues the rest. */
export class ResponseWriter {
  /** Total payload of the DATA frames that were written. */
  sentBytes = 0;
  readonly #outgoing: Outgoing;
  readonly #pings: PingPolicy;
  readonly #onEnded: (stream: Http2Stream) => void;
  readonly #defer: (callback: () => void) => void;
  readonly #append = (piece: Buffer, start: number, end: number): void =>
    this.#outgoing.append(piece, start, end);
  #window = DEFAULT_WINDOW_BYTES;
  #initialWindow = DEFAULT_WINDOW_BYTES;
  #maxFrameBytes = DEFAULT_MAX_FRAME_BYTES;
  #heldBytes = 0;
  /** Bytes written since the last pause; see {@link TURN_BYTES}. */
  #turnBytes = 0;
  #isTurnOver = false;
  /** Streams with queued data and an open window, in the order in which they write next. */
  readonly #ready = new Set<Http2Stream>();
  /** Size of the client's dynamic table, bytes. */
  #tableBytes = DEFAULT_TABLE_BYTES;
  #hasSmallerTable = false;
  /**
   * The header blocks for the next small response; undefined once the client has reduced the size
   * of its dynamic table.
   */
  #replyBlocks: ReplyBlocks | undefined = INDEXING_REPLY;

  /**
   * @param onEnded called for each stream whose last frame was written
   * @param defer calls back in a later turn of the event loop
   */
  constructor(
    outgoing: Outgoing,
    pings: PingPolicy,
    onEnded: (stream: Http2Stream) => void,
    defer: (callback: () => void) => void = setImmediate,
  ) {
    this.#defer = defer;
    this.#outgoing = outgoing;
    this.#pings = pings;
    this.#onEnded = onEnded;
  }

  /** Initial send window of a stream. */
  get initialWindow(): number {
    return this.#initialWindow;
  }

  /**
   * Bytes in all queues and in messages that wait to be compressed. Responses whose memory the
   * service already counts are excluded.
   */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /**
   * Adjusts {@link heldBytes} for a message that waits to be compressed. `bytes` is negative when
   * the wait is over.
   */
  holdUncompressed(bytes: number): void {
    this.#heldBytes += bytes;
    // Requests may be waiting for this memory. Schedule the end-of-turn callback, which starts
    // them.
    if (bytes < 0) this.#outgoing.reserve(0);
  }

  /** Whether {@link pump} would write something. */
  get canPump(): boolean {
    return this.#ready.size > 0 && this.#window > 0 && !this.#outgoing.isFull && !this.#isTurnOver;
  }

  /** Writes a complete successful response: headers, one message, trailers. */
  reply(stream: Http2Stream, headers: Buffer, message: Uint8Array): void {
    const bytes = MESSAGE_PREFIX_BYTES + message.length;
    const isSmall = message.length <= SMALL_REPLY_BYTES && headers.length <= SMALL_REPLY_BYTES;
    if (!isSmall || this.#hasSmallerTable || !this.#mayPass(stream, bytes)) {
      this.headers(stream.id, headers, 0);
      this.message(stream, message);
      this.trailers(stream, OK_TRAILERS);
      return;
    }
    const blocks = headers === RESPONSE_HEADERS ? this.#replyBlocks : undefined;
    if (blocks !== undefined) this.#replyBlocks = INDEXED_REPLY;
    this.#smallReply(stream, blocks?.headers ?? headers, message, blocks?.trailers ?? OK_TRAILERS);
  }

  #smallReply(stream: Http2Stream, headers: Buffer, message: Uint8Array, trailers: Buffer): void {
    const bytes = MESSAGE_PREFIX_BYTES + message.length;
    this.#spend(stream, bytes);
    const { id } = stream;
    const size = 3 * FRAME_HEADER_BYTES + headers.length + bytes + trailers.length;
    let at = this.#outgoing.reserve(size);
    const { slab } = this.#outgoing;
    at = writeFrameHeader(slab, at, headers.length, FrameType.Headers, FLAG_END_HEADERS, id);
    at = writeBytes(slab, at, headers);
    at = writeFrameHeader(slab, at, bytes, FrameType.Data, 0, id);
    at = writePrefix(slab, at, message.length);
    at = writeBytes(slab, at, message);
    const flags = FLAG_END_HEADERS | FLAG_END_STREAM;
    at = writeFrameHeader(slab, at, trailers.length, FrameType.Headers, flags, id);
    writeBytes(slab, at, trailers);
    this.#onEnded(stream);
  }

  /**
   * Like {@link reply}, for a message in pieces.
   * @param isCounted whether the bytes count towards {@link heldBytes}; false if the service
   *   already counts them
   */
  replyInPieces(
    stream: Http2Stream,
    headers: Buffer,
    message: MessageInPieces,
    isCounted: boolean,
  ): void {
    this.headers(stream.id, headers, 0);
    stream.queue = new SendQueue(isCounted);
    this.messageInPieces(stream, message);
    this.trailers(stream, OK_TRAILERS);
  }

  /** Writes a header block. It is never queued, so it may overtake queued data of other streams. */
  headers(streamId: number, fields: Buffer, flags: number): void {
    this.#pings.forgive();
    const block = this.#hasSmallerTable ? Buffer.concat([EMPTY_TABLE, fields]) : fields;
    this.#hasSmallerTable = false;
    let start = 0;
    let type: number = FrameType.Headers;
    let rest = flags;
    do {
      const end = Math.min(block.length, start + DEFAULT_MAX_FRAME_BYTES);
      if (end === block.length) rest |= FLAG_END_HEADERS;
      const at = this.#outgoing.reserve(FRAME_HEADER_BYTES);
      writeFrameHeader(this.#outgoing.slab, at, end - start, type, rest, streamId);
      this.#outgoing.append(block, start, end);
      type = FrameType.Continuation;
      rest = 0;
      start = end;
    } while (start < block.length);
  }

  /** Writes or queues a message. The bytes must not change afterwards. */
  message(stream: Http2Stream, message: Uint8Array): void {
    const bytes = MESSAGE_PREFIX_BYTES + message.length;
    if (this.#mayPass(stream, bytes)) {
      this.#spend(stream, bytes);
      let at = this.#outgoing.reserve(FRAME_HEADER_BYTES + MESSAGE_PREFIX_BYTES);
      const { slab } = this.#outgoing;
      at = writeFrameHeader(slab, at, bytes, FrameType.Data, 0, stream.id);
      writePrefix(slab, at, message.length);
      this.#outgoing.append(asBuffer(message), 0, message.length);
      return;
    }
    this.#enqueue(stream, prefixOf(message.length));
    this.#enqueue(stream, asBuffer(message));
  }

  /** Like {@link message}, for a message in pieces. */
  messageInPieces(stream: Http2Stream, message: MessageInPieces): void {
    this.#enqueue(stream, prefixOf(message.length, message.isCompressed));
    for (const piece of message.pieces) this.#enqueue(stream, asBuffer(piece));
  }

  /** Writes or queues bytes without a message prefix. They must not change afterwards. */
  data(stream: Http2Stream, bytes: Buffer): void {
    if (bytes.length === 0) return;
    if (!this.#mayPass(stream, bytes.length)) {
      this.#enqueue(stream, bytes);
      return;
    }
    this.#spend(stream, bytes.length);
    const at = this.#outgoing.reserve(FRAME_HEADER_BYTES);
    writeFrameHeader(this.#outgoing.slab, at, bytes.length, FrameType.Data, 0, stream.id);
    this.#outgoing.append(bytes, 0, bytes.length);
  }

  /** Ends the stream after its queued data. An empty block means that there are no trailers. */
  trailers(stream: Http2Stream, block: Buffer): void {
    if (stream.queue !== undefined) {
      stream.queue.trailers = block;
      return;
    }
    if (block.length > 0) {
      this.headers(stream.id, block, FLAG_END_STREAM);
    } else {
      const at = this.#outgoing.reserve(FRAME_HEADER_BYTES);
      writeFrameHeader(this.#outgoing.slab, at, 0, FrameType.Data, FLAG_END_STREAM, stream.id);
    }
    this.#onEnded(stream);
  }

  /** Discards the queued data of a stream. */
  drop(stream: Http2Stream): void {
    // Without this, the stream would stay in memory while the connection's window is closed.
    if (this.#ready.size > 0) this.#ready.delete(stream);
    if (stream.queue === undefined) return;
    if (stream.queue.isCounted) this.#heldBytes -= stream.queue.bytes;
    stream.queue = undefined;
  }

  /**
   * Writes queued data as far as the windows and the socket allow. Streams take turns, one frame
   * each.
   */
  pump(): void {
    if (this.#ready.size === 0) return;
    // A stream that is added again during the loop moves to the end.
    for (const stream of this.#ready) {
      if (!this.canPump) return;
      this.#ready.delete(stream);
      if (stream.queue !== undefined) this.#writeSome(stream, stream.queue);
    }
  }

  /** @throws ConnectionError if the window grows beyond 2^31-1 */
  growWindow(increment: number): void {
    this.#window += increment;
    if (this.#window > MAX_WINDOW_BYTES) throw windowOverflow();
  }

  /** Returns false if the window exceeds 2^31-1; the stream must then be reset. */
  growStreamWindow(stream: Http2Stream, increment: number): boolean {
    stream.sendWindow += increment;
    if (stream.sendWindow > MAX_WINDOW_BYTES) return false;
    if (stream.queue !== undefined) this.#makeReady(stream);
    return true;
  }

  /** @throws ConnectionError if the window of an open stream grows beyond 2^31-1 */
  setInitialWindow(bytes: number, open: Iterable<Http2Stream>): void {
    const change = bytes - this.#initialWindow;
    this.#initialWindow = bytes;
    for (const stream of open) {
      if (!this.growStreamWindow(stream, change)) throw windowOverflow();
    }
  }

  setMaxFrameBytes(bytes: number): void {
    this.#maxFrameBytes = Math.min(bytes, MAX_DATA_BYTES);
  }

  /**
   * Records the size of the client's dynamic table in bytes. When the table becomes smaller, the
   * next header block must begin with a table size update (RFC 7541, section 4.2), or nghttp2 ends
   * the connection. We always announce a size of 0 and do not use the table again.
   */
  setTableBytes(bytes: number): void {
    this.#hasSmallerTable ||= bytes < this.#tableBytes;
    if (this.#hasSmallerTable) this.#replyBlocks = undefined;
    this.#tableBytes = bytes;
  }

  #mayPass(stream: Http2Stream, bytes: number): boolean {
    return (
      stream.queue === undefined &&
      bytes <= stream.sendWindow &&
      bytes <= this.#window &&
      bytes <= this.#maxFrameBytes &&
      !this.#outgoing.isFull
    );
  }

  /**
   * Subtracts the bytes of a DATA frame from the windows. Each frame also allows the client another
   * ping, because clients in Go send pings to measure the bandwidth of a long response.
   */
  #spend(stream: Http2Stream, bytes: number, turnBytes = bytes): void {
    this.#pings.forgive();
    this.sentBytes += bytes;
    this.#turnBytes += turnBytes;
    if (this.#turnBytes >= TURN_BYTES && !this.#isTurnOver) this.#endTurn();
    this.#window -= bytes;
    stream.sendWindow -= bytes;
  }

  /**
   * Pauses writing until a later turn. Otherwise a client that reads as fast as the server writes
   * would block the event loop.
   */
  #endTurn(): void {
    this.#isTurnOver = true;
    this.#defer(() => {
      this.#isTurnOver = false;
      this.#turnBytes = 0;
      // Make the connection call `pump` at the end of this new turn.
      this.#outgoing.reserve(0);
    });
  }

  #enqueue(stream: Http2Stream, bytes: Buffer): void {
    stream.queue ??= new SendQueue(true);
    stream.queue.push(bytes);
    if (stream.queue.isCounted) this.#heldBytes += bytes.length;
    this.#makeReady(stream);
    // Make the connection call `pump` at the end of this turn.
    this.#outgoing.reserve(0);
  }

  #makeReady(stream: Http2Stream): void {
    if (stream.sendWindow > 0) this.#ready.add(stream);
  }

  #writeSome(stream: Http2Stream, queue: SendQueue): void {
    const bytes = Math.min(queue.bytes, this.#maxFrameBytes, this.#window, stream.sendWindow);
    if (bytes <= 0) return;
    const isStreaming = queue.trailers === undefined && queue.bytes > TURN_BYTES;
    this.#spend(stream, bytes, isStreaming ? Math.ceil(bytes / STREAMING_FACTOR) : bytes);
    if (queue.isCounted) this.#heldBytes -= bytes;
    const at = this.#outgoing.reserve(FRAME_HEADER_BYTES);
    writeFrameHeader(this.#outgoing.slab, at, bytes, FrameType.Data, 0, stream.id);
    queue.shift(bytes, this.#append);
    if (queue.bytes > 0) {
      this.#makeReady(stream);
    } else {
      stream.queue = undefined;
      if (queue.trailers !== undefined) this.trailers(stream, queue.trailers);
    }
    stream.wrote();
  }
}

function prefixOf(length: number, isCompressed = false): Buffer {
  const prefix = Buffer.allocUnsafe(MESSAGE_PREFIX_BYTES);
  writePrefix(prefix, 0, length, isCompressed);
  return prefix;
}

function windowOverflow(): ConnectionError {
  return new ConnectionError(Http2Code.FlowControlError, 'flow-control window larger than 2^31-1');
}
