import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import type { Socket } from 'node:net';
import { FLAG_END_STREAM, Http2Code } from '../framing/frames.js';
import type { Http2Listener } from '../transport-options.js';
import type { ControlWriter } from './control-writer.js';
import { HttpExchange } from './http-exchange.js';
import type { CallConnection } from './http2-call.js';
import { STREAM_BYTES } from './limits.js';
import type { RequestHead } from './request-head.js';
import { refusalHeaders } from './response-headers.js';
import type { ResponseWriter } from './response-writer.js';
import type { StreamTable } from './stream-table.js';
import type { TransportCore } from './transport-core.js';
import { type WaitingRequest, WaitingRequests } from './waiting-requests.js';

export interface RequestOpenerParts {
  readonly core: TransportCore;
  readonly connection: CallConnection;
  readonly socket: Socket;
  /** Serves requests that are not gRPC calls. If undefined, such requests are refused. */
  readonly http: Http2Listener | undefined;
  readonly control: ControlWriter;
  /** The open streams of the connection, by id. */
  readonly streams: StreamTable;
}

/** Decides for each new request of a connection whether to start, queue or refuse it. */
export class RequestOpener {
  readonly #core: TransportCore;
  readonly #connection: CallConnection;
  readonly #socket: Socket;
  readonly #http: Http2Listener | undefined;
  readonly #control: ControlWriter;
  readonly #streams: StreamTable;
  readonly #writer: ResponseWriter;
  readonly #waiting = new WaitingRequests();

  constructor({ core, connection, socket, http, control, streams }: RequestOpenerParts) {
    this.#core = core;
    this.#connection = connection;
    this.#socket = socket;
    this.#http = http;
    this.#control = control;
    this.#streams = streams;
    this.#writer = connection.writer;
  }

  /** Starts, queues or refuses a new request. */
  open(streamId: number, endStream: boolean, head: RequestHead): void {
    if (!head.isRequest || (endStream && head.contentLength > 0)) {
      this.#control.reset(streamId, Http2Code.ProtocolError);
    } else if (!this.#hasRoom()) {
      this.#connection.account.refusals++;
      this.#control.reset(streamId, Http2Code.RefusedStream);
    } else if (!this.#isFullOfResponses()) {
      this.#start(streamId, endStream, head);
    } else if (this.#waiting.isFull) {
      this.#connection.account.refusals++;
      this.#control.reset(streamId, Http2Code.RefusedStream);
    } else {
      const request = this.#waiting.add(streamId, head, this.#writer.initialWindow);
      request.remoteEnded = endStream;
      request.announcedBytes = head.contentLength;
      this.#streams.add(request);
    }
  }

  /** Total size of the bodies of queued requests. */
  get waitingBytes(): number {
    return this.#waiting.bytes;
  }

  /** Memory used by open streams and incomplete requests, in bytes. */
  #requestBytes(): number {
    return this.#connection.heldBytes + this.#streams.size * STREAM_BYTES;
  }

  #hasRoom(): boolean {
    const { maxConcurrentStreams, maxHeldBytes } = this.#core;
    return this.#streams.size < maxConcurrentStreams && this.#requestBytes() < maxHeldBytes;
  }

  /** Whether the client must read some of its responses before further requests start. */
  #isFullOfResponses(): boolean {
    return this.#requestBytes() + this.#writer.heldBytes >= this.#core.maxHeldBytes;
  }

  /** Starts queued requests for which there is room again. */
  beginWaiting(): void {
    for (;;) {
      const request = this.#waiting.first;
      if (request === undefined || this.#isFullOfResponses()) return;
      this.#begin(request);
    }
  }

  #begin(request: WaitingRequest): void {
    const { id, head, parts, remoteEnded, receiveWindow, sendWindow } = request;
    request.close();
    this.#streams.delete(id);
    this.#start(id, false, head, sendWindow);
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    stream.receiveWindow = receiveWindow;
    stream.remoteEnded = remoteEnded;
    stream.announcedBytes = request.announcedBytes;
    for (const part of parts) stream.receive(part, 0, part.length);
    if (remoteEnded) stream.receiveEnd();
    else this.#connection.replenish(stream);
  }

  #start(
    streamId: number,
    endStream: boolean,
    head: RequestHead,
    sendWindow = this.#writer.initialWindow,
  ): void {
    if (this.#http !== undefined && !head.looksLikeCall) {
      this.#exchange(streamId, endStream, head, this.#http, sendWindow);
      return;
    }
    const call =
      head.refusal === undefined
        ? this.#core.createCall(streamId, head, this.#connection)
        : undefined;
    if (call === undefined) {
      this.#refuse(streamId, endStream, head);
      return;
    }
    call.remoteEnded = endStream;
    call.announcedBytes = head.contentLength;
    call.sendWindow = sendWindow;
    this.#streams.add(call);
    call.start();
    if (endStream) call.receiveEnd();
  }

  #exchange(
    streamId: number,
    endStream: boolean,
    head: RequestHead,
    http: Http2Listener,
    sendWindow: number,
  ): void {
    const now = this.#core.clock.wallMillis();
    const exchange = new HttpExchange(streamId, head, this.#connection, this.#socket, now);
    exchange.remoteEnded = endStream;
    exchange.announcedBytes = head.contentLength;
    exchange.sendWindow = sendWindow;
    this.#streams.add(exchange);
    if (endStream) exchange.receiveEnd();
    const { request, response } = exchange;
    // The casts are safe: both objects implement every part of Node's classes that the handlers
    // use.
    http(request as unknown as Http2ServerRequest, response as unknown as Http2ServerResponse);
  }

  #refuse(streamId: number, endStream: boolean, head: RequestHead): void {
    const { httpStatus, status } = head.refusal ?? this.#core.refusalOf(head.path);
    const block = refusalHeaders(httpStatus, head.responseHeaders, status);
    this.#writer.headers(streamId, block, FLAG_END_STREAM);
    if (!endStream) this.#control.reset(streamId, Http2Code.NoError);
  }
}
