import { doublingMillis } from '../../../base/backoff.js';
import { pause } from '../../../base/platform/time/pause.js';
import {
  type HttpTransport,
  httpTransport,
  WRITE_PATIENCE,
} from '../../../client/transport/http-transport.js';
import { type Answer, type Explanation, ServiceError, storeErrorOf } from './answers.js';
import type { BucketOptions, BucketRequest } from './bucket.js';
import type { BucketLocation } from './bucket-url.js';
import {
  type CredentialSource,
  type Expiring,
  RenewedCredentials,
  withoutCredentials,
} from './renewed-credentials.js';

/*
 * The retry loop and the handling of credentials that all three clouds share. Every request to a
 * bucket goes through `Requests.run`.
 */

/** How long a request is retried if the service does not answer or is overloaded. */
const RETRY_MILLIS = 5000;
const FIRST_PAUSE_MILLIS = 100;
const MAX_PAUSE_MILLIS = 10_000;
/** A source of credentials may have to start a program, so it always gets at least this long. */
const MIN_CREDENTIALS_MILLIS = 10_000;

/** How one cloud's service is reached. */
export interface Service<Credentials, Client> {
  readonly location: BucketLocation;
  /** For messages. */
  readonly host: string;
  /** What the cloud calls its credentials. */
  readonly credentialsNoun: string;
  /** Reads the settings again and returns the source that they name. */
  findSource(): Promise<CredentialSource<Credentials>>;
  /** Returns a client of the SDK that makes one attempt for each call. */
  connect(credentials: Credentials, transport: HttpTransport): Client;
  /** @param key absent for a request about the bucket */
  explain(answer: Answer, credentials: Credentials, key: string | undefined): Explanation;
}

export function transportFor(location: BucketLocation, options: BucketOptions): HttpTransport {
  const { environment, clock, transport, ca } = options;
  return (
    transport ?? httpTransport({ environment, clock, ca, timeoutMillis: location.timeoutMillis })
  );
}

/**
 * Runs calls of a cloud's SDK with current credentials, and repeats them after temporary failures.
 * The SDKs' own retries are off, because they are limited by number, not by time, and do not cover
 * responses that have a success status but lack the expected body.
 */
export class Requests<Credentials extends Expiring, Client> {
  readonly #service: Service<Credentials, Client>;
  readonly #options: BucketOptions;
  readonly #transport: HttpTransport;
  readonly #credentials: RenewedCredentials<Credentials>;
  #latest: { readonly credentials: Credentials; readonly client: Client } | undefined;
  /** The time by the service's clock, from the `Date` header of its latest response. */
  #serviceMillis = Number.NaN;

  constructor(service: Service<Credentials, Client>, options: BucketOptions) {
    const { location, credentialsNoun } = service;
    const transport = transportFor(location, options);
    this.#service = service;
    this.#options = options;
    this.#transport = async (request) => {
      const response = await transport(request);
      this.#serviceMillis = Date.parse(response.headers.date ?? '');
      return response;
    };
    this.#credentials = new RenewedCredentials({
      findSource: () => service.findSource(),
      subject: `${credentialsNoun} for ${location.title}`,
      clock: options.clock,
      limitMillis: Math.max(MIN_CREDENTIALS_MILLIS, WRITE_PATIENCE * location.timeoutMillis),
    });
  }

  /**
   * @param call makes one attempt. It may throw IncompleteAnswer to have the attempt repeated
   * @throws ServiceError if the service refuses the request; StoreError if there are no credentials
   *   or there is no complete answer; the signal's reason if the signal is aborted
   */
  async run<T>(request: BucketRequest, call: (client: Client) => Promise<T>): Promise<T> {
    const { clock } = this.#options;
    const { location, host } = this.#service;
    const { key, retryMillis = RETRY_MILLIS, signal } = request;
    const place = key === undefined ? location.title : `${location.title}/${key}`;
    let end: number | undefined;
    let mayRenew = true;
    for (let failures = 0; ; failures++) {
      const credentials = await unlessAborted(this.#credentials.current(), signal);
      const client = this.#clientFor(credentials);
      try {
        return await call(client);
      } catch (cause) {
        signal?.throwIfAborted();
        const masked = (text: string): string => withoutCredentials(text, credentials);
        const error = storeErrorOf(cause, { place, host, masked }, (answer) =>
          this.#service.explain(answer, credentials, key),
        );
        if (error instanceof ServiceError && !error.isTemporary) {
          // The refusal is not temporary, so repeating the same request is useless. But if the
          // credentials were refused and their source now gives different ones, try once more with
          // those.
          if (!mayRenew || !error.concernsCredentials) throw error;
          mayRenew = false;
          if (await unlessAborted(this.#credentials.replace(credentials), signal)) continue;
          throw error;
        }
        // The time for retries counts from the first temporary failure.
        end ??= clock.monotonicMillis() + retryMillis;
        if (clock.monotonicMillis() >= end) throw error;
      }
      await this.pause(failures, signal);
    }
  }

  /** Returns an age by the service's clock; undefined if its latest answer had no date. */
  ageMillis(time: Date | undefined): number | undefined {
    const millis = this.#serviceMillis - (time?.getTime() ?? Number.NaN);
    return Number.isNaN(millis) ? undefined : millis;
  }

  /** Waits before the next attempt. Rejects if the signal is aborted. */
  async pause(failures: number, signal: AbortSignal = new AbortController().signal): Promise<void> {
    const { clock, random } = this.#options;
    const longest = doublingMillis(FIRST_PAUSE_MILLIS, MAX_PAUSE_MILLIS, failures);
    await pause(longest * (0.5 + random.float() / 2), { clock, signal });
    signal.throwIfAborted();
  }

  /**
   * Returns the SDK's client for some credentials. A client cannot be told to forget its
   * credentials, so a new one is made whenever they change.
   */
  #clientFor(credentials: Credentials): Client {
    if (this.#latest?.credentials !== credentials) {
      this.#latest = { credentials, client: this.#service.connect(credentials, this.#transport) };
    }
    return this.#latest.client;
  }
}

async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return work;
  let abort = (): void => {};
  const abortion = new Promise<never>((_resolve, reject) => {
    abort = () => reject(signal.reason);
  });
  if (signal.aborted) abort();
  signal.addEventListener('abort', abort);
  try {
    return await Promise.race([work, abortion]);
  } finally {
    signal.removeEventListener('abort', abort);
  }
}
