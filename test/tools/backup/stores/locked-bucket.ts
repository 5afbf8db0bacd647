import type { ServerResponse } from 'node:http';
import { AZURE_ACCOUNT } from '../../../support/cloud-servers.js';
import { type MockRequest, mockBucket, mockService, refuse } from '../s3/mock-bucket.js';

/* Buckets of the three clouds in which no object can be replaced or removed. */

interface LockedBucket {
  readonly location: string;
  readonly objects: Map<string, Buffer>;
  /** The next write of such a name is carried out, and then the connection breaks. */
  loses: RegExp | undefined;
}

/** Arranges that a response is never sent, if the bucket is to lose it. */
function mayLose(bucket: LockedBucket, name: string, response: ServerResponse): void {
  if (!bucket.loses?.test(name)) return;
  bucket.loses = undefined;
  response.end = () => response.destroy();
}

/** Cloudflare R2 with a bucket lock. Amazon's Object Lock adds a version instead of refusing. */
async function lockedS3(): Promise<LockedBucket> {
  const { location, objects } = await mockBucket((operation, response, { url }) => {
    if (!['put', 'copy', 'complete', 'delete'].includes(operation)) return false;
    const name = url.pathname.replace('/mock/', '');
    if (objects.has(name)) return refuse(response, 409, 'ObjectLockedByBucketPolicy');
    mayLose(bucket, name, response);
    return false;
  });
  const bucket: LockedBucket = { location, objects, loses: undefined };
  return bucket;
}

/** A container with an immutability policy. */
async function lockedAzure(): Promise<LockedBucket> {
  const objects = new Map<string, Buffer>();
  const blocks = new Map<string, Buffer>();
  const nameIn = (url: URL): string => url.pathname.split('/')[3] ?? '';
  const contentOf = ({ url, headers, body }: MockRequest): Buffer => {
    const source = headers['x-ms-copy-source'];
    if (source !== undefined) return objects.get(nameIn(new URL(String(source)))) as Buffer;
    if (url.searchParams.get('comp') !== 'blocklist') return body;
    const ids = [...body.toString().matchAll(/<Latest>(.*?)</g)];
    return Buffer.concat(ids.map(([, id = '']) => blocks.get(id) as Buffer));
  };
  const { url } = await mockService((request, response) => {
    const { method, url, body } = request;
    const name = nameIn(url);
    const object = objects.get(name);
    const fail = (status: number, code: string) =>
      response.writeHead(status, { 'x-ms-error-code': code }).end();
    response.setHeader('etag', '"tag"').setHeader('x-ms-copy-status', 'success');
    if (name === '') {
      const rows = [...objects].map(
        ([key, { length }]) =>
          `<Blob><Name>${key}</Name><Properties><Content-Length>${length}</Content-Length></Properties></Blob>`,
      );
      response.setHeader('content-type', 'application/xml');
      return response.end(
        `<EnumerationResults><Blobs>${rows.join('')}</Blobs></EnumerationResults>`,
      );
    }
    if (method !== 'PUT' && object === undefined) return fail(404, 'BlobNotFound');
    if (method === 'GET' || method === 'HEAD')
      return response.writeHead(200, { 'content-length': object?.length }).end(object);
    if (object !== undefined) return fail(409, 'BlobImmutableDueToPolicy');
    const block = url.searchParams.get('blockid');
    if (block === null) {
      objects.set(name, contentOf(request));
      mayLose(bucket, name, response);
    } else blocks.set(block, body);
    return response.writeHead('x-ms-copy-source' in request.headers ? 202 : 201).end();
  });
  const location = `az://mock?account=${AZURE_ACCOUNT}&endpoint=${url}/${AZURE_ACCOUNT}`;
  const bucket: LockedBucket = { location, objects, loses: undefined };
  return bucket;
}

/** A bucket with a retention policy. */
async function lockedGoogle(): Promise<LockedBucket> {
  const objects = new Map<string, Buffer>();
  const parts: Buffer[] = [];
  const factsOf = (name: string) => ({ name, size: String(objects.get(name)?.length) });
  const { url } = await mockService(({ method, url, headers, body }, response) => {
    const [, source, copy] = /\/o\/([^/]+)(?:\/rewriteTo\/.*\/(.+))?$/.exec(url.pathname) ?? [];
    const name = copy ?? source ?? url.searchParams.get('name') ?? '';
    const reply = (json: object, status = 200) =>
      response.writeHead(status).end(JSON.stringify(json));
    const fail = (status: number, reason: string) =>
      reply({ error: { errors: [{ reason }] } }, status);
    if (name === '')
      return reply({ kind: 'storage#objects', items: [...objects.keys()].map(factsOf) });
    if ((method === 'GET' || method === 'DELETE') && !objects.has(name))
      return fail(404, 'notFound');
    if (url.searchParams.get('alt') === 'media') return response.end(objects.get(name));
    if (method === 'GET') return reply(factsOf(name));
    if (url.searchParams.get('uploadType') === 'resumable')
      return response.setHeader('location', `?name=${name}`).end();
    if (objects.has(name)) return fail(403, 'retentionPolicyNotMet');
    parts.push(copy === undefined ? body : (objects.get(source ?? '') as Buffer));
    const [, end] = /-(\d+)\/\*$/.exec(headers['content-range'] ?? '') ?? [];
    if (end !== undefined) return response.writeHead(308, { range: `bytes=0-${end}` }).end();
    objects.set(name, Buffer.concat(parts.splice(0)));
    mayLose(bucket, name, response);
    return reply({ ...factsOf(name), done: true });
  });
  const bucket: LockedBucket = { location: `gs://mock?endpoint=${url}`, objects, loses: undefined };
  return bucket;
}

export const LOCKED_BUCKETS = { S3: lockedS3, Azure: lockedAzure, Google: lockedGoogle };
