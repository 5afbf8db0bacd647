import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  ContainerSASPermissions,
  generateBlobSASQueryParameters,
  StorageSharedKeyCredential,
} from '@azure/storage-blob';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../../src/client/client.js';
import BackupFollow from '../../../../src/commands/backup/follow.js';
import BackupList from '../../../../src/commands/backup/list.js';
import BackupRestore from '../../../../src/commands/backup/restore.js';
import BackupRun from '../../../../src/commands/backup/run.js';
import BackupVerify from '../../../../src/commands/backup/verify.js';
import History from '../../../../src/commands/history.js';
import { startEtcd } from '../../../../src/testing.js';
import { parseSegment } from '../../../../src/tools/backup/segments/segment.js';
import { openAzureStore } from '../../../../src/tools/stores/azure/open-azure-store.js';
import type { BucketOptions } from '../../../../src/tools/stores/bucket/bucket.js';
import { claimName } from '../../../../src/tools/stores/claims.js';
import { openGoogleStore } from '../../../../src/tools/stores/google/open-google-store.js';
import { openStore } from '../../../../src/tools/stores/open-store.js';
import { openS3Store } from '../../../../src/tools/stores/s3/open-s3-store.js';
import type { BackupStore } from '../../../../src/tools/stores/store.js';
import { isolateFromAws, setVariables } from '../../../support/aws-isolation.js';
import {
  AZURE_ACCOUNT,
  AZURE_KEY,
  hasGcsServer,
  startAzurite,
  startGcsServer,
} from '../../../support/cloud-servers.js';
import type { ServerProcess } from '../../../support/prepared-server.js';
import { runCommand } from '../../../support/run-command.js';
import { hasS3Server, S3_KEYS, startS3Server } from '../../../support/s3-server.js';
import { IS_EXHAUSTIVE } from '../../../support/scale.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { stopCommands } from '../../../support/stop-commands.js';
import { tempDir } from '../../../support/temp-dir.js';
import { until } from '../../../support/until.js';
import { bucketOptions, contentOf, hurriedClock, put } from '../s3/stores.js';
import { answer, type Gateway, startGateway } from './gateway.js';

isolateFromAws();

const MEGABYTE = 1024 * 1024;
/** Needs three parts. */
const LARGE = Buffer.alloc(17 * MEGABYTE, seededRandom(1).bytes(100_003));
const KEY_DENIAL = 'the user may not use the key of the bucket';

interface Cloud {
  readonly name: string;
  readonly isAvailable: boolean;
  readonly variables: Readonly<Record<string, string>>;
  start(): Promise<ServerProcess>;
  /** @param path the bucket and the prefix */
  url(path: string, endpoint: string): string;
  open(location: string, options: BucketOptions): Promise<BackupStore>;
  /** Returns the body with which the service refuses a request. */
  denial(reason: string): string;
  /** Changes the variables to expired credentials, and returns what users are to be told. */
  expire(gateway: Gateway): RegExp;
}

