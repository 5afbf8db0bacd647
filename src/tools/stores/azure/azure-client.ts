import type { ContainerClient, HttpOperationResponse, IHttpClient } from '@azure/storage-blob';
import type { Secret } from '../../../base/secret.js';
import type { HttpTransport } from '../../../client/transport/http-transport.js';
import {
  type Answer,
  bareXml,
  type Explanation,
  elementText,
  isWholeElement,
  limitedText,
  noResult,
  oneLine,
  Refusal,
  TEMPORARY_STATUS,
  withMessage,
} from '../bucket/answers.js';
import { rootOf } from '../bucket/bucket-url.js';
import { loadOptionalSdk } from '../bucket/optional-sdk.js';
import type { AzureCredentials } from './azure-credentials.js';
import type { AzureLocation } from './azure-location.js';

/*
 * Sets up Azure's SDK to send its requests through our HTTP transport, and says what the error
 * responses of Blob Storage mean.
 */

/** The codes for a blob under an immutability policy, a legal hold or another program's lease. */
const LOCK_CODES = ['BlobImmutableDueToPolicy', 'BlobImmutableDueToLegalHold', 'LeaseIdMissing'];
const ARCHIVE_CODES = ['BlobArchived', 'BlobBeingRehydrated'];

/** Returns a client of Azure's SDK that makes one attempt for each call, and checks the answer. */
export function azureClient(
  { endpoint, bucket }: AzureLocation,
  { key, signature, token }: AzureCredentials,
  transport: HttpTransport,
): ContainerClient {
  const sdk = loadOptionalSdk('@azure/storage-blob');
  const url = `${rootOf(endpoint)}/${bucket}${signature ? `?${signature.reveal()}` : ''}`;
  const options = { httpClient: httpClient(transport, token), retryOptions: { maxTries: 1 } };
  return new sdk.ContainerClient(url, key?.reveal() ?? new sdk.AnonymousCredential(), options);
}

function httpClient(transport: HttpTransport, token: Secret | undefined): IHttpClient {
  return {
    async sendRequest(request) {
      const url = new URL(request.url);
      const { status, headers, body } = await transport({
        url,
        method: request.method,
        headers: {
          ...request.headers.toJson(),
          ...(token && { authorization: `Bearer ${token.reveal()}` }),
        },
        body: request.body,
        signal: request.abortSignal as AbortSignal | undefined,
      });
      const fields = { toJson: () => headers } as HttpOperationResponse['headers'];
      const response = { request, status, headers: fields };
      // Older releases of the SDK list the statuses of a download, and newer ones ask for any.
      const isStream = [status, Infinity].some((each) =>
        request.streamResponseStatusCodes?.has(each),
      );
      if (isStream && status < 300) {
        return { ...response, readableStreamBody: body };
      }
      const text = bareXml(await limitedText(body));
      if (status >= 300) throw new Refusal({ status, headers, body: text });
      // The SDK would take a cut-off or foreign response for an empty listing, and the store would
      // seem to have no backups.
      const isListing = text.startsWith('<EnumerationResults') && isWholeElement(text);
      if (url.searchParams.get('comp') === 'list' && !isListing) throw noResult(status);
      return { ...response, bodyAsText: text };
    },
  };
}

export function explainAzure(
  location: AzureLocation,
  answer: Answer,
  credentials: AzureCredentials,
): Explanation {
  const { status, headers, body } = answer;
  const code = headers['x-ms-error-code'] ?? elementText(body, 'Code');
  return {
    code,
    reason: reason(code, location, answer, credentials),
    isMissing: code === 'BlobNotFound',
    isLocked: LOCK_CODES.includes(code),
    isArchived: ARCHIVE_CODES.includes(code),
    isTemporary: TEMPORARY_STATUS.includes(status),
    concernsCredentials: status === 401 || status === 403,
  };
}

function reason(
  code: string,
  { bucket }: AzureLocation,
  { status, body }: Answer,
  { title }: AzureCredentials,
): string {
  if (code === 'ContainerNotFound') return `there is no container ${bucket}`;
  if (code === 'BlobNotFound') return 'no such file';
  if (code === 'BlobArchived') return 'the file is archived; restore it from the archive first';
  // Only the first line is of use. The others have the id and the time of the request.
  const [message = ''] = elementText(body, 'Message').split('\n');
  const details = `${message} ${elementText(body, 'AuthenticationErrorDetail')}`;
  const answer = code === '' ? `the HTTP status ${status}` : oneLine(code);
  const isDenial = status === 401 || status === 403;
  const words = isDenial ? `refuses the credentials from ${title}` : 'answered';
  return withMessage(`the service ${words} with ${answer}`, details);
}
