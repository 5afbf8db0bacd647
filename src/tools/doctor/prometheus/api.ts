/** Asks Prometheus' HTTP API. No text that leaves this file has a credential. */

import { errorMessage } from '../../../base/errors.js';
import { MINUTE } from '../../../base/period.js';
import { parseJson } from '../../../base/plain-value.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Secret } from '../../../base/secret.js';
import { ToolError } from '../../../base/tool-error.js';
import type { Environment } from '../../../client/proxy.js';
import {
  type HttpResponse,
  type HttpTransport,
  httpTransport,
} from '../../../client/transport/http-transport.js';
import { shortened } from '../collect/log/trouble.js';
import { withoutSecrets } from '../collect/settings/secrets.js';
import type { Labels } from './selector.js';

/** A series of 10,000 points has 0.3 MB, and takes ten times as much while it is parsed. */
const MAX_REPLY_BYTES = 16_000_000;
const MAX_QUOTED_CHARACTERS = 300;
/** A query sees no sample that is older, so no scrape interval is longer. */
export const LOOKBACK_MILLIS = 5 * MINUTE;

export interface PrometheusAccess {
  /** With its path prefix, and without a login or a final slash. */
  readonly url: string;
  /** A bearer token, or `USER:PASSWORD`. */
  readonly credential: { readonly token: Secret } | { readonly login: Secret } | undefined;
  readonly ca: string[] | undefined;
  readonly environment: Environment;
  /** The limit for each query. */
  readonly timeoutMillis: number;
}

/** The times at which a query is evaluated, in ms. */
export interface Grid {
  readonly start: number;
  readonly end: number;
  readonly step: number;
}

export interface Row {
  readonly labels: Labels;
  /** In ms, ascending. */
  readonly times: readonly number[];
  readonly values: readonly number[];
}

type Point = readonly [seconds: number, value: string];

interface WrittenRow {
  readonly metric: Labels;
  readonly value?: Point;
  readonly values?: readonly Point[];
}

interface Reply {
  readonly error?: unknown;
  readonly warnings?: unknown;
  /** VictoriaMetrics sets this in place of a warning. */
  readonly isPartial?: unknown;
  readonly data?: { readonly result?: unknown };
}

/** The queries throw ToolError. */
export class PrometheusApi {
  /** The reasons for which replies may be partial. */
  readonly warnings = new Set<string>();
  readonly #access: PrometheusAccess;
  readonly #send: HttpTransport;
  /** They ask for no compression, which would add half to the work of Prometheus. */
  readonly #headers: Record<string, string> = {};
  readonly #secrets: string[] = [];

  constructor(access: PrometheusAccess) {
    this.#access = access;
    this.#send = httpTransport({ ...access, clock: nodeClock });
    const { credential } = access;
    if (credential === undefined) return;
    if ('token' in credential) {
      const token = credential.token.reveal();
      this.#headers.authorization = `Bearer ${token}`;
      this.#secrets.push(token);
    } else {
      const login = credential.login.reveal();
      const encoded = Buffer.from(login).toString('base64');
      this.#headers.authorization = `Basic ${encoded}`;
      this.#secrets.push(encoded, login, login.replace(/^[^:]*:/, ''));
    }
  }

  at(time: number, query: string): Promise<Row[]> {
    return this.#ask('query', query, { time });
  }

  over({ start, end, step }: Grid, query: string): Promise<Row[]> {
    return this.#ask('query_range', query, { start, end, step });
  }

