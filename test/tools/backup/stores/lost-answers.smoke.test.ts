import { createHash } from 'node:crypto';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../../../src/testing.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { succeed } from '../../../safety/support.js';
import { isolateFromAws, setVariables } from '../../../support/aws-isolation.js';
import { AZURE_ACCOUNT, AZURE_KEY } from '../../../support/cloud-servers.js';
import { S3_KEYS } from '../../../support/s3-keys.js';
import { mockBucket, mockService, refuse } from '../s3/mock-bucket.js';
import { put } from '../s3/stores.js';
import { LOCKED_BUCKETS } from './locked-bucket.js';

isolateFromAws();
beforeEach(() =>
  setVariables({ ...S3_KEYS, AZURE_STORAGE_KEY: AZURE_KEY, GOOGLE_OAUTH_ACCESS_TOKEN: 'valid' }),
);

const SMALL = Buffer.from('0123456789');
/** Needs two parts. */
const LARGE = Buffer.alloc(8 * 1024 * 1024 + 1, 'x');
const SOURCE = { name: 'old', sha256: createHash('sha256').update(SMALL).digest('hex') };

/** Returns as many bytes, of which the first differs. */
const unlike = (content: Buffer): Buffer => Buffer.from(content).fill('!', 0, 1);

describe.each(Object.entries(LOCKED_BUCKETS))('a locked bucket of %s', (_cloud, start) => {
  async function opened() {
    const bucket = await start();
    return { bucket, store: await openStore(bucket.location) };
  }

  it('takes a backup although the answer to its upload is lost', async () => {
    const [bucket, etcd] = await Promise.all([start(), startEtcd()]);
    onTestFinished(() => etcd.stop());
    await succeed(`put color green --endpoints=${etcd.endpoint}`);
    bucket.loses = /\.db\./;
    await succeed(`backup run --to=${bucket.location} --endpoints=${etcd.endpoint}`);
    expect(bucket.loses).toBeUndefined();
    expect(await succeed(`get color --from=${bucket.location}`)).toBe('color\ngreen\n');
  });

  it.each([
    ['one request', SMALL],
    ['parts', LARGE],
  ])('has stored a file in %s only if it has the same bytes', async (_how, content) => {
    const { bucket, store } = await opened();
    bucket.loses = /file/;
    await put(store, 'file', content);
    expect([bucket.loses, bucket.objects.get('file')?.equals(content)]).toEqual([undefined, true]);
    await expect(put(store, 'file', unlike(content))).rejects.toMatchObject({ refusal: 'locked' });
  });

  it('has made a copy only if it has the same bytes', async () => {
    const { bucket, store } = await opened();
    bucket.objects.set('old', SMALL).set('other', unlike(SMALL));
    bucket.loses = /copy/;
    expect(await store.duplicate(SOURCE, 'copy')).toBe(true);
    expect([bucket.loses, bucket.objects.get('copy')]).toEqual([undefined, SMALL]);
    expect(await store.duplicate(SOURCE, 'other')).toBe(false);
  });

  it('gives up a name whose claim has got no answer', async () => {
    const { bucket, store } = await opened();
    bucket.loses = /claim/;
    expect(await store.claim('first')).toBeUndefined();
    expect(await store.claim('second')).toBeDefined();
  });
});

it('an upload that S3 has forgotten is not taken for an older file of its size', async () => {
  const bucket = await mockBucket(
    (operation, response) => operation === 'complete' && refuse(response, 404, 'NoSuchUpload'),
  );
  bucket.objects.set('file', unlike(LARGE));
  await expect(put(await openStore(bucket.location), 'file', LARGE)).rejects.toThrow(
    'NoSuchUpload',
  );
});

it('a copy that Azure has begun without an answer is waited for', async () => {
  const statuses = ['pending', 'success'];
  const { url } = await mockService(({ method, url }, response) => {
    if (method === 'PUT')
      return response.writeHead(409, { 'x-ms-error-code': 'PendingCopyOperation' }).end();
    const status = (url.pathname.endsWith('/copy') && statuses.shift()) || 'success';
    // The copy has the size of its source before it has the content.
    return response
      .writeHead(200, { etag: '"tag"', 'content-length': SMALL.length, 'x-ms-copy-status': status })
      .end(Buffer.alloc(SMALL.length));
  });
  const store = await openStore(
    `az://mock?account=${AZURE_ACCOUNT}&endpoint=${url}/${AZURE_ACCOUNT}`,
  );
  expect(await store.duplicate(SOURCE, 'copy')).toBe(true);
  expect(statuses).toEqual([]);
});
