import { errorMessage, isError } from '../../base/errors.js';
import { StoreError } from '../store.js';
import type { S3Credentials } from './aws-profile.js';
import type { S3Location } from './s3-location.js';
import { elementText } from './xml.js';

/** Error messages from the service are truncated to this length. */
const MAX_MESSAGE = 300;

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
  readonly headers: Headers;
  /** XML, or empty. */
  readonly body: string;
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
}

function reason(code: string, { location, credentials }: S3Context, answer: S3Answer): string {
  const { accessKeyId } = credentials;
  const region = elementText(answer.body, 'Region') || answer.headers.get('x-amz-bucket-region');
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
      return `the clock of this machine is wrong; the service has ${answer.headers.get('date') ?? 'another time'}`;
    case 'AccessDenied':
      return `the access key ${accessKeyId} has no permission for this`;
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
  return status === 404 ? 'no such file' : `the service answered with the HTTP status ${status}`;
}

/** Describes why there was no answer. `fetch` puts the actual reason in the error's `cause`. */
export function connectionError({ place, location }: S3Context, error: unknown): StoreError {
  let at = error;
  while (isError(at) && isError(at.cause)) at = at.cause;
  // If a host name has several addresses, there is one error for each.
  if (at instanceof AggregateError) at = at.errors[0];
  const code = isError(at) && 'code' in at ? String(at.code) : '';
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
  UND_ERR_CONNECT_TIMEOUT: 'timeout',
  UND_ERR_HEADERS_TIMEOUT: 'timeout',
  UND_ERR_SOCKET: 'the connection was lost',
};

/**
 * Removes control characters, so that a service cannot control the terminal. Truncates long text.
 */
function oneLine(text: string): string {
  return text.replace(/[^\x20-\x7e]+/g, ' ').slice(0, MAX_MESSAGE);
}
