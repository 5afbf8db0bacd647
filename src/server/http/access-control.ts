import type { IncomingMessage, ServerResponse } from 'node:http';
import { quoteGo } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import { splitHostPort } from '../../protocol/net/address.js';
import { reply, replyError } from '../../protocol/net/responses.js';
import { verifiedCommonName } from '../../protocol/tls/server/verified-common-name.js';
import { gatewayPath } from './gateway-path.js';

const COMMON_NAME_TEXT =
  'CommonName of client sending a request against gateway will be ignored and not used as expected';

interface Refusal {
  readonly status: number;
  readonly text: string;
}

export interface AccessOptions {
  /** Allowed browser origins. If the list contains `*`, all origins are allowed. */
  readonly cors: readonly string[];
  /**
   * Allowed values of the Host header. If the list is empty or contains `*`, all values are
   * allowed.
   */
  readonly hostWhitelist: readonly string[];
  /**
   * Whether the JSON gateway must refuse clients whose certificate has a common name. Such clients
   * would expect the common name to be their user name, but the gateway does not pass it on.
   */
  readonly refusesCommonNames?: () => boolean;
  readonly logger: Logger;
}

/**
 * Checks every HTTP request on client listeners: verifies the Host header of plaintext requests,
 * adds CORS headers and answers OPTIONS.
 */
export class AccessControl {
  readonly #origins: ReadonlySet<string>;
  readonly #hosts: ReadonlySet<string>;
  readonly #refusesCommonNames: () => boolean;
  readonly #logger: Logger;

  constructor(options: AccessOptions) {
    this.#origins = new Set(options.cors.length === 0 ? ['*'] : options.cors);
    this.#hosts = new Set(options.hostWhitelist.length === 0 ? ['*'] : options.hostWhitelist);
    this.#refusesCommonNames = options.refusesCommonNames ?? (() => false);
    this.#logger = options.logger;
  }

  /** Returns false if the request was answered and needs no further handling. */
  admit(request: IncomingMessage, response: ServerResponse): boolean {
    const refusal = this.refusal(request);
    if (refusal !== undefined) {
      replyError(response, refusal.status, refusal.text);
      return false;
    }
    this.#addCorsHeaders(request.headers.origin, response);
    if (request.method !== 'OPTIONS') return true;
    reply(response, 200, '', {});
    return false;
  }

  /** Returns why a request must be refused, or undefined if it may be served. */
  refusal({ socket, headers, url = '' }: IncomingMessage): Refusal | undefined {
    if ('encrypted' in socket) {
      const isRefused =
        gatewayPath(url).startsWith('/v3/') &&
        this.#refusesCommonNames() &&
        Boolean(verifiedCommonName(socket));
      return isRefused ? { status: 400, text: COMMON_NAME_TEXT } : undefined;
    }
    const host = hostName(headers.host ?? '');
    if (this.#hosts.has('*') || this.#hosts.has(host)) return undefined;
    this.#logger.warn('rejecting HTTP request to prevent DNS rebinding attacks', { host });
    return { status: 421, text: unknownHostText(host) };
  }

  /**
   * Adds CORS headers if the origin is allowed. Requests from other origins are served, too, but
   * without these headers the browser does not show the response to the page.
   */
  #addCorsHeaders(origin: string | undefined, response: ServerResponse): void {
    let allowed = '*';
    if (!this.#origins.has('*')) {
      if (origin === undefined || !this.#origins.has(origin)) return;
      allowed = origin;
    }
    response.setHeader('Access-Control-Allow-Methods', 'POST, GET, OPTIONS, PUT, DELETE');
    response.setHeader('Access-Control-Allow-Origin', allowed);
    response.setHeader('Access-Control-Allow-Headers', 'accept, content-type, authorization');
  }
}

function hostName(header: string): string {
  try {
    return splitHostPort(header).host;
  } catch {
    // The header contains no port.
    return header;
  }
}

function unknownHostText(host: string): string {
  return `
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist ${quoteGo(host)}

This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).
`;
}
