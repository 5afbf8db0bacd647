import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';

/** An object as the apiserver sends it. */
export interface ApiObject {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly uid: string;
    readonly resourceVersion: string;
    readonly deletionTimestamp?: string;
    readonly [field: string]: unknown;
  };
  readonly spec?: Readonly<Record<string, unknown>>;
  readonly status?: Readonly<Record<string, unknown>>;
  readonly [field: string]: unknown;
}

export interface ApiAnswer {
  readonly status: number;
  readonly body: string;
}

/** The files of a client, as PEM text. */
export interface ApiCredentials {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

const MAX_CONNECTIONS = 8;
/** The apiserver closes connections that are idle for 90 s, perhaps just as a request is sent. */
const MAX_IDLE_MILLIS = 30_000;

/** A client of an apiserver. A request costs far less than a run of kubectl. */
export class KubernetesApi {
  readonly #url: string;
  readonly #agent: Agent;

  constructor(url: string, credentials: ApiCredentials) {
    this.#url = url;
    this.#agent = new Agent({
      ...credentials,
      keepAlive: true,
      maxSockets: MAX_CONNECTIONS,
      timeout: MAX_IDLE_MILLIS,
    });
  }

  /** Sends a request and returns the answer, whatever its status. PATCH sends a merge patch. */
  send(method: string, path: string, body?: unknown): Promise<ApiAnswer> {
    const json = body === undefined ? '' : JSON.stringify(body);
    const headers = {
      'content-type': method === 'PATCH' ? 'application/merge-patch+json' : 'application/json',
      'content-length': Buffer.byteLength(json),
    };
    return new Promise((resolve, reject) => {
      request(this.#url + path, { method, headers, agent: this.#agent }, (response) => {
        const status = response.statusCode ?? 0;
        text(response).then((received) => resolve({ status, body: received }), reject);
      })
        .on('error', reject)
        .end(json);
    });
  }

  get(path: string): Promise<ApiObject> {
    return this.#succeed('GET', path);
  }

  async list(path: string): Promise<ApiObject[]> {
    return (await this.#succeed<{ items: ApiObject[] }>('GET', path)).items;
  }

  /** @param path the collection, such as `/api/v1/namespaces/shop/pods` */
  create(path: string, object: unknown): Promise<ApiObject> {
    return this.#succeed('POST', path, object);
  }

  patch(path: string, changes: unknown): Promise<ApiObject> {
    return this.#succeed('PATCH', path, changes);
  }

  async delete(path: string, options?: unknown): Promise<void> {
    await this.#succeed('DELETE', path, options);
  }

  close(): void {
    this.#agent.destroy();
  }

  async #succeed<T>(method: string, path: string, body?: unknown): Promise<T> {
    const answer = await this.send(method, path, body);
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.status} ${answer.body}`);
    return JSON.parse(answer.body) as T;
  }
}
