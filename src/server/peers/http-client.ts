import http from 'node:http';
import https, { type RequestOptions } from 'node:https';
import type { Clock } from '../../base/platform/time/clock.js';

/**
 * Maximum number of concurrent requests; further requests are refused. Most requests are lease
 * renewals.
 */
const MAX_OPEN_REQUESTS = 10_000;

export interface PeerRequest {
  readonly method: 'GET' | 'POST';
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** Time limit from connecting to the last byte of the response. */
  readonly timeoutMillis: number;
  /** Maximum size of the response, in bytes. A larger response makes the request fail. */
  readonly maxResponseBytes: number;
  /** Ends the request and closes its connection. */
  readonly signal?: AbortSignal | undefined;
}

export interface PeerResponse {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: Buffer;
}

/** Returns protocol, address, agent and TLS settings for requests to a peer URL. */
export type PeerRequestOptions = (peerUrl: string) => RequestOptions;

/** Thrown if the peer closed a reused connection before it sent a response. */
class StaleConnection extends Error {
  override readonly name = 'StaleConnection';
}

/** Sends HTTP requests to peers and keeps track of the requests in flight. */
export class PeerHttpClient {
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #optionsFor: PeerRequestOptions;
  readonly #open = new Set<http.ClientRequest>();
  #closed = false;

  constructor(clock: Pick<Clock, 'setTimer'>, optionsFor: PeerRequestOptions) {
    this.#clock = clock;
    this.#optionsFor = optionsFor;
  }

  /** @throws Error if no complete response arrives in time, or if the request is not sent */
  async ask(peerUrl: string, request: PeerRequest): Promise<PeerResponse> {
    try {
      return await this.#ask(peerUrl, request);
    } catch (error) {
      // The peer may close an idle connection at the moment it is reused, so try once more.
      if (error instanceof StaleConnection) return this.#ask(peerUrl, request);
      throw error;
    }
  }

  /** Cancels open requests and refuses new ones. */
  close(): void {
    this.#closed = true;
    for (const request of this.#open) request.destroy(new Error('the member is stopping'));
  }

  async #ask(peerUrl: string, asked: PeerRequest): Promise<PeerResponse> {
    if (this.#closed) throw new Error('the member is stopping');
    if (this.#open.size >= MAX_OPEN_REQUESTS) throw new Error('too many open requests to peers');
    const { method, path, headers, body, timeoutMillis, signal } = asked;
    signal?.throwIfAborted();
    const options = this.#optionsFor(peerUrl);
    const send = options.protocol === 'https:' ? https.request : http.request;
    const length = body === undefined ? {} : { 'Content-Length': body.length };
    const request = send({ ...options, method, path, signal, headers: { ...headers, ...length } });
    this.#open.add(request);
    const timer = this.#clock.setTimer(timeoutMillis, () => {
      request.destroy(new Error(`no answer within ${timeoutMillis}ms`));
    });
    try {
      const answer = answerTo(request, asked.maxResponseBytes);
      // Some requests are GETs with a body.
      request.end(body);
      return await answer;
    } finally {
      timer.cancel();
      this.#open.delete(request);
    }
  }
}

function answerTo(request: http.ClientRequest, maxBytes: number): Promise<PeerResponse> {
  return new Promise((resolve, reject) => {
    request.on('error', (error: NodeJS.ErrnoException) => {
      const isStale = request.reusedSocket && error.code === 'ECONNRESET';
      reject(isStale ? new StaleConnection(error.message, { cause: error }) : error);
    });
    request.on('response', (response) => {
      const chunks: Buffer[] = [];
      let length = 0;
      response.on('data', (chunk: Buffer) => {
        length += chunk.length;
        chunks.push(chunk);
        if (length <= maxBytes) return;
        chunks.length = 0;
        request.destroy(new Error(`the answer is longer than ${maxBytes} bytes`));
      });
      // Report the error that destroyed the request: it is more informative than the error of the
      // truncated response.
      response.on('error', (error) => reject(request.errored ?? error));
      response.on('end', () => {
        resolve({
          status: response.statusCode ?? 0,
          headers: response.headers,
          body: Buffer.concat(chunks),
        });
      });
    });
  });
}