const xmlError = (code: string, message: string): string =>
  `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
const jsonError = (message: string): string => JSON.stringify({ error: { message } });

const CLOUDS: readonly Cloud[] = [
  {
    name: 'S3',
    isAvailable: hasS3Server,
    variables: S3_KEYS,
    start: startS3Server,
    url: (path, endpoint) => `s3://${path}?endpoint=${endpoint}`,
    open: openS3Store,
    denial: (reason) => xmlError('AccessDenied', reason),
    expire(gateway) {
      setVariables({ AWS_SESSION_TOKEN: 'old' });
      gateway.intercept = ({ headers }, response) =>
        headers['x-amz-security-token'] === 'old' &&
        answer(response, 400, xmlError('ExpiredToken', ''));
      return /the session of the access key writer has expired/;
    },
  },
  {
    name: 'Azure',
    isAvailable: true,
    variables: { AZURE_STORAGE_KEY: AZURE_KEY },
    start: startAzurite,
    url: (path, endpoint) =>
      `az://${path}?account=${AZURE_ACCOUNT}&endpoint=${endpoint}/${AZURE_ACCOUNT}`,
    open: openAzureStore,
    denial: (reason) => xmlError('KeyVaultEncryptionKeyNotFound', reason),
    expire() {
      setVariables({ AZURE_STORAGE_KEY: '', AZURE_STORAGE_SAS_TOKEN: signatureUntil(2001) });
      return /refuses the credentials from AZURE_STORAGE_SAS_TOKEN with Auth\w+: Server failed/;
    },
  },
  {
    name: 'Google',
    isAvailable: hasGcsServer,
    variables: { GOOGLE_OAUTH_ACCESS_TOKEN: 'valid' },
    start: startGcsServer,
    url: (path, endpoint) => `gs://${path}?endpoint=${endpoint}`,
    open: openGoogleStore,
    denial: jsonError,
    expire(gateway) {
      setVariables({ GOOGLE_OAUTH_ACCESS_TOKEN: 'old' });
      gateway.intercept = ({ headers }, response) =>
        headers.authorization !== 'Bearer valid' &&
        answer(response, 401, jsonError('Invalid Credentials'));
      return /refuses the credentials from GOOGLE_OAUTH_ACCESS_TOKEN .*: Invalid Credentials/;
    },
  },
];

function signatureUntil(year: number): string {
  const permissions = ContainerSASPermissions.parse('rcwdl');
  const values = { containerName: 'backups', permissions, expiresOn: new Date(year, 0) };
  const key = new StorageSharedKeyCredential(AZURE_ACCOUNT, AZURE_KEY);
  return `?${generateBlobSASQueryParameters(values, key)}`;
}

async function cluster() {
  const etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  const set = (value: string) =>
    client.kv.put({ key: Buffer.from('k'), value: Buffer.from(value) });
  await set('first');
  return { endpoints: `--endpoints=${etcd.endpoint}`, set };
}

async function output(...[command, argv]: Parameters<typeof runCommand>): Promise<string> {
  const result = await runCommand(command, argv);
  expect(result).toMatchObject({ exitCode: 0 });
  return result.stdout;
}

/** Restores a data directory, and returns the value that a member reads from it. */
async function restoredValue(...argv: string[]): Promise<string | undefined> {
  const directory = join(await tempDir(), 'restored.etcd');
  await output(BackupRestore, [...argv, `--data-dir=${directory}`, '--format=etcdkit']);
  const member = await startEtcd({ storage: { directory } });
  const reader = new Client({ endpoints: [member.endpoint] });
  const { kvs } = await reader.kv.range({ key: Buffer.from('k') });
  reader.close();
  await member.stop();
  return kvs[0]?.value.toString();
}

/**
 * States what every store does.
 * @param locate returns the location of the test's empty store, or of a file in it
 * @param open opens that store with pages of two files
 */
