import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../../base/platform/time/clock.js';
import { localAddressOf } from '../../net/address.js';
import type { ClientAccount } from '../clients/client-account.js';
import { ConnectionMemory } from '../clients/connection-memory.js';
import {
  DEFAULT_MAX_FRAME_BYTES,
  DEFAULT_WINDOW_BYTES,
  FLAG_ACK,
  FLAG_END_STREAM,
  FLAG_PADDED,
  FrameType,
  Http2Code,
  MAX_WINDOW_BYTES,
  Setting,
} from '../framing/frames.js';
import type { PingPolicy } from '../ping-policy.js';
import { BandwidthPings } from './bandwidth-pings.js';
import {
  ConnectionError,
  calm,
  checkLength,
  flowControlError,
  protocolError,
} from './connection-error.js';
import { ControlWriter } from './control-writer.js';
import { DistantDeadlines } from './distant-deadlines.js';
import { FloodGuard } from './flood-guard.js';
import { type FrameSink, FrameSplitter } from './frame-splitter.js';
import { checkDependency, PRIORITY_BYTES, paddingOf } from './header-blocks.js';
import { HeaderReader, type ReadHeaders } from './header-reader.js';
import { HttpExchange } from './http-exchange.js';
import type { CallConnection } from './http2-call.js';
import type { Http2Stream } from './http2-stream.js';
import {
  CONNECTION_WINDOW_BYTES,
  LATE_BODY_MILLIS,
  LINGER_MILLIS,
  SOCKET_CHOKED_BYTES,
  STREAM_BYTES,
  STREAM_WINDOW_BYTES,
} from './limits.js';
import { Outgoing } from './outgoing.js';
import { RequestOpener } from './request-opener.js';
import { ResponseWriter } from './response-writer.js';
import { ServerPings } from './server-pings.js';
import { SocketInput } from './socket-input.js';
import { StreamTable } from './stream-table.js';
import type { TransportCore } from './transport-core.js';

/**
 * The server's side of an HTTP/2 connection (RFC 9113). Frames that arrive in one chunk are parsed
 * without copying them, and everything written in a turn of the event loop is sent in one write.
 */
export class Http2Connection implements FrameSink, CallConnection {
  readonly peer: string;
  readonly commonName: string | undefined;
  readonly account: ClientAccount;
  readonly maxHeldBytes: number;
  readonly writer: ResponseWriter;
  readonly deadlines: DistantDeadlines;
  readonly copiesPayloads = true;
  openCalls = 0;
  heldBytes = 0;
  readonly #core: TransportCore;
  readonly #socket: Socket;
  readonly #input: SocketInput;
  readonly #memory: ConnectionMemory;
  readonly #outgoing: Outgoing;
  readonly #control: ControlWriter;
  readonly #controlReader: ControlReader;
  readonly #opener: RequestOpener;
  readonly #splitter: FrameSplitter;
  readonly #headers = new HeaderReader();
  readonly #serverPings: ServerPings;
  readonly #bandwidthPings: BandwidthPings;
  readonly #guard: FloodGuard;
  readonly #streams = new StreamTable();
  /** Streams whose last frame was written in this turn of the event loop. */
  #ended: Http2Stream[] = [];
  #lastStreamId = 0;
  /** Value of `#lastStreamId` before the current chunk was read. */
  #lastBeforeChunk = 0;
  #receiveWindow = CONNECTION_WINDOW_BYTES;
  #isLeaving = false;
  #isOver = false;
  #linger: Timer | undefined;

