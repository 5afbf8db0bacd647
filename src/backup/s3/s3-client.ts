import { createHash } from 'node:crypto';
import { AwsV4Signer } from 'aws4fetch';
import { toError } from '../../base/errors.js';
import type { Clock } from '../../platform/clock.js';
import type { Random } from '../../platform/random.js';
import { StoreError } from '../store.js';
import type { S3Credentials } from './aws-profile.js';
import { connectionError, type S3Context, S3Error } from './s3-errors.js';
import type { S3Location } from './s3-location.js';

/** How long a request is retried if the service does not answer or is overloaded. */
const RETRY_MILLIS = 5000;
const FIRST_PAUSE_MILLIS = 100;
const MAX_PAUSE_MILLIS = 10_000;
/** How long one attempt waits for the response to begin. Uploading a part takes the longest. */
const ATTEMPT_MILLIS = 5 * 60 * 1000;
/** Size limit of a response body. A listing of 1000 objects fits within it. */
const MAX_ANSWER_BYTES = 8 * 1024 * 1024;

const RETRIED_STATUS = [429, 500, 502, 503, 504];
const RETRIED_CODES = ['InternalError', 'RequestTimeout', 'SlowDown', 'OperationAborted'];

export interface S3ClientOptions {
  readonly location: S3Location;
  readonly credentials: S3Credentials;
  readonly clock: Clock;
  readonly random: Random;
}

export interface S3Request {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE';
  /** Name of the object; absent for a request about the bucket. */
  readonly key?: string | undefined;
  readonly query?: Readonly<Record<string, string>> | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: Uint8Array | undefined;
  /** SHA-256 of the body in hexadecimal, if the caller already has it. */
  readonly bodyHash?: string | undefined;
  readonly retryMillis?: number | undefined;
  /** Aborts the request, or the wait before the next attempt. */
  readonly signal?: AbortSignal | undefined;
  /**
   * If true, the signal aborts only the wait between attempts, not a request in flight. This
   * matters because the service may still carry out an aborted request, even after the caller has
   * cleaned up.
   */
  readonly isIndivisible?: boolean | undefined;
}

/** An answer that was received completely. */
export interface S3Result {
  readonly headers: Headers;
  readonly body: string;
}

/** Sends signed requests to a bucket, and retries them after temporary failures. */
export class S3Client {
  readonly #options: S3ClientOptions;

  constructor(options: S3ClientOptions) {
    this.#options = options;
  }

  /**
   * @throws S3Error if the service refuses the request; StoreError if it cannot be reached or its
   *   answer is too long; the signal's reason if the signal is aborted
   */
  async request(request: S3Request): Promise<S3Result> {
    return this.#repeated(request, async (response) => {
      const body = await limitedText(response);
      // For a slow operation, the service sends a success status before it knows the outcome, and
      // reports a failure in the body.
      if (body.includes('<Error>'))
        throw new S3Error(this.#context(request), { ...head(response), body });
      return { headers: response.headers, body };
    });
  }

  /** Starts to read an object. The caller must read or cancel the body. */
  async open(request: S3Request): Promise<Response> {
    return this.#repeated(request, async (response) => response);
  }

  /** Waits before the next attempt. Rejects if the signal is aborted. */
  async pause(failures: number, signal: AbortSignal | undefined): Promise<void> {
    const { clock, random } = this.#options;
    const longest = Math.min(MAX_PAUSE_MILLIS, FIRST_PAUSE_MILLIS * 2 ** failures);
    await new Promise<void>((resolve, reject) => {
      const timer = clock.setTimer(longest * (0.5 + random.float() / 2), () => {
        signal?.removeEventListener('abort', abort);
        resolve();
      });
      const abort = (): void => {
        timer.cancel();
        reject(toError(signal?.reason));
      };
      signal?.addEventListener('abort', abort, { once: true });
      if (signal?.aborted === true) abort();
    });
  }

  async #repeated<T>(request: S3Request, receive: (response: Response) => Promise<T>): Promise<T> {
    const { clock } = this.#options;
    const { retryMillis = RETRY_MILLIS, signal } = request;
    let end: number | undefined;
    for (let failures = 0; ; failures++) {
      try {
        const response = await this.#send(request);
        if (response.ok) return await receive(response);
        const body = await limitedText(response);
        throw new S3Error(this.#context(request), { ...head(response), body });
      } catch (error) {
        signal?.throwIfAborted();
        const isRefusal = error instanceof S3Error;
        if (isRefusal && !isTemporary(error)) throw error;
        end ??= clock.monotonicMillis() + retryMillis;
        if (clock.monotonicMillis() >= end) {
          throw isRefusal ? error : connectionError(this.#context(request), error);
        }
      }
      await this.pause(failures, signal);
    }
  }

  /** Sends a request once. */
  async #send({
    method,
    key,
    query,
    headers,
    body,
    bodyHash,
    signal,
    isIndivisible = false,
  }: S3Request): Promise<Response> {
    const { clock, location, credentials } = this.#options;
    const signer = new AwsV4Signer({
      accessKeyId: credentials.accessKeyId,
      secretAccessKey: credentials.secretAccessKey,
      ...(credentials.sessionToken === undefined ? {} : { sessionToken: credentials.sessionToken }),
      method,
      url: urlOf(location.bucketUrl, key, query),
      headers: {
        ...headers,
        'x-amz-content-sha256':
          bodyHash ??
          createHash('sha256')
            .update(body ?? '')
            .digest('hex'),
      },
      service: 's3',
      region: location.region,
      datetime: new Date(clock.wallMillis()).toISOString().replace(/[:-]|\.\d{3}/g, ''),
    });
    const signed = await signer.sign();
    const limit = new AbortController();
    const timer = clock.setTimer(ATTEMPT_MILLIS, () => limit.abort(new Error('timeout')));
    try {
      return await fetch(signed.url, {
        method,
        headers: signed.headers,
        ...(body === undefined ? {} : { body }),
        redirect: 'manual',
        signal:
          signal === undefined || isIndivisible
            ? limit.signal
            : AbortSignal.any([limit.signal, signal]),
      });
    } finally {
      timer.cancel();
    }
  }

  #context({ key }: S3Request): S3Context {
    const { location, credentials } = this.#options;
    return {
      location,
      credentials,
      place: `s3://${location.bucket}${key === undefined ? '' : `/${key}`}`,
    };
  }
}

function isTemporary({ status, code }: S3Error): boolean {
  return RETRIED_STATUS.includes(status) || RETRIED_CODES.includes(code);
}

function head({ status, headers }: Response) {
  return { status, headers };
}

/** Encodes the name of an object for a URL. Slashes are not encoded. */
export function encodedKey(key: string): string {
  return key.split('/').map(encoded).join('/');
}

function urlOf(bucketUrl: string, key: string | undefined, query: S3Request['query']): string {
  const path = key === undefined ? '' : `/${encodedKey(key)}`;
  const search = Object.entries(query ?? {})
    .map(([name, value]) => `${encoded(name)}=${encoded(value)}`)
    .join('&');
  return `${bucketUrl}${path}${search === '' ? '' : `?${search}`}`;
}

/**
 * Percent-encodes the same characters as the signature algorithm, so that the service does not have
 * to normalize the URL.
 */
function encoded(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

async function limitedText({ body }: Response): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body ?? []) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > MAX_ANSWER_BYTES)
      throw new StoreError('the answer of the service is too long', undefined);
  }
  return Buffer.concat(chunks).toString();
}
