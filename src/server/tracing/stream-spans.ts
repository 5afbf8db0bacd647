import type { Span } from '@opentelemetry/api';
import { WatchRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { readWatchAnswer } from '../../protocol/proto/watch-answer.js';
import { type ReadRequestSpan, type RequestSpan, watchSpan } from './request-spans.js';
import type { StreamFollower } from './traced-stream.js';

/** Starts a child of the call's span. */
export type StartSpan = (span: RequestSpan) => Span;

/** Returns undefined if `read` throws. The service itself refuses such a malformed request. */
export function attempt<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** Follows a stream and ends its spans when the stream closes. */
export interface SpanFollower extends StreamFollower {
  closed(): void;
}

/** Adds a span for the only request of a stream. The span lasts until the stream closes. */
export class SingleRequestSpan implements SpanFollower {
  readonly #start: StartSpan;
  readonly #read: ReadRequestSpan;
  #span: Span | undefined;

  constructor(start: StartSpan, read: ReadRequestSpan) {
    this.#start = start;
    this.#read = read;
  }

  received(message: Buffer, deliver: () => void): void {
    const described = attempt(() => this.#read(message));
    if (described !== undefined) this.#span ??= this.#start(described);
    deliver();
  }

  closed(): void {
    this.#span?.end();
  }
}

/** Adds a span for each renewal of a lease. Requests are answered in order. */
export class RenewalSpans implements SpanFollower {
  readonly #start: StartSpan;
  readonly #read: ReadRequestSpan;
  readonly #open: Span[] = [];

  constructor(start: StartSpan, read: ReadRequestSpan) {
    this.#start = start;
    this.#read = read;
  }

  received(message: Buffer, deliver: () => void): void {
    const described = attempt(() => this.#read(message));
    if (described !== undefined) this.#open.push(this.#start(described));
    deliver();
  }

  sent(): void {
    this.#open.shift()?.end();
  }

  closed(): void {
    for (const span of this.#open.splice(0)) span.end();
  }
}

/**
 * Adds a span for each watcher. The span lasts until the watcher is cancelled or the stream closes.
 */
export class WatcherSpans implements SpanFollower {
  readonly #start: StartSpan;
  /** Spans of the create requests that have not been answered yet. */
  readonly #created: Span[] = [];
  readonly #open = new Map<bigint, Span>();

  constructor(start: StartSpan) {
    this.#start = start;
  }

  received(message: Buffer, deliver: () => void): void {
    const request = attempt(() => WatchRequest.decode(message))?.requestUnion;
    if (request?.$case === 'createRequest') {
      this.#created.push(this.#start(watchSpan(request.value)));
    }
    deliver();
  }

  sent(message: Uint8Array): void {
    const { watchId, created, canceled } = readWatchAnswer(message);
    if (created) {
      const span = this.#created.shift();
      if (canceled) span?.end();
      else if (span !== undefined) this.#open.set(watchId, span);
    } else if (canceled) {
      this.#open.get(watchId)?.end();
      this.#open.delete(watchId);
    }
  }

  closed(): void {
    for (const span of [...this.#created.splice(0), ...this.#open.values()]) span.end();
    this.#open.clear();
  }
}
