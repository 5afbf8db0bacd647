import type { Secret } from '../../../base/secret.js';
import {
  type Answer,
  type Explanation,
  elementText,
  oneLine,
  TEMPORARY_STATUS,
  withMessage,
} from '../bucket/answers.js';
import type { S3Location } from './s3-location.js';

/*
 * Says what an error response of S3, or of a compatible service, means: whether to retry, whether
 * the file is missing or locked, and what to tell the user.
 */

const RETRIED_CODES = ['InternalError', 'RequestTimeout', 'SlowDown', 'OperationAborted'];
/**
 * Codes with the status 400 that new credentials may cure. The empty code is included because the
 * response to a HEAD request has no body, and so names no code.
 */
const CREDENTIAL_CODES = ['ExpiredToken', 'InvalidToken', 'TokenRefreshRequired', ''];

/** The codes for a protected object: of Cloudflare R2, and of Google's interface for S3 clients. */
const LOCK_CODES = ['ObjectLockedByBucketPolicy', 'RetentionPolicyNotMet', 'ObjectUnderActiveHold'];
/**
 * Amazon and MinIO have no code for a protected object, but one fixed sentence each. Only the whole
 * sentence counts, because other messages quote the names of roles, buckets and files, which may
 * contain the same words.
 */
const LOCK_SENTENCES = [
  /^(Access Denied because )?object protected by object lock\.?$/i,
  /^Object is WORM protected and cannot be overwritten\.?$/,
];

/** Keys that sign requests. */
export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: Secret;
  readonly sessionToken?: Secret | undefined;
  readonly expiration?: Date | undefined;
}

export function explainS3(
  location: S3Location,
  answer: Answer,
  { accessKeyId }: S3Credentials,
): Explanation {
  const { status } = answer;
  const code = elementText(answer.body, 'Code');
  const message = elementText(answer.body, 'Message');
  // A slow operation sends a success status first and its outcome later. If that body has no error
  // code, or says that the service is unavailable, the response was cut off.
  const isCutOff = status < 300 && (code === '' || code === 'ServiceUnavailable');
  return {
    code,
    reason: reason(code, location, accessKeyId, answer),
    isMissing: code === 'NoSuchKey' || (status === 404 && code === ''),
    isLocked: LOCK_CODES.includes(code) || LOCK_SENTENCES.some((each) => each.test(message)),
    isArchived: code === 'InvalidObjectState',
    isTemporary: isCutOff || TEMPORARY_STATUS.includes(status) || RETRIED_CODES.includes(code),
    concernsCredentials:
      status === 401 || status === 403 || (status === 400 && CREDENTIAL_CODES.includes(code)),
  };
}

function reason(code: string, location: S3Location, accessKeyId: string, answer: Answer): string {
  // The plain "Access Denied" says nothing new.
  const message = elementText(answer.body, 'Message').replace(/^Access Denied\.?$/i, '');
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
      return withMessage(statusReason(403, accessKeyId), message);
    case 'InvalidObjectState':
      return 'the file is archived; restore it from the archive first';
    case '':
      return withMessage(statusReason(answer.status, accessKeyId), message);
    default:
      return withMessage(`the service answered ${oneLine(code)}`, message);
  }
}

function statusReason(status: number, accessKeyId: string): string {
  if (status === 403) return `the access key ${accessKeyId} has no permission for this`;
  if (status < 300) return `the service answered with the status ${status}, but no result`;
  return status === 404 ? 'no such file' : `the service answered with the HTTP status ${status}`;
}
