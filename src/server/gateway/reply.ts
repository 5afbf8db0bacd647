import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { reply } from '../../protocol/net/responses.js';

/** The response to a client's request to the JSON gateway, over HTTP or a WebSocket. */
export interface GatewayReply {
  /** Aborted when the client disconnects before the end of the response. */
  readonly gone: AbortSignal;
  /** Sends a complete response. */
  send(status: number, headers: OutgoingHttpHeaders, text: string): void;
  /** Starts a response of unknown length. */
  begin(status: number, headers: OutgoingHttpHeaders): void;
  /**
   * Sends text. Returns a promise if the client reads too slowly; await the promise before sending
   * more.
   */
  write(text: string): Promise<void> | undefined;
  end(): void;
}

export class HttpReply implements GatewayReply {
  readonly gone: AbortSignal;
  readonly #response: ServerResponse;

  constructor(response: ServerResponse) {
    this.#response = response;
    const gone = new AbortController();
    this.gone = gone.signal;
    response.once('close', () => {
      if (!response.writableFinished) gone.abort();
    });
  }

  send(status: number, headers: OutgoingHttpHeaders, text: string): void {
    reply(this.#response, status, text, headers);
  }

  begin(status: number, headers: OutgoingHttpHeaders): void {
    this.#response.writeHead(status, headers);
  }

  write(text: string): Promise<void> | undefined {
    const response = this.#response;
    if (this.gone.aborted || response.write(text)) return undefined;
    return new Promise((resolve) => {
      const done = (): void => {
        response.off('drain', done);
        response.off('close', done);
        resolve();
      };
      response.on('drain', done);
      response.on('close', done);
    });
  }

  end(): void {
    this.#response.end();
  }
}
