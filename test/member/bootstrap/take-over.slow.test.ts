import { readFileSync } from 'node:fs';
import { cp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { encodeRevisionKey } from '../../../src/storage/mvcc/revision-key.js';
import type { TestEtcd } from '../../../src/testing.js';
import { contentsOf, expectLeaseWorks, withClient } from '../../support/etcd-contents.js';
import { spawnEtcd } from '../../support/etcd-process.js';
import { fixturePath } from '../../support/fixtures.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { tempDir } from '../../support/temp-dir.js';
import {
  changeDatabase,
  contents,
  fileHash,
  killedDirectory,
  LogLines,
  ROOT,
  serve,
} from './take-over.js';

/** Reads recorded JSON. Ids lose digits here, but no test compares them. */
function readJson(name: string) {
  return JSON.parse(readFileSync(fixturePath(name), 'utf8'));
}

interface RecordedKey {
  readonly key: string;
  readonly create_revision: number;
  readonly mod_revision: number;
  readonly version: number;
  readonly value?: string;
}

/** Checks the permissions of a user who may only read below /config/. */
async function asAlice({ endpoint }: TestEtcd): Promise<void> {
  const alice = { user: 'alice', password: 'alicepw' };
  await withClient(
    endpoint,
    async ({ kv }) => {
      const key = Buffer.from('/config/app/01');
      expect((await kv.range({ key })).kvs).toHaveLength(1);
      await expect(kv.put({ key, value: key })).rejects.toThrow('permission denied');
      await expect(kv.range({ key: Buffer.from('leased/c') })).rejects.toThrow('permission denied');
    },
    alice,
  );
  const wrong = withClient(endpoint, ({ kv }) => kv.range({ key: Buffer.from('/config/') }), {
    ...alice,
    password: 'wrong',
  });
  await expect(wrong).rejects.toThrow('authentication failed');
}

/** Waits until the database that is being imported grows or is renamed to its final name. */
async function nextChange(directory: string): Promise<void> {
  const path = join(directory, 'member/snap/db.lmdb.new');
  const before = (await nodeFs.stat(path))?.size;
  // The import may have ended before the first look.
  const hasChanged = async () =>
    (await nodeFs.stat(path))?.size !== before ||
    (await nodeFs.stat(join(directory, 'member/snap/db.lmdb'))) !== undefined;
  await vi.waitFor(async () => expect(await hasChanged()).toBe(true), {
    timeout: PATIENCE_MILLIS,
    interval: 2,
  });
}

const VERSIONS = ['v3.4.23', 'v3.5.30'] as const;

describe('a data directory of a killed etcd', () => {
  it.each(VERSIONS)('of %s is served with all its data', async (version) => {
    const directory = await killedDirectory(version);
    const original = await fileHash(join(directory, 'member/snap/db'));
    const log = new LogLines();
    const etcd = await serve(directory, log.logger);
    const found = await contents(etcd);
    const [recorded] = readJson(`${version}.hashkv.json`);
    expect(found.hash).toBe(recorded.HashKV.hash);
    expect(found.compactRevision).toBe(recorded.HashKV.compact_revision);
    const { kvs, header } = readJson(`${version}.all-keys.json`) as {
      kvs: RecordedKey[];
      header: { revision: number };
    };
    const keys = await withClient(
      etcd.endpoint,
      async ({ kv }) => {
        const { kvs } = await kv.range({ key: Buffer.of(0), rangeEnd: Buffer.of(0) });
        return kvs.map(({ key, createRevision, modRevision, version, value }) => ({
          key: key.toString('base64'),
          create_revision: createRevision,
          mod_revision: modRevision,
          version,
          ...(value.length === 0 ? {} : { value: value.toString('base64') }),
        }));
      },
      ROOT,
    );
    expect(keys).toEqual(
      kvs.map(({ key, create_revision, mod_revision, version, value }) => ({
        key,
        create_revision,
        mod_revision,
        version,
        ...(value === undefined ? {} : { value }),
      })),
    );
    const members = readFileSync(fixturePath(`${version}.member-list.json`), 'utf8');
    const id = BigInt(/"ID":(\d+)/.exec(members)?.[1] ?? 0);
    const url = /"peerURLs":\["([^"]+)"/.exec(members)?.[1];
    expect(found.members).toEqual([`${id.toString(16)} ${url}`]);
    expect(found.clusterId).toBe(BigInt(/"cluster_id":(\d+)/.exec(members)?.[1] ?? 0));
    expect(found.users).toEqual(['alice reader', 'root root']);
    expect(found.roles).toEqual(['reader 0 /config/ /config0', 'writer 2 /registry/ /registry0']);
    expect(found.leases).toEqual([expect.stringMatching(/^\d+ 100000 leased\/c$/)]);
    expect(found.revision).toBe(header.revision);
    await asAlice(etcd);
    await withClient(etcd.endpoint, (client) => expectLeaseWorks(client, 'leased/c'), ROOT);
    // The old database was renamed, so that it cannot be mistaken for the current state.
    expect(await readdir(join(directory, 'member/snap'))).not.toContain('db');
    expect(await fileHash(join(directory, 'member/snap/imported-db'))).toBe(original);
    expect(log.of('importing the database of another etcd')[0]).toMatchObject({
      from: join(directory, 'member/snap/db'),
    });
    expect(log.of('imported the database of another etcd')).toHaveLength(1);
  });

  it.each(VERSIONS)('of %s accepts writes, and is imported only once', async (version) => {
    const directory = await killedDirectory(version);
    const first = await serve(directory);
    const before = await contents(first);
    await withClient(
      first.endpoint,
      async ({ kv, lease }) => {
        await kv.put({ key: Buffer.from('ours'), value: Buffer.from('1') });
        await lease.grant({ ID: 4711n, TTL: 600 });
      },
      ROOT,
    );
    const between = await contents(first);
    expect(between.revision).toBe(before.revision + 1);
    await first.stop();
    await rm(join(directory, 'member/snap/imported-db'));
    const log = new LogLines();
    const second = await serve(directory, log.logger);
    expect(await contents(second)).toEqual(between);
    expect(log.of('importing the database of another etcd')).toEqual([]);
  });

  it('keeps the imported database if etcd has left another one since', async () => {
    const directory = await killedDirectory('v3.5.30');
    const snap = join(directory, 'member/snap');
    const original = await fileHash(join(snap, 'db'));
    const first = await serve(directory);
    const before = await contents(first);
    await first.stop();
    await writeFile(join(snap, 'db'), 'what a failed start of etcd has left');
    const left = await fileHash(join(snap, 'db'));
    expect(await contents(await serve(directory))).toEqual(before);
    expect(await fileHash(join(snap, 'imported-db'))).toBe(original);
    expect(await fileHash(join(snap, 'imported-db.2'))).toBe(left);
  });

  it('is served with the database of a received snapshot that was not installed yet', async () => {
    const directory = await killedDirectory('v3.5.30');
    const snap = join(directory, 'member/snap');
    const plain = await serve(await killedDirectory('v3.5.30'));
    await rename(join(snap, 'db'), join(snap, '00000000000000c9.snap.db'));
    const etcd = await serve(directory);
    expect(await contents(etcd)).toEqual(await contents(plain));
  });

  it('is imported again after an interrupted import', async () => {
    const directory = await killedDirectory('v3.5.30');
    const snap = join(directory, 'member/snap');
    await writeFile(join(snap, 'db.lmdb.new'), 'half a file');
    await writeFile(join(snap, 'db.lmdb.new-lock'), '');
    const etcd = await serve(directory);
    expect((await contents(etcd)).revision).toBe(346);
    expect(await readdir(snap)).not.toContain('db.lmdb.new');
  });

  it('is treated as new if no data was ever written to it', async () => {
    const directory = await killedDirectory('v3.4.23');
    await rm(join(directory, 'member/wal'), { recursive: true });
    await changeDatabase(directory, (backend) => {
      for (const bucket of ['key', 'meta', 'members'] as const) {
        for (const [key] of [...backend.range(bucket, Buffer.alloc(0))])
          backend.delete(bucket, key);
      }
    });
    const etcd = await serve(directory);
    expect((await contentsOf(etcd.endpoint)).revision).toBe(1);
  });

  it('is imported completely even if the server is killed during the import', async () => {
    const directory = await killedDirectory('v3.5.30');
    // Make the database large enough for the kills to interrupt the import.
    await changeDatabase(directory, (backend) => {
      for (let n = 0; n < 60_000; n++) {
        const revision = 1000 + n;
        const key = Buffer.from(`bulk-${String(n).padStart(6, '0')}`);
        const keyValue = KeyValue.create({
          key,
          value: Buffer.alloc(400, n),
          createRevision: revision,
          modRevision: revision,
          version: 1,
        });
        backend.put('key', encodeRevisionKey(revision, 0), KeyValue.encode(keyValue).finish());
      }
    });
    const copy = join(await tempDir(), 'data');
    await cp(directory, copy, { recursive: true });
    const plain = await serve(copy);
    const expected = await contents(plain);
    await plain.stop();
    let interrupted = 0;
    for (let kill = 0; kill < 4; kill++) {
      const child = spawnEtcd(directory);
      await vi.waitFor(
        async () => {
          const names = await readdir(join(directory, 'member/snap'));
          expect(names).toContain('db.lmdb.new');
        },
        { timeout: PATIENCE_MILLIS, interval: 5 },
      );
      for (let turn = 0; turn < kill; turn++) await nextChange(directory);
      await child.kill('SIGKILL');
      const names = await readdir(join(directory, 'member/snap'));
      if (names.includes('db.lmdb')) break;
      interrupted++;
    }
    expect(interrupted).toBeGreaterThan(0);
    expect(await contents(await serve(directory))).toEqual(expected);
  });
});