function contract(locate: (file?: string) => string, open: () => Promise<BackupStore>): void {
  it('makes, prunes, lists, verifies and restores backups', async () => {
    const { endpoints, set } = await cluster();
    const run = [endpoints, `--to=${locate()}`, '--keep=1y:1'];
    await output(BackupRun, run);
    expect(await output(BackupVerify, [locate(), '--drill'])).toContain('sound');
    await set('second');
    await output(BackupRun, run);
    // The backup that was verified stays.
    expect(await output(BackupRun, run)).toContain('Removed 1 old backup\n');
    const lines = (await output(BackupList, [locate(), '-w=json'])).trim().split('\n');
    const backups = lines.map((line) => JSON.parse(line));
    expect(backups.map(({ revision }) => Number(revision))).toEqual([2, 3]);
    expect(await restoredValue(locate())).toBe('second');
    expect(await restoredValue(locate(backups[0].file.name))).toBe('first');
  });

  it('follows a cluster, restores any revision, and is a source of history', async () => {
    const { endpoints, set } = await cluster();
    const store = await open();
    const names = async () => (await store.list()).map(({ name }) => name);
    const following = runCommand(BackupFollow, [endpoints, `--to=${locate()}`, '--interval=10ms']);
    try {
      await until('a full backup', async () => (await names()).some((at) => at.endsWith('.json')));
      await set('second');
      await set('third');
      await until('the changes are stored', async () =>
        (await store.list()).some((file) => parseSegment(file)?.end.revision === 4),
      );
    } finally {
      stopCommands();
      await following;
    }
    expect(await restoredValue(locate(), '--rev=3')).toBe('second');
    expect(await output(History, ['k', '--from', locate()])).toMatch(/first.*second.*third/s);
  });

  it('lists beyond one page, and keeps any name and an empty file', async () => {
    const store = await open();
    const names = ['a b+c&d', "e'(f)%20#g", 'h', 'i', 'ü'];
    for (const [at, name] of names.entries()) await put(store, name, Buffer.alloc(at, 'x'));
    expect(await store.list()).toEqual(names.map((name, bytes) => ({ name, bytes })));
    for (const [at, name] of names.entries()) {
      expect((await contentOf(store, name)).toString()).toBe('x'.repeat(at));
    }
  });

  it('replaces, duplicates and removes files', async () => {
    const store = await open();
    await put(store, 'a b', Buffer.from('old'));
    await put(store, 'a b', Buffer.from('abc'));
    const sha256 = 'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad';
    expect(await store.duplicate({ name: 'a b', sha256 }, 'copy')).toBe(true);
    expect(await store.duplicate({ name: 'missing', sha256 }, 'other')).toBe(false);
    await store.remove('a b');
    await store.remove('a b');
    await expect(contentOf(store, 'a b')).rejects.toMatchObject({ isMissing: true });
    expect((await contentOf(store, 'copy')).toString()).toBe('abc');
  });

  it('gives a name to one process only', async () => {
    const first = await claimName(await open(), 0);
    const second = await claimName(await open(), 0);
    expect(second.name).not.toBe(first.name);
    await first.release();
    expect((await claimName(await open(), 0)).name).toBe(first.name);
  });

  it('keeps the old file if an upload ends in the middle', async () => {
    const store = await open();
    await put(store, 'file', Buffer.from('old'));
    const upload = await store.create('file');
    await upload.write(LARGE);
    expect(await store.list()).toEqual([{ name: 'file', bytes: 3 }]);
    await upload.discard();
    expect(await store.list()).toEqual([{ name: 'file', bytes: 3 }]);
    expect((await contentOf(store, 'file')).toString()).toBe('old');
  });
}

describe('a directory', () => {
  let directory: string;
  beforeEach(async () => {
    directory = join(await tempDir(), 'backups');
    await mkdir(directory);
  });
  contract(
    (file = '') => join(directory, file),
    () => openStore(directory),
  );
});

