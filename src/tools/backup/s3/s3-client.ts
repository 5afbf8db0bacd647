import type { Readable } from 'node:stream';
import type { S3 } from '@aws-sdk/client-s3';
import { doublingMillis } from '../../../base/backoff.js';
import type { Random } from '../../../base/platform/random/random.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { pause } from '../../../base/platform/time/pause.js';
import { loadSdk, SDK_SETTINGS } from './aws-sdk.js';
import type { RenewedCredentials } from './renewed-credentials.js';
import {
  IncompleteAnswer,
  type S3Answer,
  type S3Credentials,
  S3Error,
  S3Refusal,
  storeErrorOf,
  unlessMissing,
} from './s3-errors.js';
import type { S3Location } from './s3-location.js';
import type { S3Transport } from './s3-transport.js';

/** Size limit of a response body. A listing of 1000 objects fits within it. */
const MAX_ANSWER_BYTES = 8 * 1024 * 1024;

/** What the body of a successful answer looks like, for the commands that have a result. */
const RESULTS: Readonly<Record<string, RegExp>> = {
  ListObjectsV2Command: /^<List/,
  ListMultipartUploadsCommand: /^<List/,
  CreateMultipartUploadCommand: /<UploadId>[^<]/,
  CompleteMultipartUploadCommand: /^<CompleteMultipartUpload/,
  CopyObjectCommand: /^<CopyObject/,
};

/** How long a request is retried if the service does not answer or is overloaded. */
const RETRY_MILLIS = 5000;
const FIRST_PAUSE_MILLIS = 100;
const MAX_PAUSE_MILLIS = 10_000;

export interface S3ClientOptions {
  readonly location: S3Location;
  readonly credentials: RenewedCredentials;
  readonly transport: S3Transport;
  readonly clock: Clock;
  readonly random: Random;
}

export interface S3Request {
  /** Name of the object, for messages; absent for a request about the bucket. */
  readonly key?: string | undefined;
  readonly retryMillis?: number | undefined;
  /** Aborts the wait for credentials or for the next attempt, but not a request in flight. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Runs calls of Amazon's SDK with current credentials, checks their answers, and repeats them after
 * temporary failures. The SDK's own retries are off, because they are limited by number, not by
 * time, and do not cover answers without a result.
 */
export class S3Client {
  readonly #options: S3ClientOptions;
  #latest: { readonly credentials: S3Credentials; readonly sdk: S3 } | undefined;
  #serviceMillis = Number.NaN;

  constructor(options: S3ClientOptions) {
    this.#options = options;
  }

  /**
   * @param call makes one attempt. It may throw IncompleteAnswer to get another
   * @throws S3Error if the service refuses the request; StoreError if there are no credentials or
   *   there is no complete answer; the signal's reason if the signal is aborted
   */
  async request<T>(request: S3Request, call: (sdk: S3) => Promise<T>): Promise<T> {
    const { clock, location, credentials: keeper } = this.#options;
    const { key, retryMillis = RETRY_MILLIS, signal } = request;
    const place = `s3://${location.bucket}${key === undefined ? '' : `/${key}`}`;
    let end: number | undefined;
    let mayRenew = true;
    for (let failures = 0; ; failures++) {
      const credentials = await unlessAborted(keeper.current(), signal);
      const sdk = this.#sdkFor(credentials);
      try {
        return await call(sdk);
      } catch (cause) {
        signal?.throwIfAborted();
        const error = storeErrorOf({ location, credentials, place }, cause);
        if (error instanceof S3Error && !error.isTemporary) {
          if (!mayRenew || !error.concernsCredentials) throw error;
          mayRenew = false;
          if (await unlessAborted(keeper.replace(credentials), signal)) continue;
          throw error;
        }
        end ??= clock.monotonicMillis() + retryMillis;
        if (clock.monotonicMillis() >= end) throw error;
      }
      await this.pause(failures, signal);
    }
  }

