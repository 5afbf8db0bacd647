import { createServer, connect as openSocket } from 'node:net';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { claimName } from '../../../../src/tools/stores/claims.js';
import { isolateFromAws } from '../../../support/aws-isolation.js';
import { listenOnLoopback, refusingAddress } from '../../../support/loopback.js';
import {
  hasS3Server,
  S3_BUCKET,
  S3_KEYS,
  S3_READ_KEYS,
  type S3Server,
  startS3Server,
} from '../../../support/s3-server.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { contentOf, open, put } from './stores.js';

isolateFromAws();

const NAME = '2026-01-31T00-00-00.000Z';
const MEGABYTE = 1024 * 1024;

/**
 * Forwards connections to the server, and breaks each connection after it has carried a given
 * number of bytes in one direction.
 */
async function cuttingProxy(server: S3Server, limits: readonly number[]): Promise<string> {
  let count = 0;
  const proxy = createServer((client) => {
    const limit = limits[count++] ?? Number.POSITIVE_INFINITY;
    const service = openSocket(server.port, '127.0.0.1');
    const cut = (): void => {
      client.destroy();
      service.destroy();
    };
    const forward = (from: typeof client, to: typeof client): void => {
      let bytes = 0;
      from.on('error', cut).on('close', cut);
      from.on('data', (chunk) => {
        bytes += chunk.length;
        if (bytes > limit) cut();
        else to.write(chunk);
      });
    };
    forward(client, service);
    forward(service, client);
  });
  const port = await listenOnLoopback(proxy);
  onTestFinished(() => void proxy.close());
  return `http://127.0.0.1:${port}`;
}

describe.skipIf(!hasS3Server)('S3Store', () => {
  let server: S3Server;

  beforeAll(async () => {
    server = await startS3Server();
  });

  afterAll(() => server.stop());

  it('keeps files below its prefix', async () => {
    const [store, other] = await Promise.all(
      ["a b/c+d'(1)", ''].map((prefix) => open(server.location(encodeURIComponent(prefix)))),
    );
    if (store === undefined || other === undefined) throw new Error('no store');
    await store.prepare();
    await put(store, `${NAME}.json`, Buffer.from('one'), Buffer.from('two'));
    await put(store, 'empty.json');
    await put(other, 'other.json', Buffer.from('x'));
    expect(await store.list()).toEqual([
      { name: `${NAME}.json`, bytes: 6, version: expect.any(String) },
      { name: 'empty.json', bytes: 0 },
    ]);
    expect((await contentOf(store, `${NAME}.json`)).toString()).toBe('onetwo');
    expect(await other.list()).toEqual([{ name: 'other.json', bytes: 1 }]);
    const file = { name: `${NAME}.json`, sha256: '' };
    expect(await store.duplicate(file, 'copy.json')).toBe(true);
    expect((await contentOf(store, 'copy.json')).toString()).toBe('onetwo');
    expect(await store.duplicate({ ...file, name: 'missing' }, 'copy.json')).toBe(false);
    await store.remove('empty.json');
    await store.remove('empty.json');
    await expect(contentOf(store, 'empty.json')).rejects.toMatchObject({ isMissing: true });
  });

  it('continues uploads and downloads after the connection was lost', async () => {
    const endpoint = await cuttingProxy(server, [0, 5 * MEGABYTE, 100]);
    const store = await open(`s3://${S3_BUCKET}/cut?endpoint=${endpoint}`, {
      uploadRetryMillis: 60_000,
    });
    const content = seededRandom(1).bytes(12 * MEGABYTE);
    const file = await store.create('large.db');
    await file.write(content.subarray(0, 10 * MEGABYTE));
    expect(await store.list()).toEqual([]);
    await file.write(content.subarray(10 * MEGABYTE));
    await file.publish();
    expect(await store.list()).toEqual([{ name: 'large.db', bytes: content.length }]);

    const reading = await cuttingProxy(server, [3 * MEGABYTE, 100_000]);
    const reader = await open(`s3://${S3_BUCKET}/cut?endpoint=${reading}`);
    expect((await contentOf(reader, 'large.db')).equals(content)).toBe(true);
  });

  it('removes the leftovers of killed processes', async () => {
    const location = server.location('killed');
    const store = await open(location);
    const killed = await claimName(store, Date.parse('2026-01-31'));
    await put(store, `${killed.name}.db.gz`, Buffer.from('incomplete'));
    const upload = await store.create(`${killed.name}.db.gz`);
    await upload.write(Buffer.alloc(9 * MEGABYTE));
    expect(await store.list()).toEqual([]);

    const next = await claimName(store, Date.parse('2026-01-31'));
    expect(next.name).toBe('2026-01-31T00-00-00.001Z');
    await put(store, `${next.name}.json`, Buffer.from('complete'));
    await store.prepare();
    expect(await store.entries()).toHaveLength(4);
    await (await open(location, { abandonedMillis: -10_000 })).prepare();
    expect(await store.entries()).toMatchObject([{ name: `${next.name}.json` }]);
    await expect(upload.publish()).rejects.toMatchObject({ code: 'NoSuchUpload' });
  });

  it('lets only one of several processes claim each name', async () => {
    const location = server.location('claims');
    const stores = await Promise.all(Array.from({ length: 8 }, () => open(location)));
    const claims = await Promise.all(stores.map((store) => claimName(store, 0)));
    expect(new Set(claims.map(({ name }) => name)).size).toBe(8);
  });

  it.each([
    [{ ...S3_KEYS, AWS_ACCESS_KEY_ID: 'x' }, 'the service does not know the access key x'],
    [
      { ...S3_KEYS, AWS_SECRET_ACCESS_KEY: 'x' },
      'the secret key for the access key writer is wrong',
    ],
  ])('reports wrong credentials %o', async (environment, message) => {
    const store = await open(server.location('p'), { environment });
    await expect(store.prepare()).rejects.toThrow(`s3://${S3_BUCKET}: ${message}`);
  });

  it('reports a missing permission, a missing bucket and a wrong clock', async () => {
    const reader = await open(server.location('p'), { environment: S3_READ_KEYS });
    await reader.prepare();
    await expect(reader.claim(NAME)).rejects.toThrow('the access key reader has no permission');
    const missing = await open(`s3://missing?endpoint=${server.endpoint}`);
    await expect(missing.prepare()).rejects.toThrow('s3://missing: there is no bucket missing');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 3_600_000 });
    onTestFinished(() => void vi.useRealTimers());
    const late = await open(server.location('p'));
    await expect(late.prepare()).rejects.toThrow('the clock of this machine is wrong');
    await expect(open(server.location('p'), { environment: {} })).rejects.toThrow('AWS_PROFILE');
  });

  it('reports a service that does not answer', async () => {
    const refusing = await refusingAddress();
    onTestFinished(() => refusing.release());
    let now = 0;
    const clock = { ...nodeClock, monotonicMillis: () => (now += 3000) };
    const store = await open(`s3://bucket?endpoint=http://${refusing.text}`, { clock });
    await expect(store.prepare()).rejects.toThrow(
      `s3://bucket: no connection to ${refusing.text}: connection refused`,
    );
  });
});
