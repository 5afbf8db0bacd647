import {
  type ClientRequest,
  get as getPlain,
  type IncomingMessage,
  type ServerResponse,
} from 'node:http';
import { get as getSecure } from 'node:https';
import type { ClientTlsOptions } from '../../../client/transport/connection-options.js';
import { pemOf } from '../../../client/transport/current-tls.js';
import { replyError } from '../../../protocol/net/responses.js';

/** Idle timeout of the request to the member. */
const MEMBER_MILLIS = 10_000;

/** Serves `/metrics` with the metrics of a member of the cluster. */
export class ClusterMetrics {
  readonly #endpoint: string;
  readonly #tls: ClientTlsOptions | undefined;

  /**
   * @param endpoint address of the member. If it has no scheme, the proxy connects with TLS
   *   whenever the client that requests the metrics uses TLS
   */
  constructor(endpoint: string, tls: ClientTlsOptions | undefined) {
    this.#endpoint = endpoint;
    this.#tls = tls;
  }

  serve(request: IncomingMessage, response: ServerResponse): void {
    const scheme = 'encrypted' in request.socket ? 'https' : 'http';
    const url = /^https?:/.test(this.#endpoint) ? this.#endpoint : `${scheme}://${this.#endpoint}`;
    const fail = (): void => {
      if (response.headersSent) response.destroy();
      else replyError(response, 500, 'Internal server error');
    };
    if (!URL.canParse(`${url}/metrics`)) {
      fail();
      return;
    }
    const call = this.#get(`${url}/metrics`, (answer) => {
      response.writeHead(200, { 'Content-Type': 'text/plain; version=0.0.4' });
      answer.on('error', fail);
      answer.pipe(response);
    });
    call.on('timeout', () => call.destroy());
    call.on('error', fail);
    response.once('close', () => call.destroy());
  }

  #get(url: string, onAnswer: (answer: IncomingMessage) => void): ClientRequest {
    if (!url.startsWith('https:')) return getPlain(url, { timeout: MEMBER_MILLIS }, onAnswer);
    const { ca, cert, key, insecureSkipVerify } = pemOf(this.#tls ?? {});
    return getSecure(
      url,
      { ca, cert, key, timeout: MEMBER_MILLIS, rejectUnauthorized: insecureSkipVerify !== true },
      onAnswer,
    );
  }
}
