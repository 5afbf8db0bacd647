import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { nextTick } from '../../../base/platform/time/real-timers.js';
import {
  CLIENT_PREFACE,
  DEFAULT_MAX_FRAME_BYTES,
  DEFAULT_WINDOW_BYTES,
  FLAG_ACK,
  FLAG_END_HEADERS,
  FLAG_END_STREAM,
  FLAG_PADDED,
  FRAME_HEADER_BYTES,
  FrameType,
  Http2Code,
  MAX_WINDOW_BYTES,
  Setting,
  writeFrameHeader,
} from '../../../protocol/grpc/framing/frames.js';
import { encodeHeader, HeaderDecoder } from '../../../protocol/grpc/framing/hpack.js';
import {
  ConnectionError,
  checkLength,
  protocolError,
} from '../../../protocol/grpc/http2/connection-error.js';
import { type FrameSink, FrameSplitter } from '../../../protocol/grpc/http2/frame-splitter.js';
import {
  connectionErrorOf,
  type HeaderBlock,
  HeaderBlocks,
  paddingOf,
} from '../../../protocol/grpc/http2/header-blocks.js';
import type { Headers } from './client-stream.js';
import { ClientStream, type StreamOwner } from './client-stream.js';

/** Maximum size of the headers of a response, in bytes. They include the error message. */
const MAX_HEADER_BYTES = 1024 * 1024;
const MAX_FRAMES = 1024;

/** Reads lists of response headers and trailers. */
class ResponseHeaders extends HeaderBlocks<Headers> {
  readonly #decoder = new HeaderDecoder(MAX_HEADER_BYTES);

  constructor() {
    super({ maxBytes: MAX_HEADER_BYTES, maxFrames: MAX_FRAMES });
  }

  protected override decode(bytes: Buffer, start: number, end: number): Headers {
    const headers: Record<string, string> = Object.create(null);
    try {
      this.#decoder.decode(bytes, start, end, ({ name, value }) => {
        const earlier = headers[name];
        headers[name] = earlier === undefined ? value : `${earlier}, ${value}`;
      });
    } catch (error) {
      throw connectionErrorOf(error);
    }
    return headers;
  }
}

/** Number of unread bytes that a stream may buffer. */
const STREAM_WINDOW_BYTES = 4 * 1024 * 1024;
/** Flow-control window of the connection: the bytes that the server may send unacknowledged. */
const CONNECTION_WINDOW_BYTES = 16 * 1024 * 1024;
const MAX_STREAM_ID = 2 ** 31 - 1;
/** HPACK dynamic table size update that sets the table for request headers to size 0. */
const EMPTY_TABLE = Buffer.of(0x20);
const PING = Buffer.alloc(8);

interface SessionEvents {
  /** The server has sent its settings: it is an HTTP/2 server. */
  remoteSettings: [];
  /** The connection accepts no more requests. */
  goaway: [];
  error: [Error];
  close: [];
}

/**
 * The client's side of an HTTP/2 connection. It replaces `node:http2`, because loading that module
 * takes longer than making a call.
 */
export class ClientSession extends EventEmitter<SessionEvents> implements StreamOwner, FrameSink {
  /** Whether the connection accepts no more requests. */
  isClosing = false;
  destroyed = false;
  readonly #socket: Socket;
  readonly #splitter: FrameSplitter;
  readonly #headers = new ResponseHeaders();
  /** The last encoded value of each request header. Most requests repeat the same values. */
  readonly #encoded = new Map<string, { readonly value: string; readonly field: Buffer }>();
  /** The streams whose headers have been sent to the server, keyed by id. */
  readonly #streams = new Map<number, ClientStream>();
  /** Streams with something to send, including new streams whose headers are not sent yet. */
  readonly #sending = new Set<ClientStream>();
  readonly #pings: (() => void)[] = [];
  #output: Buffer[] = [];
  #isFlushPlanned = false;
  #nextId = 1;
  #maxStreams = Number.POSITIVE_INFINITY;
  #maxFrameBytes = DEFAULT_MAX_FRAME_BYTES;
  #initialWindow = DEFAULT_WINDOW_BYTES;
  #sendWindow = DEFAULT_WINDOW_BYTES;
  #unreported = 0;
  #hasSettings = false;
  #mustEmptyTable = false;

