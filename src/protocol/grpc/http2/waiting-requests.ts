import { Http2Stream } from './http2-stream.js';
import { MAX_WAITING_BYTES, MAX_WAITING_STREAMS } from './limits.js';
import type { RequestHead } from './request-head.js';

/** A request that has not started, with the part of its body that has arrived. */
export class WaitingRequest extends Http2Stream {
  readonly head: RequestHead;
  readonly parts: Buffer[] = [];
  readonly #requests: WaitingRequests;
  #bytes = 0;

  constructor(id: number, head: RequestHead, sendWindow: number, requests: WaitingRequests) {
    super(id, sendWindow);
    this.head = head;
    this.#requests = requests;
  }

  get isHolding(): boolean {
    return true;
  }

  receive(bytes: Buffer, start: number, end: number): void {
    this.parts.push(Buffer.from(bytes.subarray(start, end)));
    this.#bytes += end - start;
    this.#requests.bytes += end - start;
  }

  receiveEnd(): void {}

  wrote(): void {}

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#requests.forget(this);
    this.#requests.bytes -= this.#bytes;
  }
}

/**
 * Requests that are queued because unread responses have brought their connection to its memory
 * limit. The requests start in order once the connection is below that limit again.
 */
export class WaitingRequests {
  /** Total size of the request bodies. */
  bytes = 0;
  readonly #requests = new Set<WaitingRequest>();

  /** Whether further requests must be refused. */
  get isFull(): boolean {
    return this.#requests.size >= MAX_WAITING_STREAMS || this.bytes >= MAX_WAITING_BYTES;
  }

  /** The request that has waited longest. */
  get first(): WaitingRequest | undefined {
    if (this.#requests.size === 0) return undefined;
    return this.#requests.values().next().value;
  }

  add(id: number, head: RequestHead, sendWindow: number): WaitingRequest {
    const request = new WaitingRequest(id, head, sendWindow, this);
    this.#requests.add(request);
    return request;
  }

  forget(request: WaitingRequest): void {
    this.#requests.delete(request);
  }
}
