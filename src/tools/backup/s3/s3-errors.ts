import { errorMessage, isError } from '../../../base/errors.js';
import { StoreError } from '../store.js';
import type { S3Location } from './s3-location.js';

const ENTITIES: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
};

/** Error messages from the service are truncated to this length. */
const MAX_MESSAGE = 300;

const RETRIED_STATUS = [429, 500, 502, 503, 504];
const RETRIED_CODES = ['InternalError', 'RequestTimeout', 'SlowDown', 'OperationAborted'];
/** Codes with the status 400 that new credentials may cure. The answer to HEAD has no code. */
const CREDENTIAL_CODES = ['ExpiredToken', 'InvalidToken', 'TokenRefreshRequired', ''];

/** Keys that sign requests. */
export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expiration?: Date;
}

/** Details that error messages include in addition to the service's response. */
export interface S3Context {
  readonly location: S3Location;
  readonly credentials: S3Credentials;
  /** URL of the object or of the bucket, as shown to users. */
  readonly place: string;
}

/** An error response. */
export interface S3Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | undefined>>;
  /** XML, or empty. */
  readonly body: string;
}

/** An attempt got an error response. {@link storeErrorOf} turns it into an {@link S3Error}. */
export class S3Refusal extends Error {
  override readonly name = 'S3Refusal';
  readonly answer: S3Answer;

  constructor(answer: S3Answer) {
    super(`HTTP status ${answer.status}`);
    this.answer = answer;
  }
}

/** An attempt got a success status, but not the result that belongs to it. */
export class IncompleteAnswer extends Error {
  override readonly name = 'IncompleteAnswer';
}

/** A service refused a request. */
export class S3Error extends StoreError {
  readonly status: number;
  /** The code of the error, such as `NoSuchKey`; empty if the service names none. */
  readonly code: string;

  constructor(context: S3Context, answer: S3Answer) {
    const code = elementText(answer.body, 'Code');
    const isMissing = code === 'NoSuchKey' || (answer.status === 404 && code === '');
    super(`${context.place}: ${reason(code, context, answer)}`, undefined, isMissing);
    this.status = answer.status;
    this.code = code;
  }

  /** Whether another attempt may succeed. An error without a code after a success was cut off. */
  get isTemporary(): boolean {
    const { status, code } = this;
    if (status < 300 && (code === '' || code === 'ServiceUnavailable')) return true;
    return RETRIED_STATUS.includes(status) || RETRIED_CODES.includes(code);
  }

  /** Whether the request may succeed with other credentials. */
  get concernsCredentials(): boolean {
    const { status, code } = this;
    return status === 401 || status === 403 || (status === 400 && CREDENTIAL_CODES.includes(code));
  }
}

/** Returns undefined if the error says that an object does not exist, and throws it otherwise. */
export function unlessMissing(error: unknown): undefined {
  if (error instanceof S3Error && error.status === 404 && error.code !== 'NoSuchBucket') {
    return undefined;
  }
  throw error;
}

/** Describes why an attempt failed. */
export function storeErrorOf(context: S3Context, error: unknown): StoreError {
  if (error instanceof S3Refusal) return new S3Error(context, error.answer);
  const { place } = context;
  if (error instanceof IncompleteAnswer) return new StoreError(`${place}: ${error.message}`, error);
  // The SDK adds the response to the errors of its parser.
  if (!isError(error) || !('$response' in error)) return connectionError(context, error);
  const [problem = ''] = error.message.split('\n');
  return new StoreError(`${place}: the service's answer is invalid: ${oneLine(problem)}`, error);
}

function reason(code: string, { location, credentials }: S3Context, answer: S3Answer): string {
  const { accessKeyId } = credentials;
  const region = elementText(answer.body, 'Region') || answer.headers['x-amz-bucket-region'];
  if (region && region !== location.region && answer.status !== 403) {
    return `the bucket is in the region ${oneLine(region)}, not in ${location.region}; name it with region=`;
  }
  switch (code) {
    case 'NoSuchBucket':
      return `there is no bucket ${location.bucket}`;
    case 'NoSuchKey':
      return 'no such file';
    case 'InvalidAccessKeyId':
      return `the service does not know the access key ${accessKeyId}`;
    case 'SignatureDoesNotMatch':
      return `the secret key for the access key ${accessKeyId} is wrong`;
    case 'ExpiredToken':
      return `the session of the access key ${accessKeyId} has expired`;
    case 'RequestTimeTooSkewed':
      return `the clock of this machine is wrong; the service has ${oneLine(answer.headers.date ?? 'another time')}`;
    case 'AccessDenied':
      return `the access key ${accessKeyId} has no permission for this`;
    case 'InvalidObjectState':
      return 'the file is archived; restore it from the archive first';
    case '':
      return statusReason(answer.status, accessKeyId);
    default: {
      const message = oneLine(elementText(answer.body, 'Message'));
      return `the service answered ${oneLine(code)}${message === '' ? '' : `: ${message}`}`;
    }
  }
}

function statusReason(status: number, accessKeyId: string): string {
  if (status === 403) return `the access key ${accessKeyId} has no permission for this`;
  if (status < 300) return `the service answered with the status ${status}, but no result`;
  return status === 404 ? 'no such file' : `the service answered with the HTTP status ${status}`;
}

/** Describes why there was no answer. */
function connectionError({ place, location }: S3Context, error: unknown): StoreError {
  let at = error;
  while (isError(at) && isError(at.cause)) at = at.cause;
  // If a host name has several addresses, there is one error for each.
  if (at instanceof AggregateError) at = at.errors[0];
  const code = isError(at) ? String('code' in at ? at.code : at.name) : '';
  const text = CONNECTION_TEXTS[code] ?? oneLine(errorMessage(at));
  const { host } = new URL(location.bucketUrl);
  return new StoreError(`${place}: no connection to ${host}: ${text}`, error);
}

const CONNECTION_TEXTS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network is unreachable',
  ENOTFOUND: 'no such host',
  EAI_AGAIN: 'the name cannot be resolved now',
  ETIMEDOUT: 'timeout',
  EPIPE: 'the connection was lost',
  TimeoutError: 'timeout',
};

/**
 * Removes control characters, so that a service cannot control the terminal. Truncates long text.
 */
export function oneLine(text: string): string {
  return text.replace(/[^\x20-\x7e]+/g, ' ').slice(0, MAX_MESSAGE);
}

/** Returns the text of the first element of this name, or an empty string if there is none. */
function elementText(xml: string, name: string): string {
  const [, content = ''] = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml) ?? [];
  return content.replace(/&(?:#(\d+)|#x([\da-f]+)|(\w+));/gi, (entity, decimal, hex, word) => {
    const code = decimal === undefined ? Number.parseInt(hex ?? '', 16) : Number(decimal);
    if (Number.isNaN(code)) return ENTITIES[word] ?? entity;
    return code <= 0x10ffff ? String.fromCodePoint(code) : entity;
  });
}
