import { EMPTY_BYTES } from '../../../base/bytes.js';
import { GrpcCode } from '../../proto/errors.js';
import type { CallConnection } from '../http2/http2-call.js';
import type { RequestHead } from '../http2/request-head.js';
import type { MethodObserver } from '../rpc-observer.js';
import { LargeMessage } from '../transport.js';
import {
  type CallLink,
  type ForwardedCall,
  ForwardedStream,
  ForwardedUnary,
} from './forwarded-call.js';
import { KnownTexts } from './known-texts.js';
import {
  keepPart,
  NO_TIMEOUT,
  RecordKind,
  type RecordReceiver,
  type RecordWriter,
} from './records.js';

/** Maximum numbers of connections and of header lists that the main thread caches. */
const CONNECTIONS = 8192;
const HEADERS = 512;

/** Headers that no service reads. Without them, most requests of a client have the same headers. */
const UNUSED_HEADERS: ReadonlySet<string> = new Set([
  ':method',
  ':scheme',
  ':path',
  ':authority',
  'grpc-timeout',
]);

/**
 * Runs on a connection thread. Forwards requests to the main thread, and delivers the main thread's
 * responses to their calls.
 */
export class CallForwarder implements CallLink, RecordReceiver {
  readonly records: RecordWriter;
  readonly connections: KnownTexts<CallConnection>;
  readonly headers: KnownTexts<RequestHead>;
  /** Every call must use this observer, which tells the forwarder when the call starts and ends. */
  readonly observer: MethodObserver = {
    started: (call) => this.#add(call as ForwardedCall),
    received: () => {},
    sent: () => {},
    handled: (code, number) => this.#end(number, code),
  };
  /**
   * The calls, indexed by call number. A number is not reused until the main thread has ended the
   * call, even if the client has disconnected.
   */
  readonly #calls: (ForwardedCall | undefined)[] = [];
  readonly #free: number[] = [];

  constructor(records: RecordWriter) {
    this.records = records;
    this.connections = new KnownTexts(
      RecordKind.Connection,
      CONNECTIONS,
      records,
      ({ account: { id }, peer, local, commonName }) =>
        JSON.stringify({ id, peer, local, commonName }),
    );
    this.headers = new KnownTexts(RecordKind.Headers, HEADERS, records, ({ fields }) =>
      JSON.stringify(fields.filter(({ name }) => !UNUSED_HEADERS.has(name))),
    );
  }

  begin(kind: number, call: ForwardedCall, message: Buffer = EMPTY_BYTES): void {
    call.isForwarded = true;
    const { timeoutMillis } = call.request;
    const timeout =
      timeoutMillis === undefined ? NO_TIMEOUT : Math.min(Math.ceil(timeoutMillis), NO_TIMEOUT);
    this.#introduce(kind, call, timeout, message);
  }

  receive(
    kind: number,
    _detail: number,
    number: number,
    first: number,
    _second: number,
    _third: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): void {
    const call = this.#calls[number];
    switch (kind) {
      case RecordKind.Response:
        this.#forget(number);
        if (call instanceof ForwardedUnary) call.reply(keepPart(bytes, start, end));
        return;
      case RecordKind.Piece:
        if (call instanceof ForwardedUnary) call.pieces.push(keepPart(bytes, start, end));
        return;
      case RecordKind.LargeResponse:
        this.#forget(number);
        if (call instanceof ForwardedUnary) call.reply(this.#join(call.pieces.splice(0), first));
        return;
      case RecordKind.Status:
        this.#forget(number);
        call?.finish(first as GrpcCode, bytes.toString('utf8', start, end));
        return;
      case RecordKind.Send:
        if (call instanceof ForwardedStream) call.send(keepPart(bytes, start, end));
        return;
      case RecordKind.SendFramed:
        if (call instanceof ForwardedStream) call.send(keepPart(bytes, start, end), first);
        return;
      default:
        throw new Error(`unknown record ${kind}`);
    }
  }

  #introduce(kind: number, call: ForwardedCall, third: number, message = EMPTY_BYTES): void {
    const connection = this.connections.numberOf(call.client);
    const headers = this.headers.numberOf(call.request);
    const detailed = kind | (call.methodIndex << 8);
    this.records.add(detailed, call.number, connection, headers, third, message);
  }

  #add(call: ForwardedCall): number {
    call.number = this.#free.pop() ?? this.#calls.length;
    this.#calls[call.number] = call;
    return call.number;
  }

  #forget(number: number): void {
    this.#calls[number] = undefined;
    this.#free.push(number);
  }

  /** Called when a call has ended on this thread. */
  #end(number: number, code: GrpcCode): void {
    const call = this.#calls[number];
    // The main thread has ended the call, and its response is being sent.
    if (call === undefined) return;
    if (call.isForwarded) {
      this.records.add(RecordKind.Ended, number, code);
    } else {
      this.#forget(number);
      this.#introduce(RecordKind.Refused, call, code);
    }
    // Flush now, so that the main thread is told about the end of the call before the client is.
    // This is unnecessary if the client cancelled the call, because it then gets no status.
    if (code !== GrpcCode.Canceled) this.records.flush();
  }

  #join(pieces: readonly Buffer[], id: number): LargeMessage {
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    return new LargeMessage(pieces, length, () => this.records.add(RecordKind.Released, 0, id));
  }
}