  async #ask(path: string, query: string, millis: Record<string, number>): Promise<Row[]> {
    const url = new URL(`${this.#access.url}/api/v1/${path}`);
    url.searchParams.set('query', query);
    // For its cache, VictoriaMetrics would move the steps of a range, and so lose its end.
    url.searchParams.set('nocache', '1');
    for (const [name, value] of Object.entries(millis))
      url.searchParams.set(name, String(value / 1000));
    const { response, text } = await this.#get(url);
    const reply: Reply = parseJson(text) ?? {};
    const rows = reply.data?.result;
    if (response.status !== 200 || reply.error || !Array.isArray(rows) || !rows.every(isRow))
      throw new ToolError('failed', this.#refusal(response, reply, text));
    for (const warning of [reply.warnings ?? []].flat()) this.warnings.add(this.#quoted(warning));
    if (reply.isPartial === true) this.warnings.add('the reply is partial');
    return rows.map(({ metric, value, values = value ? [value] : [] }) => ({
      labels: metric,
      times: values.map((point) => Math.round(1000 * point[0])),
      values: values.map((point) => Number(point[1])),
    }));
  }

  async #get(url: URL): Promise<{ readonly response: HttpResponse; readonly text: string }> {
    const { timeoutMillis } = this.#access;
    const abort = new AbortController();
    const { signal } = abort;
    const timer = nodeClock.setTimer(timeoutMillis, () => abort.abort());
    try {
      const response = await this.#send({ url, method: 'GET', headers: this.#headers, signal });
      return { response, text: await bodyOf(response) };
    } catch (error) {
      const reason = signal.aborted
        ? `no answer within ${timeoutMillis / 1000} s`
        : this.#quoted(errorMessage(error));
      if (reason.includes('wrong version number'))
        throw new ToolError('failed', 'it does not speak TLS; write http://');
      const isUntrusted = /self.signed|unable to (verify|get)/.test(reason);
      throw new ToolError('failed', isUntrusted ? `${reason}; add --prometheus-cacert` : reason);
    } finally {
      timer.cancel();
    }
  }

  #refusal(
    { status, headers: { location } }: HttpResponse,
    { error }: Reply,
    text: string,
  ): string {
    if (status === 401 || status === 403) {
      // Mimir gives its reason, a missing tenant, as plain text. A login page is not quoted.
      const reason = this.#quoted(error ?? (/^\s*[<{]/.test(text) ? '' : text)).replace(
        /\s+/g,
        ' ',
      );
      const refusal = `HTTP status ${status}${reason === '' ? '' : ` ("${reason}")`}`;
      if (/\b(org id|tenant)\b/i.test(reason))
        return `${refusal}: it needs a tenant; use a URL at which a gateway adds X-Scope-OrgID`;
      return this.#access.credential
        ? `${refusal}: it refuses the credentials`
        : `${refusal}; add --prometheus-token-file or --prometheus-login-file`;
    }
    if (error) return this.#quoted(error);
    if (location !== undefined) {
      const target = this.#quoted(location.replace(/(\/api\/v1\/|[?#]).*/s, ''));
      return `it redirects to ${target}, and the doctor does not follow redirects`;
    }
    if (status === 429 || status >= 500) return `HTTP status ${status}`;
    return `the answer (HTTP status ${status}) is not from the Prometheus API; check the scheme, port and path prefix of the URL`;
  }

  /** A proxy may repeat the request's headers in its error. */
  #quoted(text: unknown): string {
    const whole = typeof text === 'string' ? text.trim() : JSON.stringify(text);
    return shortened(withoutSecrets(whole, this.#secrets), MAX_QUOTED_CHARACTERS);
  }
}

async function bodyOf({ body }: HttpResponse): Promise<string> {
  const tooLarge = `the reply exceeds ${MAX_REPLY_BYTES / 1e6} MB; narrow it with --prometheus-selector`;
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of body) {
    size += chunk.length;
    if (size > MAX_REPLY_BYTES) throw new Error(tooLarge);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

function isRow(row: Partial<WrittenRow> | null): row is WrittenRow {
  const points = row?.values ?? [row?.value];
  return (
    Object.values(row?.metric ?? [undefined]).every((value) => typeof value === 'string') &&
    Array.isArray(points) &&
    points.every((point) => typeof point?.[0] === 'number')
  );
}
