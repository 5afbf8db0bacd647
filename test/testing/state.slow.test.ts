import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import type { TestEtcd } from '../../src/testing.js';
import { CHEAP_HASHES } from '../support/patience.js';
import { clientOf, describeMemberKinds, started } from './support.js';

const ALL = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };

describeMemberKinds('the data between tests', ({ startEtcd, startCluster, minor }) => {
  let etcd: TestEtcd;
  let client: Client;

  const put = (key: string, value: string, lease = 0n) =>
    client.kv.put({ key: Buffer.from(key), value: Buffer.from(value), lease });
  const remove = (key: string) => client.kv.deleteRange({ key: Buffer.from(key) });

  async function contents(from = client): Promise<Record<string, string>> {
    const { kvs } = await from.kv.range(ALL);
    return Object.fromEntries(kvs.map(({ key, value }) => [`${key}`, `${value}`]));
  }

  beforeAll(async () => {
    etcd = await startEtcd({ flags: [CHEAP_HASHES] });
    client = new Client({ endpoints: [etcd.endpoint] });
  });
  afterAll(async () => {
    client?.close();
    await etcd?.stop();
  });
  beforeEach(() => etcd.reset());

  describe('reset', () => {
    it('removes keys, leases, users and roles, and requires no login', async () => {
      const { ID } = await client.lease.grant({ TTL: 60 });
      await put('a', '1', ID);
      await client.auth.userAdd({ name: 'root', password: 'secret' });
      await client.auth.roleAdd('root');
      await client.auth.userGrantRole('root', 'root');
      await client.auth.enable();
      await expect(contents()).rejects.toThrow('user name is empty');
      await etcd.reset();
      expect(await contents()).toEqual({});
      expect((await client.lease.list()).leases).toEqual([]);
      expect((await client.auth.userList()).users).toEqual([]);
      expect((await client.auth.roleList()).roles).toEqual([]);
    });

    it('sends the deletions to open watches and keeps those watches open', async () => {
      await put('a', '1');
      const watcher = client.watch.watch(ALL);
      await watcher.established;
      await etcd.reset();
      await put('b', '2');
      const seen: string[] = [];
      for await (const { events } of watcher) {
        for (const { type, kv } of events) seen.push(`${type} ${kv?.key}`);
        if (seen.length === 2) break;
      }
      expect(seen).toEqual(['1 a', '0 b']);
    });

    it('frees space when the quota is exhausted', async () => {
      const full = await startEtcd({ flags: ['--quota-backend-bytes=100000'] });
      const own = new Client({ endpoints: [full.endpoint] });
      const fill = async () => {
        // etcd counts only what it has committed to its file, which it does every 100 ms.
        for (let i = 0; i < 10_000; i++) {
          await own.kv.put({ key: Buffer.from(`k${i}`), value: Buffer.alloc(10_000) });
        }
      };
      await expect(fill()).rejects.toThrow('database space exceeded');
      await full.reset();
      await own.kv.put({ key: Buffer.from('a') });
      expect(await contents(own)).toEqual({ a: '' });
      own.close();
      await full.stop();
    });
  });

  describe('rollback', () => {
    it('needs a checkpoint', async () => {
      const other = await startEtcd();
      await expect(other.rollback()).rejects.toThrow('there is no checkpoint');
      await other.stop();
    });

    it.each(['', ' and a compaction'])('repeatedly undoes changes%s', async (compaction) => {
      const { ID } = await client.lease.grant({ TTL: 60 });
      await put('leased', 'x', ID);
      await put('changed', '1');
      await put('deleted', '2');
      await put('kept', '3');
      const before = await contents();
      const kept = await client.kv.range({ key: Buffer.from('kept') });
      await etcd.checkpoint();
      for (let round = 0; round < 3; round++) {
        await put('changed', '9');
        await put('new', '9');
        await remove('deleted');
        await client.lease.revoke(ID);
        const extra = await client.lease.grant({ TTL: 60 });
        await put('other', '9', extra.ID);
        if (compaction !== '') await etcd.compact();
        await etcd.rollback();
        expect(await contents()).toEqual(before);
        const { kvs } = await client.kv.range({ key: Buffer.from('changed') });
        expect(kvs[0]).toMatchObject({ version: 1 });
        const { leases } = await client.lease.list();
        expect(leases).toEqual([{ ID }]);
        expect((await client.lease.timeToLive({ ID, keys: true })).keys).toEqual([
          Buffer.from('leased'),
        ]);
      }
      expect((await client.kv.range({ key: Buffer.from('kept') })).kvs).toEqual(kept.kvs);
    });

    it('works after a disk-backed server was restarted', async () => {
      const other = await startEtcd({ storage: 'disk' });
      const own = new Client({ endpoints: [other.endpoint] });
      await own.kv.put({ key: Buffer.from('a'), value: Buffer.from('1') });
      await other.checkpoint();
      await other.restart();
      await own.kv.put({ key: Buffer.from('a'), value: Buffer.from('2') });
      await other.compact();
      await other.rollback();
      expect(await contents(own)).toEqual({ a: '1' });
      own.close();
      await other.stop();
    });

    it('restores the order in which keys were created', async () => {
      const keys = Array.from({ length: 40 }, (_, at) => `lock/${(at * 7) % 40}`);
      for (const key of keys) await put(key, '');
      await etcd.checkpoint();
      await etcd.reset();
      await etcd.rollback();
      const kvs = (await client.list('lock/')).toSorted(
        (a, b) => a.createRevision - b.createRevision,
      );
      expect(kvs.map(({ key }) => `${key}`)).toEqual(keys);
    });

    it('restores keys although the database has become full', async () => {
      const full = await started(startEtcd({ flags: ['--quota-backend-bytes=100000'] }));
      const own = clientOf(full);
      await own.put('a', '1', { lease: (await own.lease.grant({ TTL: 600 })).ID });
      await full.checkpoint();
      await full.fault('expire-leases');
      const fill = async () => {
        for (let i = 0; i < 10_000; i++) await own.put(`k${i}`, Buffer.alloc(10_000));
      };
      await expect(fill()).rejects.toThrow('database space exceeded');
      await full.rollback();
      expect(await contents(own)).toEqual({ a: '1' });
      await own.put('b', '2');
    });

    it('restores the roles of users, and the password of the login', async () => {
      const other = await started(startEtcd({ auth: true, flags: [CHEAP_HASHES] }));
      const { auth } = clientOf(other);
      await auth.userAdd({ name: 'reader', password: 'secret' });
      await auth.roleAdd('reading');
      await auth.userGrantRole('reader', 'reading');
      await other.checkpoint();
      await auth.userGrantRole('reader', 'root');
      await auth.roleDelete('reading');
      await auth.userAdd({ name: 'new', password: 'secret' });
      await auth.userChangePassword('root', 'forgotten');
      await other.rollback();
      const after = clientOf(other).auth;
      expect((await after.userList()).users).toEqual(['reader', 'root']);
      expect((await after.userGet('reader')).roles).toEqual(['reading']);
      await clientOf(other, { user: 'reader', password: 'secret' }).authenticate();
    });

    it('restores users with their passwords', async () => {
      await client.auth.userAdd({ name: 'root', password: 'secret' });
      await client.auth.userGrantRole('root', 'root');
      await client.auth.enable();
      await etcd.checkpoint();
      await etcd.reset();
      if (minor === 4) {
        await put('later', '');
        await expect(etcd.rollback()).rejects.toThrow(
          'the earlier password of the user "root"; "restore"',
        );
        expect(await contents()).toEqual({ later: '' });
        await etcd.fault('restore');
      } else {
        await etcd.rollback();
      }
      const credentials = { user: 'root', password: 'secret' };
      const root = new Client({ endpoints: [etcd.endpoint], ...credentials });
      expect((await root.auth.userList()).users).toEqual(['root']);
      root.close();
      await expect(contents()).rejects.toThrow('user name is empty');
    });
  });

  it('`compact` ends open watches with a compaction error', async () => {
    const watcher = client.watch.watch(ALL);
    await watcher.established;
    await put('a', '1');
    await etcd.compact();
    let last: unknown;
    for await (const { canceled, error } of watcher) if (canceled) last = error;
    expect(last).toMatchObject({ reason: 'Compacted' });
    await etcd.compact();
  });

  it('resets, compacts and rolls back a cluster', async () => {
    const cluster = await startCluster();
    const own = new Client({ endpoints: cluster.endpoints.slice(1) });
    await own.kv.put({ key: Buffer.from('a'), value: Buffer.from('1') });
    await cluster.checkpoint();
    await cluster.reset();
    expect(await contents(own)).toEqual({});
    await cluster.compact();
    await cluster.rollback();
    expect(await contents(own)).toEqual({ a: '1' });
    own.close();
    await cluster.stop();
  });
});