describe.each(IS_EXHAUSTIVE ? CLOUDS : CLOUDS.slice(0, 1))('$name', (cloud) => {
  describe.skipIf(!cloud.isAvailable)('on loopback', () => {
    let server: ServerProcess;
    let gateway: Gateway;
    let tests = 0;
    const locate = (file = '') => cloud.url(`backups/etcd/prod${tests}/${file}`, gateway.endpoint);
    const open = (options: Partial<BucketOptions> = {}) =>
      cloud.open(locate(), bucketOptions({ environment: process.env, pageSize: 2, ...options }));

    beforeAll(async () => {
      server = await cloud.start();
    });
    afterAll(() => server?.stop());
    beforeEach(async () => {
      tests++;
      setVariables(cloud.variables);
      gateway = await startGateway(server.endpoint);
    });

    contract(locate, open);

    it('asks for each page of a listing', async () => {
      const store = await open();
      for (const name of 'abcde') await put(store, name);
      gateway.requests.length = 0;
      expect(await store.list()).toHaveLength(5);
      expect(gateway.requests).toHaveLength(3);
    });

    it('continues an upload and a download that are cut in the middle', async () => {
      const store = await open({ uploadRetryMillis: 60_000 });
      let bodies = 0;
      gateway.cuts = () => ++bodies === 2;
      await put(store, 'large', LARGE);
      expect(bodies).toBe(4);
      bodies = 1;
      expect((await contentOf(store, 'large')).equals(LARGE)).toBe(true);
      expect(bodies).toBe(3);
    });

    it('stores nothing if an upload is cut again and again', async () => {
      const store = await open({ clock: hurriedClock() });
      let bodies = 0;
      gateway.cuts = () => ++bodies > 1;
      await expect(put(store, 'large', LARGE)).rejects.toThrow(/\/large: no connection to 127/);
      expect(await store.list()).toEqual([]);
    });

    it('fails with expired credentials, and names them without their secret', async () => {
      const { endpoints } = await cluster();
      const message = cloud.expire(gateway);
      const result = await runCommand(BackupRun, [endpoints, `--to=${locate()}`]);
      expect(result).toEqual({ stdout: '', stderr: expect.stringMatching(message), exitCode: 6 });
      expect(result.stderr).not.toMatch(/sig=|\bold\b/);
    });

    it('passes on why the service denies a request', async () => {
      const { endpoints } = await cluster();
      await output(BackupRun, [endpoints, `--to=${locate()}`]);
      const denied = { stderr: expect.stringContaining(`${KEY_DENIAL} [2J\n`), exitCode: 6 };
      const denial = cloud.denial(`${KEY_DENIAL}\u001b[2J`);
      for (const isDenied of [/^(PUT|POST) /, /^(HEAD|GET) .*\.claim|^(PUT|POST) /, /^/]) {
        gateway.intercept = ({ method, url }, response) =>
          isDenied.test(`${method} ${url}`) && answer(response, 403, denial);
        expect(await runCommand(BackupRun, [endpoints, `--to=${locate()}`])).toMatchObject(denied);
      }
    });

    it.each(['', '<html>Please log in</html>', '{}'])(
      'does not take "%s" for a result',
      async (page) => {
        const store = await open({ clock: hurriedClock() });
        gateway.intercept = (_request, response) => answer(response, 200, page);
        await expect(store.list()).rejects.toThrow('but no result');
        await expect(put(store, 'file', Buffer.from('x'))).rejects.toMatchObject({
          name: 'StoreError',
        });
      },
    );

    it('names a missing bucket, and the prefixes near a mistyped one', async () => {
      const list = (path: string) => runCommand(BackupList, [cloud.url(path, gateway.endpoint)]);
      const missing = /there is no (bucket|container) missing\n/;
      expect(await list('missing')).toMatchObject({
        stderr: expect.stringMatching(missing),
        exitCode: 6,
      });
      await put(await open(), 'file');
      const nearby = /nearby: \w+:\/\/backups\/etcd\/prod/;
      expect(await list('backups/etcd/prd')).toMatchObject({
        stderr: expect.stringMatching(nearby),
        exitCode: 1,
      });
    });

    if (cloud.name !== 'Azure') return;

    it('takes a signature, and both kinds of connection strings', async () => {
      const endpoint = `BlobEndpoint=${gateway.endpoint}/${AZURE_ACCOUNT}`;
      const signature = signatureUntil(2200);
      const account = `DefaultEndpointsProtocol=http;AccountName=${AZURE_ACCOUNT}`;
      const signed = `${endpoint};SharedAccessSignature=${signature.slice(1)}`;
      for (const [location, environment] of [
        [locate(), { AZURE_STORAGE_SAS_TOKEN: signature }],
        [
          'az://backups/a',
          { AZURE_STORAGE_CONNECTION_STRING: `${account};AccountKey=${AZURE_KEY};${endpoint}` },
        ],
        ['az://backups/b', { AZURE_STORAGE_CONNECTION_STRING: signed }],
      ] as const) {
        const store = await cloud.open(location, bucketOptions({ environment }));
        await put(store, 'file', Buffer.from('x'));
        expect(await store.list()).toEqual([{ name: 'file', bytes: 1 }]);
      }
    });
  });
});
