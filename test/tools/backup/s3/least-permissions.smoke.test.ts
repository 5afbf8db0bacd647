import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { startEtcd } from '../../../../src/testing.js';
import { expectRefusal, run, succeed } from '../../../safety/support.js';
import { isolateFromAws } from '../../../support/aws-isolation.js';
import { S3_KEYS } from '../../../support/s3-keys.js';
import { tempDir } from '../../../support/temp-dir.js';
import { mockBucket, type Operation, refuse } from './mock-bucket.js';
import { contentOf, open, put } from './stores.js';

isolateFromAws(S3_KEYS);

const PREFIX = 'one/';
const MANUAL = readFileSync('docs/reference/backup-stores.md', 'utf8');

/** What Amazon's reference requires for each request. */
const ACTIONS: Readonly<Record<Operation, string>> = {
  list: 's3:ListBucket',
  uploads: 's3:ListBucketMultipartUploads',
  get: 's3:GetObject',
  head: 's3:GetObject',
  put: 's3:PutObject',
  copy: 's3:PutObject',
  begin: 's3:PutObject',
  part: 's3:PutObject',
  complete: 's3:PutObject',
  delete: 's3:DeleteObject',
};

/** Returns the permissions in the manual's table, from the first row to the one with these words. */
function permissionsUpTo(purpose: string): string[] {
  const table = MANUAL.slice(MANUAL.indexOf('| for | permissions |'));
  return table.slice(0, table.indexOf('\n', table.indexOf(purpose))).match(/s3:\w+/g) ?? [];
}

/**
 * Starts a bucket whose key has some permissions, for exactly one prefix. Since the key may not list
 * the whole bucket, a missing object is answered with 403.
 */
async function limitedBucket(purpose: string) {
  const policy = { allowed: permissionsUpTo(purpose) };
  const bucket = await mockBucket((operation, response, { url }) => {
    const key = url.pathname.replace(/^\/mock\/?/, '');
    const isInside = key ? key.startsWith(PREFIX) : url.searchParams.get('prefix') === PREFIX;
    const isHidden = ACTIONS[operation] === 's3:GetObject' && !bucket.objects.has(key);
    const isAllowed = policy.allowed.includes(ACTIONS[operation]) && isInside && !isHidden;
    return !isAllowed && refuse(response, 403, 'AccessDenied');
  });
  return { bucket, policy, to: `s3://mock/one?endpoint=${bucket.url}` };
}

async function member(): Promise<string> {
  const etcd = await startEtcd();
  onTestFinished(() => etcd.stop());
  return `--endpoints=${etcd.endpoint}`;
}

it("each row of the manual's permissions is enough for what it names", async () => {
  const { policy, to } = await limitedBucket('full and incremental backups');
  const endpoints = await member();
  for (const color of ['red', 'green', 'blue']) {
    await succeed(`put color ${color} ${endpoints}`);
    expect(await run(`backup run --to=${to} ${endpoints}`)).toMatchObject({
      exitCode: 0,
      stderr: '',
    });
  }
  expect(await succeed(`backup verify ${to}`)).toContain('sound');
  expectRefusal(await run(`backup prune ${to} --keep-last=1`), 'has no permission');

  policy.allowed = permissionsUpTo('listing and restoring');
  expect(await succeed(`get color --from=${to}`)).toBe('color\nblue\n');
  await succeed(`backup restore ${to} --data-dir=${await tempDir()}/restored`);
  expectRefusal(await run(`backup run --to=${to} ${endpoints}`), 'has no permission');

  policy.allowed = permissionsUpTo('`backup prune`');
  await succeed(`backup prune ${to} --keep-last=1`);
  expect((await succeed(`backup list ${to} -w=json`)).trim().split('\n')).toHaveLength(1);
});

it('a forbidden file counts as missing only if a listing shows that', async () => {
  const { bucket, policy, to } = await limitedBucket('full and incremental backups');
  const store = await open(to);
  await put(store, 'file', Buffer.from('x'));
  await expect(contentOf(store, 'other')).rejects.toMatchObject({ refusal: 'missing' });

  policy.allowed = ['s3:ListBucket'];
  await expect(contentOf(store, 'file')).rejects.toMatchObject({ refusal: 'unreadable' });
  policy.allowed = ['s3:GetObject'];
  await expect(contentOf(store, 'other')).rejects.toMatchObject({ refusal: 'unreadable' });

  for (const [lastKey, refusal] of [
    ['one/a', 'unreadable'],
    ['one/z', 'missing'],
  ]) {
    const page = `<ListBucketResult><IsTruncated>true</IsTruncated><Contents><Key>${lastKey}</Key></Contents></ListBucketResult>`;
    bucket.fault = (operation, response) =>
      operation === 'list' ? response.end(page) : refuse(response, 403, 'AccessDenied');
    await expect(contentOf(store, 'other')).rejects.toMatchObject({ refusal });
  }
});

it('a key that may not delete does not try it for the claim of every earlier backup', async () => {
  const { bucket, to } = await limitedBucket('full and incremental backups');
  for (const name of ['a', 'b', 'c'])
    for (const file of [`.${name}.claim`, `${name}.json`])
      bucket.objects.set(PREFIX + file, Buffer.of());
  await (await open(to, { abandonedMillis: 0 })).prepare();
  expect(bucket.requests.filter(({ method }) => method === 'DELETE')).toHaveLength(1);
});
