import type { Socket } from 'node:net';
import {
  CLIENT_PREFACE,
  DEFAULT_MAX_FRAME_BYTES,
  DEFAULT_WINDOW_BYTES,
  FLAG_ACK,
  FLAG_END_HEADERS,
  FLAG_END_STREAM,
  FRAME_HEADER_BYTES,
  FrameType,
  Setting,
  writeFrameHeader,
} from '../../src/protocol/grpc/framing/frames.js';
import { encodeHeader, HeaderDecoder } from '../../src/protocol/grpc/framing/hpack.js';

const HEADERS = Buffer.concat([Buffer.of(0x88), encodeHeader('content-type', 'application/grpc')]);
const TRAILERS = encodeHeader('grpc-status', '0');
const PREFIX_BYTES = 5;
/** Clients may send this much, so they never wait for a window. */
const LARGE_WINDOW = Buffer.of(0x7f, 0, 0, 0);
/** Go's client pings after every response unless a ping is open. */
const PING_DELAY_MILLIS = 1000;
const NOTHING: Buffer = Buffer.alloc(0);

/** All connections compose their output here. */
const output = Buffer.allocUnsafeSlow(4 * 2 ** 20);
const unflushed = new Set<Connection>();

export class Call {
  path = '';
  isOpen = true;
  hasHeaders = false;
  /** The start of a request, and the unsent rest of the responses. */
  input = NOTHING;
  readonly responses: Buffer[] = [];
  sentOfFirst = -PREFIX_BYTES;
  isEnded = false;
  window: number;
  readonly id: number;
  readonly #connection: Connection;

  constructor(connection: Connection, id: number, window: number) {
    this.#connection = connection;
    this.id = id;
    this.window = window;
  }

  /** The response leaves at the next {@link flushAll}. */
  send(response: Buffer, isLast: boolean): void {
    this.responses.push(response);
    this.isEnded = isLast;
    this.#connection.ready.add(this);
    unflushed.add(this.#connection);
  }
}

export function flushAll(): void {
  for (const connection of unflushed) connection.flush();
  unflushed.clear();
}

/** As little of HTTP/2 as well-behaved gRPC clients need. It checks nothing. */
export class Connection {
  /** The calls that have something to send. */
  readonly ready = new Set<Call>();
  readonly #socket: Socket;
  readonly #onRequest: (call: Call, request: Buffer) => void;
  readonly #decoder = new HeaderDecoder();
  readonly #calls = new Map<number, Call>();
  #rest = NOTHING;
  #at = CLIENT_PREFACE.length;
  #window = DEFAULT_WINDOW_BYTES;
  #initialWindow = DEFAULT_WINDOW_BYTES;

  constructor(socket: Socket, onRequest: (call: Call, request: Buffer) => void) {
    this.#socket = socket;
    this.#onRequest = onRequest;
    socket.on('error', () => socket.destroy());
    const setting = Buffer.of(0, Setting.InitialWindowSize, ...LARGE_WINDOW);
    this.#control(FrameType.Settings, 0, setting);
    this.#control(FrameType.WindowUpdate, 0, LARGE_WINDOW);
  }

  receive(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = this.#at;
    while (at + FRAME_HEADER_BYTES <= bytes.length) {
      const end = at + FRAME_HEADER_BYTES + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      this.#frame(bytes, at, end);
      at = end;
    }
    this.#rest = at >= bytes.length ? NOTHING : bytes.subarray(at);
    this.#at = Math.max(0, at - bytes.length);
  }

