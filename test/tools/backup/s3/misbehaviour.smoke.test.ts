import { createHash } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { newPartPath } from '../../../../src/base/platform/files/temporary-names.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { removeExpired } from '../../../../src/tools/backup/retention/prune.js';
import type { BackupStore } from '../../../../src/tools/stores/store.js';
import { isolateFromAws } from '../../../support/aws-isolation.js';
import { snapshotImage, sourceOf, storeBackup } from '../support.js';
import { type Fault, mockBucket, type Operation, refuse } from './mock-bucket.js';
import { contentOf, hurriedClock, open, put } from './stores.js';

isolateFromAws();

const SMALL = Buffer.from('0123456789');
/** Needs two parts. */
const LARGE = Buffer.alloc(8 * 1024 * 1024 + 1, 'x');
const OLD = { name: 'old', sha256: createHash('sha256').update(SMALL).digest('hex') };
const DECLARATION = '<?xml version="1.0" encoding="UTF-8"?>\n';

type Answer = (response: ServerResponse, root: string) => unknown;

/** Answers with the status 200 that are no success. */
const FALSE_SUCCESSES: Readonly<Record<string, Answer>> = {
  'no body': (response) => response.end(),
  'only blanks': (response) => response.end(`${DECLARATION}   `),
  'an error': (response) =>
    response.end(`${DECLARATION}  <Error><Code>InternalError</Code></Error>\n`),
  'half an error': (response) => response.end('<Error><Co'),
  'half a result': (response, root) => response.end(`<${root}><UploadId>1</UploadId>`),
  'a web page': (response) => response.end('<html><body>Please log in</body></html>'),
  'a lost connection': (response, root) => response.write(`<${root}>`, () => response.destroy()),
};

/** Returns a fault that gives the first `times` requests of one kind another answer. */
function failing(
  kind: Operation,
  answer: (response: ServerResponse) => unknown,
  times = Number.POSITIVE_INFINITY,
): Fault {
  let left = times;
  return (operation, response) => operation === kind && left-- > 0 && void answer(response);
}

async function bucketWith(fault?: Fault, options = '') {
  const bucket = await mockBucket(fault);
  bucket.objects.set('old', SMALL);
  const store = await open(bucket.location + options, {
    clock: hurriedClock(),
    uploadRetryMillis: 4000,
  });
  return { bucket, store };
}

describe.each(Object.entries(FALSE_SUCCESSES))('the status 200 with %s', (_name, answer) => {
  const fault = (kind: Operation, root: string, times?: number) =>
    failing(kind, (response) => answer(response, root), times);

  it('is not a listing', async () => {
    const { bucket, store } = await bucketWith(fault('list', 'ListBucketResult'));
    await expect(store.list()).rejects.toMatchObject({ name: 'StoreError', isMissing: false });
    bucket.fault = fault('list', 'ListBucketResult', 1);
    expect(await store.list()).toEqual([{ name: 'old', bytes: SMALL.length }]);
  });

  it('is not a copy', async () => {
    const { bucket, store } = await bucketWith(fault('copy', 'CopyObjectResult'));
    expect(await store.duplicate(OLD, 'new')).toBe(false);
    bucket.fault = fault('copy', 'CopyObjectResult', 1);
    expect(await store.duplicate(OLD, 'new')).toBe(true);
    expect(bucket.objects.get('new')).toEqual(SMALL);
  });

  it('is not a stored file', async () => {
    const { store } = await bucketWith(fault('put', 'Result'));
    await expect(put(store, 'new', SMALL)).rejects.toThrow('s3://mock/new: ');
  });

  it('does not begin or complete an upload', async () => {
    const { bucket, store } = await bucketWith(fault('begin', 'InitiateMultipartUploadResult'));
    const file = await store.create('new');
    await expect(file.write(LARGE)).rejects.toThrow('s3://mock/new: ');
    bucket.fault = fault('complete', 'CompleteMultipartUploadResult');
    await expect(put(store, 'new', LARGE)).rejects.toThrow('s3://mock/new: ');
  });
});