  constructor(socket: Socket, core: TransportCore, pings: PingPolicy) {
    this.#socket = socket;
    this.#core = core;
    const http = core.httpOf(socket);
    this.#guard = new FloodGuard(core.clock, pings);
    this.account = core.clients.of(socket);
    this.#memory = new ConnectionMemory(this.account);
    this.maxHeldBytes = core.maxHeldBytes;
    this.peer = this.account.address;
    this.commonName = this.account.commonName;
    this.#outgoing = new Outgoing(socket, () => this.#endTurn());
    this.writer = new ResponseWriter(
      this.#outgoing,
      pings,
      (stream) => this.#ended.push(stream),
      (callback) => core.clock.defer(callback),
    );
    this.#control = new ControlWriter(this.#outgoing);
    this.deadlines = new DistantDeadlines(core.clock, this.#streams);
    this.#bandwidthPings = new BandwidthPings(core.clock, this.writer, this.#control);
    this.#controlReader = new ControlReader({
      bandwidthPings: this.#bandwidthPings,
      clock: core.clock,
      connection: this,
      streams: this.#streams,
      control: this.#control,
      writer: this.writer,
      guard: this.#guard,
      // Like etcd, neither limit nor send pings on a TLS port that serves both HTTP and gRPC.
      pings: http === undefined ? pings : undefined,
    });
    this.#opener = new RequestOpener({
      core,
      connection: this,
      socket,
      http,
      control: this.#control,
      streams: this.#streams,
    });
    this.#splitter = new FrameSplitter(this);
    this.#serverPings = new ServerPings({
      clock: core.clock,
      intervalMillis: http === undefined ? core.keepAlive.intervalMillis : 0,
      timeoutMillis: core.keepAlive.timeoutMillis,
      sendPing: () => this.#control.ping(),
      onDead: () => socket.destroy(),
    });
    this.#control.settings(core.maxConcurrentStreams);
    this.#control.windowUpdate(0, CONNECTION_WINDOW_BYTES - DEFAULT_WINDOW_BYTES);
    this.#input = new SocketInput(socket, this.account, core.turns, this.#read.bind(this));
    socket.on('drain', () => this.#onDrain());
    socket.once('close', () => this.#onClose());
  }

  get local(): string {
    return localAddressOf(this.#socket);
  }

  get isReading(): boolean {
    return !this.#isOver;
  }

  /** Refuses new requests. The connection closes when all open requests have ended. */
  leave(): void {
    if (this.#isLeaving || this.#isOver) return;
    this.#isLeaving = true;
    this.#control.goaway(this.#lastStreamId, Http2Code.NoError, '');
  }

  destroy(): void {
    this.#socket.destroy();
  }

  replenish(stream: Http2Stream): void {
    if (stream.remoteEnded || stream.isClosed || stream.isHolding) return;
    if (stream.receiveWindow > STREAM_WINDOW_BYTES / 2) return;
    this.#control.windowUpdate(stream.id, STREAM_WINDOW_BYTES - stream.receiveWindow);
    stream.receiveWindow = STREAM_WINDOW_BYTES;
  }

  frame(
    type: number,
    flags: number,
    streamId: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void {
    this.account.frames++;
    if (this.#headers.isInside && type !== FrameType.Continuation) {
      throw protocolError('another frame within a header block');
    }
    if (!this.#controlReader.hasSettings && type !== FrameType.Settings) {
      throw protocolError('the first frame is not SETTINGS');
    }
    switch (type) {
      case FrameType.Data:
        this.#onData(flags, streamId, bytes, start, end);
        return;
      case FrameType.Headers:
        this.#onHeaders(this.#headers.begin(streamId, flags, bytes, start, end));
        return;
      case FrameType.Continuation:
        this.#onHeaders(this.#headers.resume(streamId, flags, bytes, start, end));
        return;
      case FrameType.WindowUpdate:
        this.#onWindowUpdate(streamId, bytes, start, end);
        return;
      case FrameType.RstStream:
        this.#onReset(streamId, start, end);
        return;
      case FrameType.Settings:
        this.#controlReader.settings(flags, streamId, bytes, start, end);
        return;
      case FrameType.Ping:
        this.#controlReader.ping(flags, streamId, bytes, start, end);
        return;
      case FrameType.PushPromise:
        throw protocolError('PUSH_PROMISE from a client');
      case FrameType.Priority:
        this.#controlReader.priority(streamId, bytes, start, end);
        return;
      case FrameType.Goaway:
        this.#controlReader.goaway(streamId, end - start);
        return;
      default:
        // Frames of unknown types are ignored.
        this.#guard.idleFrame();
    }
  }

  #read(chunk: Buffer, maxFrames: number): Buffer | undefined {
    if (this.#isOver) return undefined;
    this.#serverPings.heard();
    this.#outgoing.hold();
    let rest: Buffer | undefined;
    try {
      rest = this.#splitter.push(chunk, maxFrames);
    } catch (error) {
      this.#fail(error);
    }
    if (rest === undefined) this.#lastBeforeChunk = this.#lastStreamId;
    this.#endTurn();
    if (this.#outgoing.waitingBytes >= SOCKET_CHOKED_BYTES && !this.#isOver) this.#input.choke();
    return rest;
  }

  #onDrain(): void {
    this.#input.unchoke();
    this.#endTurn();
  }

  /** Sends the output of this turn, plus as much queued response data as the windows allow. */
  #endTurn(): void {
    this.#outgoing.hold();
    do {
      this.writer.pump();
      this.#opener.beginWaiting();
      this.#closeEnded();
      this.#bandwidthPings.releaseIfBusy();
      this.#outgoing.flush();
    } while (this.writer.canPump && !this.#isOver);
    if (this.#isOver) return;
    const queuedBytes = this.writer.heldBytes + this.#socket.writableLength;
    const requestBytes = this.heldBytes + this.#opener.waitingBytes;
    this.#memory.set(queuedBytes + requestBytes, this.#streams.size * STREAM_BYTES);
    if (!this.#isLeaving || this.#streams.size > 0) return;
    // A slow client may still be reading its last response, so the linger time starts only when
    // everything is sent. If the client never reads the response, `Http2Transport.close` destroys
    // the connection after the grace period.
    this.#finish((sent) => this.#socket.once('finish', sent));
  }

  #closeEnded(): void {
    while (this.#ended.length > 0) {
      const ended = this.#ended;
      this.#ended = [];
      for (const stream of ended) {
        if (stream.isClosed) continue;
        if (stream instanceof HttpExchange && !stream.remoteEnded) this.#awaitRest(stream);
        else this.#closeAnswered(stream);
      }
    }
  }

  /**
   * Gives an HTTP client time to send the rest of its request. If the stream were reset together
   * with the response, curl would report a failed upload.
   */
  #awaitRest(exchange: HttpExchange): void {
    const timer = this.#core.clock.setTimer(LATE_BODY_MILLIS, () => {
      this.#closeAnswered(exchange);
      this.#endTurn();
    });
    exchange.dropRest(() => this.#closeAnswered(exchange), timer);
  }

  #closeAnswered(stream: Http2Stream): void {
    // Tell the client that it need not send the rest of its request.
    if (!stream.remoteEnded) this.#control.reset(stream.id, Http2Code.NoError);
    this.#streams.delete(stream.id);
    stream.close();
  }

  #onData(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    this.#checkNotIdle(streamId);
    const length = end - start;
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) throw flowControlError();
    if (this.#receiveWindow < CONNECTION_WINDOW_BYTES / 2) {
      this.#control.windowUpdate(0, CONNECTION_WINDOW_BYTES - this.#receiveWindow);
      this.#receiveWindow = CONNECTION_WINDOW_BYTES;
    }
    const isPadded = (flags & FLAG_PADDED) !== 0;
    const from = isPadded ? start + 1 : start;
    const to = isPadded ? end - paddingOf(bytes, start, end) : end;
    const isEnd = (flags & FLAG_END_STREAM) !== 0;
    if (from === to && !isEnd) this.#guard.idleFrame();
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      if (!this.#control.mayHaveReset(streamId))
        this.#control.reset(streamId, Http2Code.StreamClosed);
      return;
    }
    stream.receiveWindow -= length;
    if (stream.remoteEnded || stream.receiveWindow < 0) {
      const code = stream.remoteEnded ? Http2Code.StreamClosed : Http2Code.FlowControlError;
      this.#reset(stream, code);
      return;
    }
    if (!stream.countBody(to - from, isEnd)) {
      this.#reset(stream, Http2Code.ProtocolError);
      return;
    }
    if (isEnd) stream.remoteEnded = true;
    if (from < to) stream.receive(bytes, from, to);
    if (isEnd) stream.receiveEnd();
    else this.replenish(stream);
  }

  #onHeaders(headers: ReadHeaders | undefined): void {
    if (headers === undefined) return;
    const { streamId, endStream, head } = headers;
    if (streamId % 2 === 0) throw protocolError('a request with an even stream id');
    if (streamId <= this.#lastStreamId) {
      this.#onTrailers(headers);
      return;
    }
    this.#lastStreamId = streamId;
    if (head === undefined) {
      this.#control.reset(streamId, Http2Code.ProtocolError);
      return;
    }
    // Before refusing a request, remove the streams that were answered in this turn. They do not
    // count towards the limit of concurrent streams.
    if (this.#streams.size >= this.#core.maxConcurrentStreams) this.#closeEnded();
    if (this.#isLeaving) this.#control.reset(streamId, Http2Code.RefusedStream);
    else this.#opener.open(streamId, endStream, head);
  }

  #onTrailers({ streamId, endStream, head }: ReadHeaders): void {
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      if (!this.#control.mayHaveReset(streamId)) throw protocolError('HEADERS on a closed stream');
      // Reset the stream. This may be a new request whose id is too low, and without a reset the
      // client would wait forever.
      this.#control.reset(streamId, Http2Code.StreamClosed);
      this.#guard.reset(true);
      return;
    }
    const isMalformed = head === undefined || head.fields[0]?.name.startsWith(':') === true;
    if (stream.remoteEnded) {
      this.#reset(stream, Http2Code.StreamClosed);
    } else if (!endStream || isMalformed || !stream.countBody(0, true)) {
      this.#reset(stream, Http2Code.ProtocolError);
    } else {
      stream.remoteEnded = true;
      stream.receiveEnd();
    }
  }

  #onWindowUpdate(streamId: number, bytes: Buffer, start: number, end: number): void {
    checkLength(end - start, 4);
    const increment = bytes.readUInt32BE(start) & MAX_WINDOW_BYTES;
    if (streamId === 0) {
      if (increment === 0) throw protocolError('WINDOW_UPDATE by 0');
      this.writer.growWindow(increment);
      return;
    }
    this.#checkNotIdle(streamId);
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    if (increment === 0) this.#reset(stream, Http2Code.ProtocolError);
    else if (!this.writer.growStreamWindow(stream, increment)) {
      this.#reset(stream, Http2Code.FlowControlError);
    }
  }

  #onReset(streamId: number, start: number, end: number): void {
    checkLength(end - start, 4);
    this.#checkNotIdle(streamId);
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    this.#streams.delete(streamId);
    stream.close();
    this.#guard.reset(streamId > this.#lastBeforeChunk);
  }

  #checkNotIdle(streamId: number): void {
    if (streamId === 0 || streamId > this.#lastStreamId || streamId % 2 === 0) {
      throw protocolError('a frame for a stream that was never opened');
    }
  }

  #reset(stream: Http2Stream, code: Http2Code): void {
    this.#control.reset(stream.id, code);
    this.#streams.delete(stream.id);
    stream.close();
    // A reset that the client provokes costs as much as a reset that it sends.
    this.#guard.reset(true);
  }

  /** Ends the connection after a client error or an internal error. */
  #fail(error: unknown): void {
    const { code, message } =
      error instanceof ConnectionError
        ? error
        : new ConnectionError(Http2Code.InternalError, String(error));
    this.#control.goaway(this.#lastStreamId, code, message);
    this.#finish((sent) => sent());
  }

  /**
   * Ends the server's side of the connection. The socket closes when the client closes it, or at
   * the latest {@link LINGER_MILLIS} after `whenSent` calls back.
   */
  #finish(whenSent: (sent: () => void) => void): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#outgoing.flush();
    this.#closeStreams();
    const socket = this.#socket;
    if (socket.destroyed) return;
    whenSent(() => {
      this.#linger = this.#core.clock.setTimer(LINGER_MILLIS, () => socket.destroy());
    });
    socket.end();
  }

  #onClose(): void {
    this.#isOver = true;
    this.#linger?.cancel();
    this.#closeStreams();
  }

  #closeStreams(): void {
    this.#serverPings.stop();
    this.#bandwidthPings.stop();
    this.deadlines.stop();
    const streams = this.#streams.all();
    this.#streams.clear();
    for (const stream of streams) stream.close();
    this.#memory.set(0);
  }
}