  #frame(bytes: Buffer, at: number, end: number): void {
    const type = bytes[at + 3];
    const isAck = bytes[at + 4] === FLAG_ACK;
    const id = bytes.readUInt32BE(at + 5);
    const start = at + FRAME_HEADER_BYTES;
    const call = this.#calls.get(id);
    if (type === FrameType.Headers) {
      const opened = new Call(this, id, this.#initialWindow);
      this.#calls.set(id, opened);
      this.#decoder.decode(bytes, start, end, ({ name, value }) => {
        if (name === ':path') opened.path = value;
      });
    } else if (type === FrameType.Data && call !== undefined) {
      this.#data(call, bytes.subarray(start, end));
    } else if (type === FrameType.WindowUpdate) {
      if (id === 0) this.#window += bytes.readUInt32BE(start);
      else if (call !== undefined) call.window += bytes.readUInt32BE(start);
      if (this.ready.size > 0) unflushed.add(this);
    } else if (type === FrameType.RstStream && call !== undefined) {
      this.#close(call);
    } else if (type === FrameType.Ping && !isAck) {
      const payload = Buffer.from(bytes.subarray(start, end));
      setTimeout(() => this.#control(FrameType.Ping, FLAG_ACK, payload), PING_DELAY_MILLIS);
    } else if (type === FrameType.Settings && !isAck) {
      for (let setting = start; setting < end; setting += 6) {
        if (bytes.readUInt16BE(setting) !== Setting.InitialWindowSize) continue;
        const window = bytes.readUInt32BE(setting + 2);
        for (const open of this.#calls.values()) open.window += window - this.#initialWindow;
        this.#initialWindow = window;
      }
      this.#control(FrameType.Settings, FLAG_ACK, NOTHING);
    }
  }

  #data(call: Call, data: Buffer): void {
    let input = call.input.length === 0 ? data : Buffer.concat([call.input, data]);
    while (input.length >= PREFIX_BYTES) {
      const end = PREFIX_BYTES + input.readUInt32BE(1);
      if (end > input.length) break;
      this.#onRequest(call, input.subarray(PREFIX_BYTES, end));
      input = end === input.length ? NOTHING : input.subarray(end);
    }
    call.input = input;
  }

  flush(): void {
    let at = 0;
    const put = (type: number, flags: number, { id }: Call, payload: Buffer): void => {
      at = writeFrameHeader(output, at, payload.length, type, flags, id);
      output.set(payload, at);
      at += payload.length;
    };
    for (const call of this.ready) {
      if (!call.hasHeaders) put(FrameType.Headers, FLAG_END_HEADERS, call, HEADERS);
      call.hasHeaders = true;
      for (let next = this.#writeData(call, at); next > at; next = this.#writeData(call, at)) {
        at = next < output.length / 2 ? next : this.#write(next);
      }
      if (call.responses.length > 0) continue;
      this.ready.delete(call);
      if (!call.isEnded) continue;
      put(FrameType.Headers, FLAG_END_HEADERS | FLAG_END_STREAM, call, TRAILERS);
      this.#close(call);
    }
    this.#write(at);
  }

  /** Writes one frame if the windows allow it. Returns the offset after it. */
  #writeData(call: Call, start: number): number {
    const [response] = call.responses;
    const room = Math.min(this.#window, call.window, DEFAULT_MAX_FRAME_BYTES);
    if (response === undefined || room < PREFIX_BYTES) return start;
    const from = call.sentOfFirst;
    const length = Math.min(room, response.length - from);
    let at = writeFrameHeader(output, start, length, FrameType.Data, 0, call.id);
    if (from < 0) at = output.writeUInt32BE(response.length, output.writeUInt8(0, at));
    at += response.copy(output, at, Math.max(0, from), from + length);
    this.#window -= length;
    call.window -= length;
    call.sentOfFirst += length;
    if (call.sentOfFirst === response.length) {
      call.responses.shift();
      call.sentOfFirst = -PREFIX_BYTES;
    }
    return at;
  }

  #write(length: number): 0 {
    if (length > 0) this.#socket.write(Buffer.from(output.subarray(0, length)));
    return 0;
  }

  #close(call: Call): void {
    call.isOpen = false;
    this.#calls.delete(call.id);
    this.ready.delete(call);
  }

  #control(type: number, flags: number, payload: Buffer): void {
    const header = Buffer.allocUnsafe(FRAME_HEADER_BYTES);
    writeFrameHeader(header, 0, payload.length, type, flags, 0);
    this.#socket.write(Buffer.concat([header, payload]));
  }
}
