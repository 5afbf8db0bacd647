import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import { listenOnLoopback } from '../../../support/loopback.js';

export interface MockRequest {
  readonly method: string;
  /** As in the request line. */
  readonly target: string;
  readonly url: URL;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface MockService {
  /** `http://127.0.0.1:PORT`. */
  readonly url: string;
  readonly requests: readonly MockRequest[];
}

/** Starts an HTTP server on loopback that runs until the test ends. */
export async function mockService(
  answer: (request: MockRequest, response: ServerResponse) => void,
): Promise<MockService> {
  const requests: MockRequest[] = [];
  const server = createServer((incoming, response) => {
    const { method = '', url: target = '', headers } = incoming;
    buffer(incoming).then(
      (body) => {
        const request = { method, target, url: new URL(target, 'http://mock'), headers, body };
        requests.push(request);
        answer(request, response);
      },
      () => response.destroy(),
    );
  });
  const port = await listenOnLoopback(server);
  onTestFinished(() => {
    server.close();
    server.closeAllConnections();
  });
  return { url: `http://127.0.0.1:${port}`, requests };
}

export type Operation =
  | ('list' | 'uploads' | 'get' | 'head' | 'delete')
  | ('put' | 'copy' | 'begin' | 'part' | 'complete');

/** Answers in place of the bucket, or returns false to let the bucket answer. */
export type Fault = (
  operation: Operation,
  response: ServerResponse,
  request: MockRequest,
) => unknown;

export interface MockBucket extends MockService {
  readonly location: string;
  readonly objects: Map<string, Buffer>;
  fault: Fault;
}

/** Starts a bucket with the name `mock`, which checks no signatures. */
export async function mockBucket(fault: Fault = () => false): Promise<MockBucket> {
  const objects = new Map<string, Buffer>();
  const parts: Buffer[] = [];
  const service = await mockService((request, response) => {
    const operation = operationOf(request);
    if (bucket.fault(operation, response, request) !== false) return;
    response.setHeader('etag', '"tag"');
    carryOut(operation, request, response, objects, parts);
  });
  const bucket = { ...service, location: `s3://mock?endpoint=${service.url}`, objects, fault };
  return bucket;
}

export function refuse(response: ServerResponse, status: number, code: string): void {
  response.writeHead(status).end(`<Error><Code>${code}</Code></Error>`);
}

/** Returns the access key that signed a request. */
export function signerOf(request: MockRequest | undefined): string | undefined {
  return /Credential=([^/]+)\//.exec(request?.headers.authorization ?? '')?.[1];
}

function keyOf(path: string): string {
  return decodeURIComponent(path).replace(/^\/mock\/?/, '');
}

function operationOf({ method, url, headers }: MockRequest): Operation {
  const query = url.searchParams;
  if (method === 'POST') return query.has('uploads') ? 'begin' : 'complete';
  if (method === 'PUT' && headers['x-amz-copy-source'] !== undefined) return 'copy';
  if (method === 'PUT') return query.has('uploadId') ? 'part' : 'put';
  if (keyOf(url.pathname) === '') return query.has('uploads') ? 'uploads' : 'list';
  return method.toLowerCase() as Operation;
}

function carryOut(
  operation: Operation,
  { url, headers, body }: MockRequest,
  response: ServerResponse,
  objects: Map<string, Buffer>,
  parts: Buffer[],
): void {
  const key = keyOf(url.pathname);
  const result = (name: string, content: string) => response.end(`<${name}>${content}</${name}>`);
  const from = Number(/^bytes=(\d+)-/.exec(headers.range ?? '')?.[1] ?? 0);
  const object = objects.get(key);
  switch (operation) {
    case 'list': {
      const rows = [...objects].map(
        ([name, { length }]) => `<Contents><Key>${name}</Key><Size>${length}</Size></Contents>`,
      );
      return void result('ListBucketResult', rows.join(''));
    }
    case 'uploads':
      return void response.end('<ListMultipartUploadsResult/>');
    case 'get':
    case 'head':
      if (object === undefined) return void refuse(response, 404, 'NoSuchKey');
      if (from > 0) response.setHeader('content-range', `bytes ${from}-${object.length - 1}/*`);
      response.writeHead(from > 0 ? 206 : 200, { 'content-length': object.length - from });
      return void response.end(object.subarray(from));
    case 'begin':
      return void result('InitiateMultipartUploadResult', '<UploadId>1</UploadId>');
    case 'complete':
      objects.set(key, Buffer.concat(parts.splice(0)));
      return void result('CompleteMultipartUploadResult', '<ETag>"tag"</ETag>');
    case 'copy':
      objects.set(key, objects.get(keyOf(String(headers['x-amz-copy-source']))) ?? Buffer.of());
      return void result('CopyObjectResult', '<ETag>"tag"</ETag>');
    case 'part':
      parts[Number(url.searchParams.get('partNumber')) - 1] = body;
      break;
    case 'put':
      objects.set(key, body);
      break;
    case 'delete':
      objects.delete(key);
  }
  response.end();
}