  /** Returns the size of an object, or undefined if there is no such object. */
  async sizeOf(request: S3Request & { readonly key: string }): Promise<number | undefined> {
    const input = { Bucket: this.#options.location.bucket, Key: request.key };
    const head = await this.request(request, (sdk) => sdk.headObject(input)).catch(unlessMissing);
    return head && (head.ContentLength ?? 0);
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

  /** A client of the SDK cannot be told to forget its credentials, so each set gets its own. */
  #sdkFor(credentials: S3Credentials): S3 {
    if (this.#latest?.credentials !== credentials) {
      this.#latest = { credentials, sdk: this.#newSdk(credentials) };
    }
    return this.#latest.sdk;
  }

  #newSdk(credentials: S3Credentials): S3 {
    const { S3 } = loadSdk();
    const { location, transport } = this.#options;
    const scheme = {
      name: 'sigv4',
      signingName: 's3',
      disableDoubleEncoding: true,
      properties: {},
    };
    const sdk = new S3({
      ...SDK_SETTINGS,
      credentials: { ...credentials },
      requestHandler: transport,
      // The endpoint has the region that counts. Here the SDK accepts only names like Amazon's, and
      // without a region it would ask the metadata service.
      region: 'us-east-1',
      endpointProvider: () => ({
        url: new URL(location.bucketUrl),
        properties: { authSchemes: [{ ...scheme, signingRegion: location.region }] },
      }),
      ignoreConfiguredEndpointUrls: true,
      maxAttempts: 1,
      retryMode: 'standard',
      // Some compatible services refuse the SDK's checksums. Uploads have a Content-MD5 instead.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      expectContinueHeader: false,
      // Backups are named and kept by their time, so a wrong clock must be noticed.
      disableClockSkewCorrection: true,
    });
    sdk.middlewareStack.add(
      (next) => (args) => {
        // Leave out what S3 does not need and compatible services may stumble over. Node.js adds the
        // length again, but then it is not signed: a gateway may replace it with chunks.
        const { query, headers } = args.request as Record<'query' | 'headers', object>;
        Reflect.deleteProperty(query, 'x-id');
        Reflect.deleteProperty(headers, 'content-length');
        return next(args);
      },
      { step: 'build', priority: 'low' },
    );
    sdk.middlewareStack.add(
      (next, context) => async (args) => {
        const result = await next(args);
        const response = result.response as RawResponse;
        await checkResponse(context.commandName ?? '', response);
        this.#serviceMillis = Date.parse(response.headers.date ?? '');
        return result;
      },
      { step: 'deserialize', priority: 'low' },
    );
    return sdk;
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

/** A response, before the SDK has parsed it. */
interface RawResponse {
  readonly statusCode: number;
  readonly headers: S3Answer['headers'];
  body: Readable | Uint8Array;
}

/**
 * Checks a response, and replaces its body with the bytes that were read. For a slow operation, a
 * service sends a success status before it knows the outcome. The SDK notices only some of the ways
 * in which such an answer goes wrong, and returns an empty result for the others.
 * @param command the SDK's name of the command
 * @throws S3Refusal; IncompleteAnswer
 */
async function checkResponse(command: string, response: RawResponse): Promise<void> {
  const { statusCode: status, headers } = response;
  const isObject = command === 'GetObjectCommand';
  if (isObject && (status === 200 || status === 206)) return;
  const body = (await limitedText(response.body)).replace(/^\s*<\?xml[^>]*>/, '').trim();
  if (isObject || status >= 300 || /^<Error\b/.test(body) || body.includes('<Error>')) {
    throw new S3Refusal({ status, headers, body });
  }
  const result = RESULTS[command];
  if (result !== undefined && !(result.test(body) && isWholeElement(body))) {
    throw new IncompleteAnswer(`the service answered with the status ${status}, but no result`);
  }
  response.body = Buffer.from(body);
}

function isWholeElement(xml: string): boolean {
  const name = /^<([\w:]+)/.exec(xml)?.[1];
  return xml.endsWith(`</${name}>`) || /^<[^<>]*\/>$/.test(xml);
}

async function limitedText(body: RawResponse['body']): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body instanceof Uint8Array ? [body] : body) {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes > MAX_ANSWER_BYTES)
      throw new IncompleteAnswer('the answer of the service is too long');
  }
  return Buffer.concat(chunks).toString();
}