interface ControlReaderOptions {
  readonly clock: Pick<Clock, 'monotonicMillis'>;
  readonly connection: Pick<CallConnection, 'openCalls'>;
  /** The open streams of the connection. */
  readonly streams: StreamTable;
  readonly control: ControlWriter;
  readonly bandwidthPings: BandwidthPings;
  readonly writer: ResponseWriter;
  readonly guard: FloodGuard;
  /** Limits how often the client may ping. If undefined, there is no limit. */
  readonly pings: PingPolicy | undefined;
}

/** Size of a GOAWAY frame without debug data. */
const GOAWAY_BYTES = 8;

/** Handles the frames that change no single stream: SETTINGS, PING, PRIORITY and GOAWAY. */
class ControlReader {
  readonly #options: ControlReaderOptions;
  #hasSettings = false;

  constructor(options: ControlReaderOptions) {
    this.#options = options;
  }

  /** Whether the client has sent SETTINGS, which must be its first frame. */
  get hasSettings(): boolean {
    return this.#hasSettings;
  }

  settings(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('SETTINGS on a stream');
    if ((flags & FLAG_ACK) !== 0) {
      checkLength(end - start, 0);
      if (!this.#hasSettings) throw protocolError('SETTINGS ACK before SETTINGS');
      return;
    }
    if ((end - start) % 6 !== 0) throw new ConnectionError(Http2Code.FrameSizeError, 'settings');
    this.#hasSettings = true;
    const { guard, control } = this.#options;
    guard.idleFrame();
    for (let at = start; at < end; at += 6) {
      if (at > start) guard.idleFrame();
      this.#apply(bytes.readUInt16BE(at), bytes.readUInt32BE(at + 2));
    }
    control.settingsAck();
  }

  #apply(setting: number, value: number): void {
    const { writer, streams } = this.#options;
    if (setting === Setting.InitialWindowSize) {
      if (value > MAX_WINDOW_BYTES) throw flowControlError();
      writer.setInitialWindow(value, streams.all());
    } else if (setting === Setting.MaxFrameSize) {
      if (value < DEFAULT_MAX_FRAME_BYTES || value >= 2 ** 24)
        throw protocolError('invalid SETTINGS_MAX_FRAME_SIZE');
      writer.setMaxFrameBytes(value);
    } else if (setting === Setting.HeaderTableSize) {
      writer.setTableBytes(value);
    } else if (setting === Setting.EnablePush && value > 1) {
      throw protocolError('invalid SETTINGS_ENABLE_PUSH');
    }
  }

  /** Priorities are checked, and then ignored. */
  priority(streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId === 0) throw protocolError('PRIORITY on stream 0');
    checkLength(end - start, PRIORITY_BYTES);
    checkDependency(streamId, bytes, start);
    this.#options.guard.idleFrame();
  }

  /** A client's GOAWAY has no effect, because the server opens no streams. */
  goaway(streamId: number, length: number): void {
    if (streamId !== 0) throw protocolError('GOAWAY on a stream');
    if (length < GOAWAY_BYTES) checkLength(length, GOAWAY_BYTES);
    this.#options.guard.idleFrame();
  }

  ping(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (streamId !== 0) throw protocolError('PING on a stream');
    checkLength(end - start, 8);
    if ((flags & FLAG_ACK) !== 0) return;
    const { clock, connection, bandwidthPings, guard, pings } = this.#options;
    guard.idleFrame();
    bandwidthPings.receive(bytes, start);
    if (pings?.allow(clock.monotonicMillis(), connection.openCalls) === false) {
      throw calm('too_many_pings');
    }
  }
}