describe('a service that misbehaves', () => {
  it('gets the end of an upload again after an answer without a result', async () => {
    const { bucket, store } = await bucketWith(failing('complete', (at) => at.end(' '), 1));
    await put(store, 'new', LARGE);
    expect(bucket.objects.get('new')?.equals(LARGE)).toBe(true);
  });

  it('is not believed if it reports a file that it does not have', async () => {
    const { bucket, store } = await bucketWith(
      failing('complete', (at) => at.end('<CompleteMultipartUploadResult/>')),
    );
    await expect(put(store, 'new', LARGE)).rejects.toThrow('has not stored it');
    bucket.fault = failing('copy', (at) => at.end('<CopyObjectResult/>'));
    expect(await store.duplicate(OLD, 'new')).toBe(false);
    bucket.fault = failing('part', (at) => at.end());
    await expect(put(store, 'new', LARGE)).rejects.toThrow('did not confirm part 1');
    bucket.fault = failing('delete', (at) => refuse(at, 200, 'AccessDenied'));
    await expect(store.remove('old')).rejects.toThrow('has no permission');
  });

  it.each(['', '<NextContinuationToken>same</NextContinuationToken>'])(
    'cannot pass part of a listing for the whole: %s',
    async (token) => {
      const page = `<ListBucketResult><IsTruncated>true</IsTruncated>${token}</ListBucketResult>`;
      const { store } = await bucketWith(failing('list', (at) => at.end(page)));
      await expect(store.list()).rejects.toThrow('lists only some of the files');
    },
  );

  it('may send a listing in pages', async () => {
    const page =
      '<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken><Contents><Key>a</Key><Size>1</Size></Contents></ListBucketResult>';
    const { bucket, store } = await bucketWith(failing('list', (at) => at.end(page), 1));
    expect((await store.list()).map(({ name }) => name)).toEqual(['a', 'old']);
    expect(bucket.requests.at(-1)?.url.searchParams.get('continuation-token')).toBe('t');
  });

  it('cannot shorten a file by sending it without a length', async () => {
    const half = (response: ServerResponse) => {
      response.writeHead(200, { etag: '"tag"' }).write(SMALL.subarray(0, 4));
      response.end();
    };
    const { bucket, store } = await bucketWith(failing('get', half, 1));
    expect(await contentOf(store, 'old')).toEqual(SMALL);
    bucket.fault = failing('get', half);
    await expect(contentOf(store, 'old')).rejects.toThrow('the connection was lost');
  });

  it('costs no older backup if the new one has disappeared', async () => {
    const { bucket, store } = await bucketWith();
    await backUp(store, 1);
    await backUp(store, 2);
    const latest = await backUp(store, 3);
    bucket.objects.delete(latest.file.name);
    const before = [...bucket.objects.keys()];
    const rules = [{ intervalOf: () => 0, count: 1 }];
    await expect(removeExpired(store, { rules }, latest)).rejects.toThrow(
      'no old backup was removed',
    );
    expect([...bucket.objects.keys()]).toEqual(before);
  });
});

describe('a stalled connection', () => {
  it('ends a request that gets no answer, or half of one', async () => {
    const { bucket, store } = await bucketWith(() => {}, '&timeout=30ms');
    await expect(store.list()).rejects.toThrow(/no connection to .*: timeout/);
    await expect(put(store, 'new', SMALL)).rejects.toThrow(/no connection to .*: timeout/);
    bucket.fault = failing('list', (response) => response.write('<ListBucketResult>'));
    await expect(store.list()).rejects.toThrow(/no connection to .*: timeout/);
  });

  it('is replaced in the middle of a file', async () => {
    const stall = (response: ServerResponse) =>
      response.writeHead(200, { etag: '"tag"', 'content-length': SMALL.length }).write('0123');
    const { store } = await bucketWith(failing('get', stall, 1), '&timeout=500ms');
    expect(await contentOf(store, 'old')).toEqual(SMALL);
  });
});

describe('a strict service', () => {
  it('gets Content-MD5 for Object Lock, and none of the newer checksums', async () => {
    const { bucket, store } = await bucketWith(undefined, '&sse=AES256&region=odd_region');
    await store.claim('name');
    await put(store, 'small', SMALL);
    await put(store, 'large', LARGE);
    await contentOf(store, 'small');
    const uploads = bucket.requests.filter(({ method }) => method === 'PUT');
    expect(uploads).toHaveLength(4);
    for (const { headers, body } of uploads) {
      expect(headers['content-md5']).toBe(createHash('md5').update(body).digest('base64'));
      expect(headers['content-length']).toBe(String(body.length));
      expect(headers.authorization).toContain('/odd_region/s3/');
    }
    expect(uploads[1]?.headers['x-amz-server-side-encryption']).toBe('AES256');
    const names = bucket.requests.flatMap(({ headers }) => Object.keys(headers));
    expect(names.filter((name) => /checksum|trailer|encoding|expect/.test(name))).toEqual([]);
  });

  it.each([
    [400, 'NotImplemented'],
    [400, 'InvalidArgument'],
    [501, 'NotImplemented'],
  ])('may refuse a condition with %d %s', async (status, code) => {
    const { store } = await bucketWith(
      (_operation, response, { headers }) =>
        'if-none-match' in headers && refuse(response, status, code),
    );
    expect(await store.createExclusively('new')).toBe(true);
    expect(await store.createExclusively('new')).toBe(false);
  });

  it('may keep a file in its archive', async () => {
    const { store } = await bucketWith(
      failing('get', (at) => refuse(at, 403, 'InvalidObjectState')),
    );
    await expect(contentOf(store, 'old')).rejects.toMatchObject({
      message: 's3://mock/old: the file is archived; restore it from the archive first',
      isMissing: false,
    });
  });
});

function backUp(store: BackupStore, day: number) {
  return storeBackup({
    fs: nodeFs,
    clock: { ...nodeClock, wallMillis: () => Date.UTC(2026, 0, day) },
    source: sourceOf(snapshotImage(day)),
    store,
    temporaryPath: newPartPath(join(tmpdir(), 'snapshot')),
  });
}