  constructor(socket: Socket) {
    super();
    this.#socket = socket;
    this.#splitter = new FrameSplitter(this, false);
    this.#output.push(CLIENT_PREFACE);
    this.#send(FrameType.Settings, 0, 0, [
      settingBytes(Setting.EnablePush, 0),
      settingBytes(Setting.InitialWindowSize, STREAM_WINDOW_BYTES),
    ]);
    this.#grant(0, CONNECTION_WINDOW_BYTES - DEFAULT_WINDOW_BYTES);
    socket.on('data', (chunk: Buffer) => this.#read(chunk));
    socket.on('error', (error) => this.destroy(error));
    socket.on('close', () => {
      this.destroy();
      this.emit('close');
    });
  }

  /** Opens a stream. If the server's limit of concurrent streams is reached, the stream waits. */
  request(headers: Headers): ClientStream {
    if (this.#isIdle()) this.#socket.ref();
    const fields = Object.entries(headers).map(([name, value]) => this.#encode(name, value));
    const stream = new ClientStream(Buffer.concat(fields), this.#initialWindow, this);
    this.wantsToSend(stream);
    return stream;
  }

  /** Sends a ping and calls `answered` when the server acknowledges it. */
  ping(answered: () => void): void {
    this.#pings.push(answered);
    this.#send(FrameType.Ping, 0, 0, [PING]);
  }

  /** Accepts no more requests, and closes the connection when the open requests have ended. */
  close(): void {
    this.isClosing = true;
    if (this.#isIdle()) this.destroy();
  }

  /** Closes the connection at once. */
  destroy(error?: Error, code: Http2Code = Http2Code.NoError): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.isClosing = true;
    const open = new Set([...this.#streams.values(), ...this.#sending]);
    this.#streams.clear();
    this.#sending.clear();
    const goaway = Buffer.alloc(8);
    goaway.writeUInt32BE(code, 4);
    this.#send(FrameType.Goaway, 0, 0, [goaway]);
    this.#flush();
    // Destroy the socket if the server is not reading, because unsent output would keep it open.
    if (this.#socket.writableNeedDrain) this.#socket.destroy();
    else this.#socket.destroySoon();
    if (error !== undefined) this.emit('error', error);
    for (const stream of open) stream.finish(Http2Code.Cancel);
  }

  wantsToSend(stream: ClientStream): void {
    if (this.destroyed || stream.closed) return;
    this.#sending.add(stream);
    this.#planFlush();
  }

  consumed(stream: ClientStream, bytes: number): void {
    stream.unreported += bytes;
    if (stream.closed || stream.unreported < STREAM_WINDOW_BYTES / 4) return;
    this.#grant(stream.id, stream.unreported);
    stream.unreported = 0;
  }

  #consumedHere(bytes: number): void {
    this.#unreported += bytes;
    if (this.#unreported < CONNECTION_WINDOW_BYTES / 4) return;
    this.#grant(0, this.#unreported);
    this.#unreported = 0;
  }

  resets(stream: ClientStream, code: number): void {
    if (stream.id !== 0) this.#send(FrameType.RstStream, 0, stream.id, [numberBytes(code)]);
  }

  closed(stream: ClientStream): void {
    this.#sending.delete(stream);
    this.#streams.delete(stream.id);
    // On a destroyed socket, each `unref` would add a listener, and Node would print a warning.
    if (this.#isIdle() && !this.#socket.destroyed) this.#socket.unref();
    // A new stream may be waiting for the slot that this stream has freed.
    if (this.#sending.size > 0) this.#planFlush();
    if (this.isClosing) this.close();
  }

  /** Whether there are no requests. An idle connection does not keep the process alive. */
  #isIdle(): boolean {
    return this.#streams.size === 0 && this.#sending.size === 0;
  }

  #encode(name: string, value: string): Buffer {
    const known = this.#encoded.get(name);
    if (known?.value === value) return known.field;
    const field = encodeHeader(name, value);
    this.#encoded.set(name, { value, field });
    return field;
  }

  #planFlush(): void {
    if (this.#isFlushPlanned) return;
    this.#isFlushPlanned = true;
    // Requests made in the same turn of the event loop are sent in one write.
    nextTick(() => this.#flush());
  }

  #flush(): void {
    this.#isFlushPlanned = false;
    for (const stream of this.#sending) this.#sendParts(stream);
    if (this.#output.length === 0 || !this.#socket.writable) return;
    const output = this.#output;
    this.#output = [];
    this.#socket.write(output.length === 1 ? (output[0] as Buffer) : Buffer.concat(output));
  }

  /** Sends as much of the stream's data as the server's flow control allows. */
  #sendParts(stream: ClientStream): void {
    if (stream.id === 0 && !this.#open(stream)) return;
    for (;;) {
      const limit = Math.min(this.#maxFrameBytes, this.#sendWindow, stream.sendWindow);
      const part = stream.take(Math.max(limit, 0));
      if (part === undefined) break;
      const { bytes, isLast } = part;
      this.#sendWindow -= bytes.length;
      stream.sendWindow -= bytes.length;
      this.#send(FrameType.Data, isLast ? FLAG_END_STREAM : 0, stream.id, [bytes]);
    }
    if (!stream.hasOutgoing) this.#sending.delete(stream);
    stream.closeIfFinished();
  }

  /** Sends the headers of a new stream. Returns false if the stream must wait. */
  #open(stream: ClientStream): boolean {
    if (this.#nextId > MAX_STREAM_ID) {
      // The stream ids are exhausted. Refuse the request so that it is retried on another
      // connection.
      stream.finish(Http2Code.RefusedStream);
      return false;
    }
    if (this.#streams.size >= this.#maxStreams) return false;
    stream.id = this.#nextId;
    this.#nextId += 2;
    this.#streams.set(stream.id, stream);
    const head = this.#mustEmptyTable ? Buffer.concat([EMPTY_TABLE, stream.head]) : stream.head;
    this.#mustEmptyTable = false;
    for (let at = 0; at < head.length; at += this.#maxFrameBytes) {
      const end = at + this.#maxFrameBytes;
      const type = at === 0 ? FrameType.Headers : FrameType.Continuation;
      const flags = end >= head.length ? FLAG_END_HEADERS : 0;
      this.#send(type, flags, stream.id, [head.subarray(at, end)]);
    }
    if (this.#nextId > MAX_STREAM_ID) this.#retire();
    return true;
  }

  /** Stops accepting requests, although the connection still works. */
  #retire(): void {
    this.isClosing = true;
    this.emit('goaway');
  }

  /** Queues a frame. */
  #send(type: number, flags: number, streamId: number, payload: readonly Buffer[]): void {
    const head = Buffer.allocUnsafe(FRAME_HEADER_BYTES);
    const length = payload.reduce((sum, part) => sum + part.length, 0);
    writeFrameHeader(head, 0, length, type, flags, streamId);
    this.#output.push(head, ...payload);
    this.#planFlush();
  }

  /** Lets the server send more data, on a stream or on the connection (id 0). */
  #grant(streamId: number, bytes: number): void {
    this.#send(FrameType.WindowUpdate, 0, streamId, [numberBytes(bytes)]);
  }

  /** Whether the connection still reads frames. */
  get isReading(): boolean {
    return !this.destroyed;
  }

  #read(chunk: Buffer): void {
    if (this.destroyed) return;
    try {
      this.#splitter.push(chunk);
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      this.destroy(error, error.code);
    }
  }

  /** Handles a frame from the server. */
  frame(
    type: number,
    flags: number,
    streamId: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void {
    if (!this.#hasSettings && type !== FrameType.Settings) throw protocolError('no SETTINGS');
    if (this.#headers.isInside && type !== FrameType.Continuation) {
      throw protocolError('another frame within a header block');
    }
    const stream = this.#streams.get(streamId);
    switch (type) {
      case FrameType.Data: {
        const isPadded = (flags & FLAG_PADDED) !== 0;
        const to = isPadded ? end - paddingOf(bytes, start, end) : end;
        this.#data(stream, flags, bytes.subarray(isPadded ? start + 1 : start, to), end - start);
        break;
      }
      case FrameType.Headers:
        deliverHeaders(stream, this.#headers.begin(streamId, flags, bytes, start, end));
        break;
      case FrameType.Continuation:
        deliverHeaders(stream, this.#headers.resume(streamId, flags, bytes, start, end));
        break;
      case FrameType.RstStream:
        checkLength(end - start, 4);
        stream?.serverReset(bytes.readUInt32BE(start));
        break;
      case FrameType.Settings:
        if ((flags & FLAG_ACK) === 0) this.#settings(bytes, start, end);
        break;
      case FrameType.PushPromise:
        throw protocolError('PUSH_PROMISE was not allowed');
      case FrameType.Ping:
        checkLength(end - start, PING.length);
        if ((flags & FLAG_ACK) !== 0) this.#pings.shift()?.();
        else this.#send(FrameType.Ping, FLAG_ACK, 0, [Buffer.from(bytes.subarray(start, end))]);
        break;
      case FrameType.Goaway:
        if (end - start < 8) throw new ConnectionError(Http2Code.FrameSizeError, 'GOAWAY');
        this.#goaway(bytes.readUInt32BE(start) & MAX_STREAM_ID, bytes.readUInt32BE(start + 4));
        break;
      case FrameType.WindowUpdate: {
        checkLength(end - start, 4);
        const increment = bytes.readUInt32BE(start) & MAX_WINDOW_BYTES;
        if (streamId === 0) this.#sendWindow += increment;
        else if (stream !== undefined) stream.sendWindow += increment;
        this.#planFlush();
        break;
      }
    }
  }

  /** @param frameBytes size of the frame with its padding, which counts for flow control */
  #data(stream: ClientStream | undefined, flags: number, data: Buffer, frameBytes: number): void {
    // Release the connection's window at once. Unread data then blocks only its own stream.
    this.#consumedHere(frameBytes);
    if (stream === undefined) return;
    if (frameBytes > data.length) this.consumed(stream, frameBytes - data.length);
    if (data.length > 0) stream.receive(data);
    if ((flags & FLAG_END_STREAM) !== 0) stream.serverEnded();
  }

  #settings(bytes: Buffer, start: number, end: number): void {
    if ((end - start) % 6 !== 0) throw new ConnectionError(Http2Code.FrameSizeError, 'SETTINGS');
    for (let at = start; at < end; at += 6) {
      this.#apply(bytes.readUInt16BE(at), bytes.readUInt32BE(at + 2));
    }
    this.#send(FrameType.Settings, FLAG_ACK, 0, []);
    if (this.#hasSettings) return;
    this.#hasSettings = true;
    if (this.#isIdle()) this.#socket.unref();
    this.emit('remoteSettings');
  }

  #apply(setting: number, value: number): void {
    if (setting === Setting.MaxConcurrentStreams) this.#maxStreams = value;
    else if (setting === Setting.MaxFrameSize) {
      if (value < DEFAULT_MAX_FRAME_BYTES) throw protocolError('invalid SETTINGS_MAX_FRAME_SIZE');
      this.#maxFrameBytes = value;
    } else if (setting === Setting.HeaderTableSize) this.#mustEmptyTable = true;
    else if (setting === Setting.InitialWindowSize) {
      const streams = new Set([...this.#streams.values(), ...this.#sending]);
      for (const stream of streams) stream.sendWindow += value - this.#initialWindow;
      this.#initialWindow = value;
    }
  }

  #goaway(lastId: number, code: number): void {
    this.#retire();
    // The server has not processed these requests, so they can be repeated.
    const refused = [...this.#streams.values(), ...this.#sending].filter(
      ({ id }) => id === 0 || id > lastId,
    );
    for (const stream of refused) stream.finish(Http2Code.RefusedStream);
    if (code === Http2Code.NoError) this.close();
    else this.destroy(new Error(`the server closed the connection with error code ${code}`));
  }
}

function deliverHeaders(
  stream: ClientStream | undefined,
  block: HeaderBlock<Headers> | undefined,
): void {
  if (stream === undefined || block === undefined) return;
  const { head: headers, endStream } = block;
  const status = headers[':status'] ?? '';
  // An informational response precedes the final response.
  if (status.startsWith('1') && !endStream) return;
  stream.emit(stream.hasResponded ? 'trailers' : 'response', headers);
  stream.hasResponded = true;
  if (endStream) stream.serverEnded();
}

function settingBytes(setting: number, value: number): Buffer {
  const bytes = Buffer.allocUnsafe(6);
  bytes.writeUInt16BE(setting);
  bytes.writeUInt32BE(value, 2);
  return bytes;
}

function numberBytes(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
