import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { GrpcCode } from '../../src/protocol/proto/errors.js';
import type { LeaderKey } from '../../src/protocol/proto/gen/v3electionpb/election.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { startEtcd } from '../../src/testing.js';
import { failureOf, GrpcClient, type WireError } from '../support/grpc-client.js';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { isRealSince } from '../support/real-programs.js';
import { until } from '../support/until.js';

interface Server {
  readonly endpoint: string;
  stop(): Promise<void>;
}

const { lock, election } = SERVICES;

const bytes = (text: string): Buffer => Buffer.from(text);
const unknown = (message: string) => ({ code: GrpcCode.Unknown, message });

/** Both servers run the same tests, because they must behave alike. */
describe.each([
  {
    name: 'our server',
    isInstalled: true,
    checksOwnKey: true,
    start: (): Promise<Server> => startEtcd(),
  },
  {
    name: 'a real etcd',
    isInstalled: hasRealEtcd,
    checksOwnKey: isRealSince(5),
    start: (): Promise<Server> => startRealEtcd(),
  },
])('on $name', ({ isInstalled, checksOwnKey, start }) => {
  describe.skipIf(!isInstalled)('locks and elections', () => {
    let server: Server;
    let client: Client;
    let grpc: GrpcClient;

    beforeAll(async () => {
      server = await start();
      client = new Client({ endpoints: [server.endpoint] });
      grpc = new GrpcClient(server.endpoint);
    });

    afterAll(async () => {
      grpc?.close();
      client?.close();
      await server?.stop();
    });

    const newLease = async (): Promise<bigint> => (await client.lease.grant({ TTL: 60 })).ID;

    const keysUnder = async (name: string): Promise<string[]> => {
      const range = { key: bytes(`${name}/`), rangeEnd: bytes(`${name}0`) };
      return (await client.kv.range(range)).kvs.map(({ key }) => key.toString());
    };

    const contenders = (name: string, count: number): Promise<void> =>
      until(
        `${count} keys are under ${name}`,
        async () => (await keysUnder(name)).length === count,
      );

    const campaign = async (name: string, value: string, lease: bigint): Promise<LeaderKey> => {
      const request = { name: bytes(name), value: bytes(value), lease };
      const { leader } = await grpc.unary(election.campaign, request);
      if (leader === undefined) throw new Error('a campaign without a leader');
      return leader;
    };

    describe('lock', () => {
      const acquire = (name: string, lease: bigint, signal?: AbortSignal) =>
        grpc.unary(lock.lock, { name: bytes(name), lease }, signal);

      it('passes from one holder to the next', async () => {
        const [first, second] = [await newLease(), await newLease()];
        const held = await acquire('x1', first);
        expect(held.key.toString()).toBe(`x1/${first.toString(16)}`);
        let taken = false;
        const waiting = acquire('x1', second).then((response) => {
          taken = true;
          return response;
        });
        await contenders('x1', 2);
        expect(taken).toBe(false);
        const unlocked = await grpc.unary(lock.unlock, { key: held.key });
        const next = await waiting;
        expect(next.key.toString()).toBe(`x1/${second.toString(16)}`);
        const revisions = [held, unlocked, next].map(({ header }) => header?.revision ?? 0);
        expect(revisions[1]).toBe((revisions[0] ?? 0) + 2);
        expect(revisions[2]).toBe(revisions[1]);
        expect(await keysUnder('x1')).toEqual([next.key.toString()]);
      });

      it('has one key if the same lease requests it twice', async () => {
        const lease = await newLease();
        const first = await acquire('twice', lease);
        const second = await acquire('twice', lease);
        expect(second.key).toEqual(first.key);
        expect(second.header?.revision).toBe(first.header?.revision);
      });

      it('creates a lease of 60 s if the request names no lease', async () => {
        const { key } = await acquire('leaseless', 0n);
        const [row] = (await client.kv.range({ key })).kvs;
        expect(key.toString()).toBe(`leaseless/${row?.lease.toString(16)}`);
        const { grantedTTL } = await client.lease.timeToLive({ ID: row?.lease ?? 0n });
        expect(grantedTTL).toBe(60);
      });

      it('deletes the key of a waiting call that is cancelled', async () => {
        const held = await acquire('impatient', await newLease());
        const abort = new AbortController();
        const waiting = failureOf(acquire('impatient', await newLease(), abort.signal));
        await contenders('impatient', 2);
        abort.abort();
        expect((await waiting).code).toBe(GrpcCode.Canceled);
        await contenders('impatient', 1);
        expect(await keysUnder('impatient')).toEqual([held.key.toString()]);
      });

      it('is not acquired by a waiter whose lease is gone', async () => {
        const [holder, waiter] = [await newLease(), await newLease()];
        const held = await acquire('x3', holder);
        const outcome = acquire('x3', waiter).catch((error: WireError) => error);
        await contenders('x3', 2);
        await client.lease.revoke(waiter);
        await grpc.unary(lock.unlock, { key: held.key });
        // Since 3.5, etcd checks the waiter's own key again. Older releases reported that the lock
        // was acquired.
        const expected = checksOwnKey
          ? unknown('mutex: session is expired')
          : { key: bytes(`x3/${waiter.toString(16)}`) };
        expect(await outcome).toMatchObject(expected);
      });

      it('has at most one holder among many contenders', async () => {
        let holders = 0;
        let turns = 0;
        const contend = async (): Promise<void> => {
          const { key } = await acquire('crowd', await newLease());
          holders++;
          turns++;
          expect(holders).toBe(1);
          await client.kv.range({ key });
          holders--;
          await grpc.unary(lock.unlock, { key });
        };
        await Promise.all(Array.from({ length: 20 }, contend));
        expect(turns).toBe(20);
        expect(await keysUnder('crowd')).toEqual([]);
      });

      it('reports errors with etcd’s text and the code Unknown', async () => {
        expect(await failureOf(acquire('nobody', 77n))).toEqual(
          unknown('etcdserver: requested lease not found'),
        );
        expect(await failureOf(grpc.unary(lock.unlock, {}))).toEqual(
          unknown('etcdserver: key is not provided'),
        );
        // Unlocking a key that is not locked is not an error.
        const { header } = await grpc.unary(lock.unlock, { key: bytes('nothing/1') });
        expect(header?.revision).toBeGreaterThan(0);
      });
    });

    describe('election', () => {
      it('lets the leader campaign again, and passes to the next candidate when it resigns', async () => {
        const [first, second] = [await newLease(), await newLease()];
        const leader = await campaign('test', 'abc', first);
        expect(await campaign('test', 'def', first)).toEqual(leader);
        expect(leader.key.toString()).toBe(`test/${first.toString(16)}`);
        expect([leader.name.toString(), leader.lease]).toEqual(['test', first]);
        // A key that merely starts with the same letters does not belong to the election.
        await client.kv.put({ key: bytes('testa'), value: bytes('no contender') });
        const shown = await grpc.unary(election.leader, { name: bytes('test') });
        expect(shown.kv?.value.toString()).toBe('def');
        expect(shown.kv?.createRevision).toBe(leader.rev);
        const waiting = campaign('test', 'ghi', second);
        await contenders('test', 2);
        await grpc.unary(election.resign, { leader });
        const next = await waiting;
        expect(next.lease).toBe(second);
        expect(next.rev).toBeGreaterThan(leader.rev);
      });

      it('refuses proclamations after a resignation', async () => {
        const lease = await newLease();
        const leader = await campaign('x4', 'one', lease);
        const proclaimed = await grpc.unary(election.proclaim, { leader, value: bytes('two') });
        expect(proclaimed.header?.revision).toBe(leader.rev + 1);
        const shown = await grpc.unary(election.leader, { name: bytes('x4') });
        expect(shown.kv?.value.toString()).toBe('two');
        expect(shown.kv?.lease).toBe(lease);
        await grpc.unary(election.resign, { leader });
        expect(await failureOf(grpc.unary(election.proclaim, { leader }))).toEqual(
          unknown('election: not leader'),
        );
        // A former leader may still resign.
        await grpc.unary(election.resign, { leader });
        expect(await failureOf(grpc.unary(election.leader, { name: bytes('x4') }))).toEqual(
          unknown('election: no leader'),
        );
      });

      it('requires the field `leader`', async () => {
        const missing = unknown('"leader" field must be provided');
        expect(await failureOf(grpc.unary(election.proclaim, {}))).toEqual(missing);
        expect(await failureOf(grpc.unary(election.resign, {}))).toEqual(missing);
      });

      it('removes a candidate whose call is cancelled', async () => {
        const leader = await campaign('given-up', 'one', await newLease());
        const abort = new AbortController();
        const request = { name: bytes('given-up'), lease: await newLease() };
        const waiting = failureOf(grpc.unary(election.campaign, request, abort.signal));
        await contenders('given-up', 2);
        abort.abort();
        expect((await waiting).code).toBe(GrpcCode.Canceled);
        await contenders('given-up', 1);
        expect(await keysUnder('given-up')).toEqual([leader.key.toString()]);
      });

      it('reports its leaders to observers', async () => {
        const [first, second] = [await newLease(), await newLease()];
        const stream = grpc.serverStream(election.observe, { name: bytes('seen') });
        const closed = new Promise((resolve) => stream.once('error', resolve));
        const observed = stream[Symbol.asyncIterator]();
        const next = async () => {
          const { value } = await observed.next();
          return { value: value?.kv?.value.toString(), revision: value?.header?.revision };
        };
        const firstSeen = next();
        const leader = await campaign('seen', 'one', first);
        expect(await firstSeen).toEqual({ value: 'one', revision: leader.rev });
        await grpc.unary(election.proclaim, { leader, value: bytes('two') });
        expect(await next()).toEqual({ value: 'two', revision: leader.rev + 1 });
        const successor = campaign('seen', 'three', second);
        await contenders('seen', 2);
        await grpc.unary(election.resign, { leader });
        expect((await next()).value).toBe('three');
        await successor;
        stream.cancel();
        await closed;
      });

      it('sends every proclamation even to a slow observer', async () => {
        const leader = await campaign('busy', '0', await newLease());
        const stream = grpc.serverStream(election.observe, { name: bytes('busy') });
        const closed = new Promise((resolve) => stream.once('error', resolve));
        const observed = stream[Symbol.asyncIterator]();
        const seen = [(await observed.next()).value?.kv?.value.toString()];
        const wanted = Array.from({ length: 100 }, (_, index) => String(index));
        for (const value of wanted.slice(1)) {
          await grpc.unary(election.proclaim, { leader, value: bytes(value) });
        }
        while (seen.length < wanted.length) {
          seen.push((await observed.next()).value?.kv?.value.toString());
        }
        expect(seen).toEqual(wanted);
        stream.cancel();
        await closed;
      });

      it('reports a leader whose key is older than the compacted revision', async () => {
        await campaign('old', 'still here', await newLease());
        await client.kv.put({ key: bytes('x') });
        const { header } = await client.kv.put({ key: bytes('x') });
        await client.kv.compact({ revision: header?.revision ?? 0 });
        const stream = grpc.serverStream(election.observe, { name: bytes('old') });
        const closed = new Promise((resolve) => stream.once('error', resolve));
        const { value } = await stream[Symbol.asyncIterator]().next();
        expect(value?.kv?.value.toString()).toBe('still here');
        stream.cancel();
        await closed;
      });
    });
  });
});

describe('a server that stops', () => {
  it('ends calls that wait for a lock or observe an election', async () => {
    const server = await startEtcd();
    const grpc = new GrpcClient(server.endpoint);
    try {
      const name = bytes('busy');
      await grpc.unary(lock.lock, { name });
      const waiting = failureOf(grpc.unary(lock.lock, { name }));
      const stream = grpc.serverStream(election.observe, { name });
      const closed = new Promise((resolve) => {
        stream.once('error', ({ code }: { code?: number }) => resolve(code));
      });
      // The holder of the lock is also the leader of this election, because both use the same keys.
      await new Promise((resolve) => stream.once('data', resolve));
      await server.stop();
      expect(await waiting).toEqual({
        code: GrpcCode.Unavailable,
        message: 'etcdserver: server stopped',
      });
      expect(await closed).toBe(GrpcCode.Unavailable);
    } finally {
      grpc.close();
      await server.stop();
    }
  });
});
