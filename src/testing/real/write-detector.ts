import { gunzipSync } from 'node:zlib';
import {
  CLIENT_PREFACE,
  FLAG_END_STREAM,
  FLAG_PADDED,
  FrameType,
} from '../../protocol/grpc/framing/frames.js';
import { MESSAGE_PREFIX_BYTES } from '../../protocol/grpc/framing/message-prefix.js';
import { ConnectionError } from '../../protocol/grpc/http2/connection-error.js';
import { type FrameSink, FrameSplitter } from '../../protocol/grpc/http2/frame-splitter.js';
import { paddingOf } from '../../protocol/grpc/http2/header-blocks.js';
import { HeaderReader } from '../../protocol/grpc/http2/header-reader.js';
import { READS } from '../../protocol/proto/read-requests.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { ROUTES } from '../../server/gateway/routes.js';
import { gatewayPath } from '../../server/http/gateway-path.js';
import { type DroppedReply, hasWritten } from '../dropped-reply.js';
import type { RelayObserver } from './relay.js';

/* For `drop-reply`: finds the answer to a write among the plain bytes between a client and etcd. */

/** The methods that may write. */
const WRITES: ReadonlySet<string> = new Set(
  Object.values(SERVICES)
    .flatMap((service) => Object.values(service))
    .filter(({ kind, path }) => kind === 'unary' && !READS.has(path))
    .map(({ path }) => path),
);
/** Longer than any text that is searched for in JSON, which two chunks may share. */
const OVERLAP_CHARACTERS = 64;

/**
 * Returns the observer of one connection. It calls `drop` before the last bytes of the answer to a
 * successful write are passed on, if that write has begun while the fault was due.
 */
export function detectWrites(fault: DroppedReply, drop: () => void): RelayObserver {
  const onWrite = (): void => {
    if (!fault.isDue) return;
    fault.isDue = false;
    drop();
  };
  let protocol: RelayObserver | undefined;
  return {
    onRequest(chunk) {
      const isGrpc = (): boolean => chunk.subarray(0, 3).equals(CLIENT_PREFACE.subarray(0, 3));
      protocol ??= isGrpc() ? new GrpcWrites(fault, onWrite) : new JsonWrites(fault, onWrite);
      protocol.onRequest(chunk);
    },
    onResponse: (chunk) => protocol?.onResponse(chunk),
  };
}

interface Call {
  readonly path: string;
  readonly request: Buffer[];
  readonly response: Buffer[];
}

/** Follows a connection from its start, because each header block depends on the earlier ones. */
class GrpcWrites implements RelayObserver {
  readonly #headers = new HeaderReader();
  /** The open calls that may write. */
  readonly #calls = new Map<number, Call>();
  readonly #requests: FrameSplitter;
  readonly #responses: FrameSplitter;
  #isBroken = false;

  constructor(fault: DroppedReply, onWrite: () => void) {
    const onRequestFrame: FrameSink['frame'] = (type, flags, id, bytes, start, end) => {
      if (type === FrameType.Data)
        this.#calls.get(id)?.request.push(dataOf(flags, bytes, start, end));
      if (type === FrameType.RstStream) this.#calls.delete(id);
      if (type !== FrameType.Headers && type !== FrameType.Continuation) return;
      const step = type === FrameType.Headers ? 'begin' : 'resume';
      const path = this.#headers[step](id, flags, bytes, start, end)?.head?.path ?? '';
      if (fault.isDue && WRITES.has(path)) this.#calls.set(id, { path, request: [], response: [] });
    };
    const onResponseFrame: FrameSink['frame'] = (type, flags, id, bytes, start, end) => {
      const call = this.#calls.get(id);
      if (call === undefined) return;
      // A call that fails has only headers.
      if (type === FrameType.Data) {
        call.response.push(dataOf(flags, bytes, start, end));
        const [request, response] = [messageIn(call.request), messageIn(call.response)];
        if (request && response && hasWritten(call.path, request, response)) onWrite();
      }
      const isLast = type === FrameType.Headers && (flags & FLAG_END_STREAM) !== 0;
      if (isLast || type === FrameType.RstStream) this.#calls.delete(id);
    };
    this.#requests = new FrameSplitter({ isReading: true, frame: onRequestFrame });
    this.#responses = new FrameSplitter({ isReading: true, frame: onResponseFrame }, false);
  }

  onRequest(chunk: Buffer): void {
    this.#split(this.#requests, chunk);
  }

  onResponse(chunk: Buffer): void {
    this.#split(this.#responses, chunk);
  }

  #split(frames: FrameSplitter, chunk: Buffer): void {
    try {
      if (!this.#isBroken) frames.push(chunk);
    } catch (error) {
      // etcd gets the same bytes, and tells the client what is wrong with them.
      if (!(error instanceof ConnectionError)) throw error;
      this.#isBroken = true;
    }
  }
}

function dataOf(flags: number, bytes: Buffer, start: number, end: number): Buffer {
  if ((flags & FLAG_PADDED) === 0) return bytes.subarray(start, end);
  return bytes.subarray(start + 1, end - paddingOf(bytes, start, end));
}

/** Returns the one message of a unary call, or undefined if it is not complete. */
function messageIn(parts: readonly Buffer[]): Buffer | undefined {
  const bytes = Buffer.concat(parts);
  if (bytes.length < MESSAGE_PREFIX_BYTES) return undefined;
  const message = bytes.subarray(MESSAGE_PREFIX_BYTES);
  if (message.length < bytes.readUInt32BE(1)) return undefined;
  return bytes[0] === 0 ? message : gunzipSync(message);
}

/** Follows HTTP/1, whose clients send a request only when they have the answer to the last. */
class JsonWrites implements RelayObserver {
  readonly #fault: DroppedReply;
  readonly #onWrite: () => void;
  /** The method of the present request, if it may write. */
  #method: string | undefined;
  #changesAlarm = false;
  #hasSucceeded = false;
  #lastText = '';

  constructor(fault: DroppedReply, onWrite: () => void) {
    this.#fault = fault;
    this.#onWrite = onWrite;
  }

  onRequest(chunk: Buffer): void {
    if (!this.#fault.isDue && this.#method === undefined) return;
    const [, target] = /^[A-Z]+ (\/\S*) HTTP\/1/.exec(chunk.toString('latin1')) ?? [];
    if (target !== undefined) {
      const method = ROUTES.get(gatewayPath(target))?.method ?? '';
      this.#method = this.#fault.isDue && WRITES.has(method) ? method : undefined;
      [this.#changesAlarm, this.#hasSucceeded, this.#lastText] = [false, false, ''];
    }
    this.#changesAlarm ||= /"action"\s*:\s*("(DE)?ACTIVATE"|[12])/.test(this.#textOf(chunk));
  }

  onResponse(chunk: Buffer): void {
    if (this.#method === undefined) return;
    this.#hasSucceeded ||= /^HTTP\/1\.\d 200 /m.test(chunk.toString('latin1'));
    if (!this.#hasSucceeded) return;
    const { kv, maintenance } = SERVICES;
    if (this.#method === maintenance.alarm.path && !this.#changesAlarm) return;
    // Keys and values are in base64, which has neither quotes nor underscores.
    const hasWrite = /"response_(put|delete_range)"/.test(this.#textOf(chunk));
    if (this.#method === kv.txn.path && !hasWrite) return;
    this.#method = undefined;
    this.#onWrite();
  }

  #textOf(chunk: Buffer): string {
    const text = this.#lastText + chunk.toString('latin1');
    this.#lastText = text.slice(-OVERLAP_CHARACTERS);
    return text;
  }
}
