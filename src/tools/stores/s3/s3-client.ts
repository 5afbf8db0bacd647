import type { Readable } from 'node:stream';
import type { S3 } from '@aws-sdk/client-s3';
import type { HttpTransport } from '../../../client/transport/http-transport.js';
import {
  type Answer,
  bareXml,
  isWholeElement,
  limitedText,
  noResult,
  Refusal,
} from '../bucket/answers.js';
import { loadSdk, SDK_SETTINGS } from './aws-sdk.js';
import type { S3Credentials } from './s3-errors.js';
import type { S3Location } from './s3-location.js';
import { requestHandler } from './s3-transport.js';

/** What the body of a successful answer looks like, for the commands that have a result. */
const RESULTS: Readonly<Record<string, RegExp>> = {
  ListObjectsV2Command: /^<List/,
  ListMultipartUploadsCommand: /^<List/,
  CreateMultipartUploadCommand: /<UploadId>[^<]/,
  CompleteMultipartUploadCommand: /^<CompleteMultipartUpload/,
  CopyObjectCommand: /^<CopyObject/,
};

/** Returns a client of Amazon's SDK that makes one attempt for each call, and checks the answer. */
export function s3Client(
  location: S3Location,
  { accessKeyId, secretAccessKey, sessionToken, expiration }: S3Credentials,
  transport: HttpTransport,
): S3 {
  const { S3 } = loadSdk();
  const scheme = {
    name: 'sigv4',
    signingName: 's3',
    disableDoubleEncoding: true,
    properties: {},
  };
  const sdk = new S3({
    ...SDK_SETTINGS,
    credentials: {
      accessKeyId,
      secretAccessKey: secretAccessKey.reveal(),
      ...(sessionToken && { sessionToken: sessionToken.reveal() }),
      ...(expiration && { expiration }),
    },
    requestHandler: requestHandler(transport),
    // This region is a placeholder. Requests are signed for the real one, which the endpoint below
    // has. The real one cannot go here, because the SDK accepts only names like Amazon's, and
    // without any region it would ask the metadata service.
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
    // The steps of a command are put in order once, and not for each of hundreds of small requests.
    cacheMiddleware: true,
    // Backups are named and kept by their time, so a wrong clock must be noticed.
    disableClockSkewCorrection: true,
  });
  sdk.middlewareStack.add(
    (next) => (args) => {
      // Remove what S3 does not need and compatible services may stumble over. Node.js adds
      // `Content-Length` again, but after signing. So the signature stays valid if a gateway
      // replaces that header with chunked encoding.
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
      await checkResponse(context.commandName ?? '', result.response as RawResponse);
      return result;
    },
    { step: 'deserialize', priority: 'low' },
  );
  return sdk;
}

/** A response, before the SDK has parsed it. */
interface RawResponse {
  readonly statusCode: number;
  readonly headers: Answer['headers'];
  body: Readable | Uint8Array;
}

/**
 * Checks a response, and replaces its body with the bytes that were read. For a slow operation, a
 * service sends a success status before it knows the outcome. The SDK notices only some of the ways
 * in which such an answer goes wrong, and returns an empty result for the others.
 * @param command the SDK's name of the command
 * @throws Refusal; IncompleteAnswer
 */
async function checkResponse(command: string, response: RawResponse): Promise<void> {
  const { statusCode: status, headers } = response;
  const isObject = command === 'GetObjectCommand';
  if (isObject && (status === 200 || status === 206)) return;
  const body = bareXml(await limitedText(response.body));
  if (isObject || status >= 300 || /^<Error\b/.test(body) || body.includes('<Error>')) {
    throw new Refusal({ status, headers, body });
  }
  const result = RESULTS[command];
  if (result !== undefined && !(result.test(body) && isWholeElement(body))) throw noResult(status);
  response.body = Buffer.from(body);
}
