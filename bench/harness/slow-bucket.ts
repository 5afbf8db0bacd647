import { createReadStream, readdirSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const DELAY_MILLIS = 30;
const PAGE_OBJECTS = 1000;

export const BUCKET_KEYS = {
  AWS_ACCESS_KEY_ID: 'bench',
  AWS_SECRET_ACCESS_KEY: 'bench',
  AWS_EC2_METADATA_DISABLED: 'true',
};

export interface SlowBucket {
  readonly location: string;
  /** Number of requests so far. A listing counts once, however many pages it has. */
  requests: number;
  /** The names of the objects that were fetched, once for each time. */
  readonly fetched: string[];
}

/** Serves a directory on loopback as a bucket that answers each request late, while `work` runs. */
export async function withSlowBucket<T>(
  directory: string,
  work: (bucket: SlowBucket) => Promise<T>,
): Promise<T> {
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://bucket');
    const path = join(directory, basename(decodeURIComponent(pathname)));
    const first = Number(searchParams.get('continuation-token'));
    if (first === 0) bucket.requests++;
    const [body] = await Promise.all([buffer(request).catch(() => undefined), sleep(DELAY_MILLIS)]);
    if (body === undefined) return response.destroy();
    if (searchParams.has('uploads')) return response.end('<ListMultipartUploadsResult/>');
    if (searchParams.has('list-type')) return response.end(pageOf(directory, first));
    response.setHeader('etag', '"tag"');
    if (request.method === 'PUT') writeFileSync(path, body);
    const size = statSync(path, { throwIfNoEntry: false })?.size;
    if (size === undefined) return response.writeHead(404).end();
    if (request.method !== 'GET') return response.end();
    bucket.fetched.push(basename(path));
    return createReadStream(path).pipe(response.writeHead(200, { 'content-length': size }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const location = `s3://bench?endpoint=http://127.0.0.1:${port}`;
  const bucket: SlowBucket = { location, requests: 0, fetched: [] };
  return work(bucket).finally(() => server.close().closeAllConnections());
}

function pageOf(directory: string, first: number): string {
  const names = readdirSync(directory).sort();
  const end = first + PAGE_OBJECTS;
  const rows = names.slice(first, end).map((name) => {
    const { size } = statSync(join(directory, name));
    return `<Contents><Key>${name}</Key><Size>${size}</Size></Contents>`;
  });
  const next = end < names.length ? `<NextContinuationToken>${end}</NextContinuationToken>` : '';
  return `<ListBucketResult>${rows.join('')}${next}</ListBucketResult>`;
}
