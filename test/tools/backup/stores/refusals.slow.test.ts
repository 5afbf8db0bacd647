import type { ServerResponse } from 'node:http';
import { describe, expect, it } from 'vitest';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { isolateFromAws, setVariables } from '../../../support/aws-isolation.js';
import { AZURE_ACCOUNT, AZURE_KEY } from '../../../support/cloud-servers.js';
import { S3_KEYS } from '../../../support/s3-server.js';
import { type MockRequest, mockBucket, mockService, refuse } from '../s3/mock-bucket.js';

isolateFromAws();

const BACKUP = '2026-01-01T00-00-00.000Z';
const FUTURE = '2099-01-01T00:00:00.000Z';
/** Has all the words of a lock, but only in names that users choose. */
const DENIAL = 'role/retention-WORM may not delete immutable/legal hold/object lock.db';

const xml = (code: string, message = '') =>
  `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
const json = (reason: string, message = '') =>
  JSON.stringify({ error: { message, errors: [{ reason }] } });

const LOCATIONS = {
  s3: (url: string) => `s3://mock?endpoint=${url}`,
  azure: (url: string) => `az://mock?account=${AZURE_ACCOUNT}&endpoint=${url}/${AZURE_ACCOUNT}`,
  google: (url: string) => `gs://mock?endpoint=${url}`,
};

async function storeAt(location: string) {
  setVariables({ ...S3_KEYS, AZURE_STORAGE_KEY: AZURE_KEY, GOOGLE_OAUTH_ACCESS_TOKEN: 'valid' });
  return openStore(location);
}

/** The cloud, its refusal, and the object's properties as headers of S3 or as fields of Google. */
type Removal = [keyof typeof LOCATIONS, number, string, Record<string, string | boolean>?];

async function refusalOf(...[cloud, status, body, properties = {}]: Removal): Promise<unknown> {
  const { url } = await mockService(({ method }, response) => {
    if (method === 'DELETE') response.writeHead(status).end(body);
    else if (method === 'HEAD') response.writeHead(200, properties as Record<string, string>).end();
    else response.end(JSON.stringify({ name: 'file', ...properties }));
  });
  const store = await storeAt(LOCATIONS[cloud](url));
  return store.remove('file').catch((error) => error.refusal);
}

describe('a refused removal', () => {
  it.each<Removal>([
    ['s3', 409, xml('ObjectLockedByBucketPolicy')],
    ['s3', 403, xml('RetentionPolicyNotMet')],
    ['s3', 403, xml('AccessDenied', 'Access Denied because object protected by object lock.')],
    ['s3', 400, xml('InvalidRequest', 'Object is WORM protected and cannot be overwritten')],
    ['s3', 403, xml('AccessDenied'), { 'x-amz-object-lock-retain-until-date': FUTURE }],
    ['s3', 403, xml('AccessDenied'), { 'x-amz-object-lock-legal-hold': 'ON' }],
    ['azure', 409, xml('BlobImmutableDueToPolicy')],
    ['azure', 409, xml('BlobImmutableDueToLegalHold')],
    ['google', 403, json('retentionPolicyNotMet')],
    ['google', 403, json('forbidden'), { temporaryHold: true }],
    ['google', 403, json('forbidden'), { eventBasedHold: true }],
  ])('is a lock: %s %i %s %j', async (...removal) => {
    expect(await refusalOf(...removal)).toBe('locked');
  });

  it.each<Removal>([
    ['s3', 403, xml('AccessDenied', DENIAL)],
    [
      's3',
      403,
      xml('AccessDenied'),
      { 'x-amz-object-lock-retain-until-date': '2001-01-01T00:00:00Z' },
    ],
    [
      's3',
      403,
      xml('AccessDenied'),
      { 'x-amz-object-lock-legal-hold': 'ON', 'x-amz-version-id': '1' },
    ],
    ['azure', 403, xml('AuthorizationPermissionMismatch', DENIAL)],
    ['google', 403, json('forbidden', DENIAL), { temporaryHold: false }],
  ])('is a missing permission: %s %i %s %j', async (...removal) => {
    expect(await refusalOf(...removal)).toBe('unreadable');
  });
});

it('a backup is removed although the retention period locks its new claim', async () => {
  const bucket = await mockBucket(
    (operation, response, { target }) =>
      operation === 'delete' &&
      target.includes('.claim') &&
      refuse(response, 409, 'ObjectLockedByBucketPolicy'),
  );
  for (const suffix of ['json', 'db.gz']) bucket.objects.set(`${BACKUP}.${suffix}`, Buffer.of(1));
  const store = await storeAt(bucket.location);
  await store.removeBackup(BACKUP);
  expect([...bucket.objects.keys()]).toEqual([`.${BACKUP}.claim`]);
});

describe("a file in S3's archive", () => {
  const restored = `<IsRestoreInProgress>false</IsRestoreInProgress><RestoreExpiryDate>${FUTURE}</RestoreExpiryDate>`;
  const listing = (response: ServerResponse, status: string) =>
    response.end(
      `<ListBucketResult><Contents><Key>file</Key><Size>1</Size><StorageClass>GLACIER</StorageClass>${status && `<RestoreStatus>${status}</RestoreStatus>`}</Contents></ListBucketResult>`,
    );
  const asksForStatus = ({ headers }: MockRequest) => 'x-amz-optional-object-attributes' in headers;

  it.each([
    ['is restored', restored, undefined],
    ['is being restored', '<IsRestoreInProgress>true</IsRestoreInProgress>', true],
    ['is not restored', '', true],
    ['is in a service that does not tell', undefined, true],
  ])('counts as archived unless it can be read: one that %s', async (_how, status, isArchived) => {
    const { url } = await mockService((request, response) => {
      if (!asksForStatus(request)) listing(response, '');
      else if (status === undefined) refuse(response, 501, 'NotImplemented');
      else listing(response, status);
    });
    const [file] = await (await storeAt(LOCATIONS.s3(url))).list();
    expect([file?.name, file?.isArchived]).toEqual(['file', isArchived]);
  });
});
