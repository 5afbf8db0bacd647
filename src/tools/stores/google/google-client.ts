import type { MethodOptions, storage_v1 } from '@googleapis/storage';
import type {
  HttpRequest,
  HttpResponse,
  HttpTransport,
} from '../../../client/transport/http-transport.js';
import {
  type Answer,
  type Explanation,
  jsonIn,
  limitedText,
  noResult,
  Refusal,
  TEMPORARY_STATUS,
  withMessage,
} from '../bucket/answers.js';
import { rootOf } from '../bucket/bucket-url.js';
import { loadOptionalSdk } from '../bucket/optional-sdk.js';
import type { GoogleCredentials } from './google-credentials.js';
import type { GoogleLocation } from './google-location.js';

/*
 * Sets up Google's SDK to send its requests through our HTTP transport, and says what the error
 * responses of Cloud Storage mean.
 */

/** The HTTP status with which the service confirms one part of an upload and asks for the next. */
export const RESUME_INCOMPLETE = 308;

type Adapter = NonNullable<MethodOptions['adapter']>;

export interface GoogleClient {
  readonly objects: storage_v1.Resource$Objects;
  /** The options for each call of `objects`. With them it makes one attempt, at our endpoint. */
  readonly options: MethodOptions;
  /**
   * Sends a request that the SDK has no call for.
   * @throws Refusal
   */
  send(request: HttpRequest): Promise<HttpResponse>;
}

export function googleClient(
  { endpoint }: GoogleLocation,
  { token }: GoogleCredentials,
  transport: HttpTransport,
): GoogleClient {
  const send: HttpTransport = async (request) => {
    const headers = {
      ...request.headers,
      ...(token && { authorization: `Bearer ${token.reveal()}` }),
    };
    const response = await transport({ ...request, headers });
    const { status } = response;
    if (status < 300 || (status === RESUME_INCOMPLETE && request.method === 'PUT')) return response;
    throw new Refusal({ ...response, body: await limitedText(response.body) });
  };
  const adapter = async (config: Parameters<Adapter>[0]) => {
    const { status, headers, body } = await send({
      url: config.url,
      method: config.method ?? 'GET',
      headers: { ...Object.fromEntries(config.headers), 'accept-encoding': 'identity' },
      body: config.body as string | Uint8Array | undefined,
    });
    const data = config.responseType === 'stream' ? body : jsonIn(await limitedText(body));
    if (data === undefined) throw noResult(status);
    const response = new Response(null, { status, headers: headers as Record<string, string> });
    return Object.assign(response, { config, data });
  };
  const options = { rootUrl: rootOf(endpoint), adapter: adapter as Adapter, retry: false };
  return { objects: loadOptionalSdk('@googleapis/storage').storage('v1').objects, options, send };
}

const LOCK_CODES = ['retentionPolicyNotMet', 'objectUnderActiveHold'];
/**
 * A missing bucket and a missing object both give the status 404. Only this sentence in the message
 * tells them apart.
 */
const NO_BUCKET = /^The specified bucket does not exist/i;

interface ErrorBody {
  readonly error: { readonly message?: string; readonly errors?: { readonly reason?: string }[] };
}

export function explainGoogle(
  { bucket }: GoogleLocation,
  { status, body }: Answer,
  { title }: GoogleCredentials,
  key: string | undefined,
): Explanation {
  const json = jsonIn<ErrorBody>(body);
  // A refused download has its reason as plain text.
  const message = String((json === undefined ? body : json.error?.message) ?? '');
  const hasNoBucket = status === 404 && (key === undefined || NO_BUCKET.test(message));
  const isMissing = status === 404 && !hasNoBucket;
  const isDenial = status === 401 || status === 403;
  const reason = (): string => {
    if (hasNoBucket) return `there is no bucket ${bucket}`;
    if (isMissing) return 'no such file';
    const words = isDenial ? `refuses the credentials from ${title}` : 'answered';
    return withMessage(`the service ${words} with the HTTP status ${status}`, message);
  };
  const code = json?.error?.errors?.[0]?.reason ?? '';
  return {
    code,
    reason: reason(),
    isMissing,
    isLocked: LOCK_CODES.includes(code),
    // At Google, even an object in the archive storage class can be read without restoring it
    // first.
    isArchived: false,
    isTemporary: TEMPORARY_STATUS.includes(status),
    concernsCredentials: isDenial,
  };
}
