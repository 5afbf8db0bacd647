import type { Readable } from 'node:stream';
import { IncompleteAnswer, type S3Answer, S3Refusal } from './s3-errors.js';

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

/** A response, before the SDK has parsed it. */
export interface RawResponse {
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
export async function checkResponse(command: string, response: RawResponse): Promise<void> {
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
