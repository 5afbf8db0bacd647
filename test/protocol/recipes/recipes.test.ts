import { describe, expect, it } from 'vitest';
import { etcdError, GrpcCode, RpcError } from '../../../src/protocol/proto/errors.js';
import {
  RangeResponse,
  ResponseHeader,
  TxnResponse,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { LeaseElection } from '../../../src/protocol/recipes/election.js';
import { observeLeaders } from '../../../src/protocol/recipes/leader.js';
import { LeaseLock } from '../../../src/protocol/recipes/lock.js';
import type { RecipeStore, WatchedEvents } from '../../../src/protocol/recipes/store.js';

const NAME = Buffer.from('name');
const OTHER = KeyValue.create({ key: Buffer.from('name/1'), createRevision: 3, modRevision: 3 });
const HEADER = ResponseHeader.create({ revision: 9 });

/** A store in which another client's key comes first. The store records all deletions. */
class OccupiedStore implements RecipeStore {
  readonly deleted: string[] = [];
  txns = 0;
  updates: () => AsyncIterable<WatchedEvents> = () => none();
  deleteFails = false;

  async range(): Promise<RangeResponse> {
    return RangeResponse.create({ header: HEADER, kvs: [OTHER] });
  }

  async deleteRange({ key }: { readonly key?: Buffer }) {
    this.deleted.push(String(key));
    if (this.deleteFails) throw new Error('no quorum');
    return { header: HEADER, deleted: 1, prevKvs: [] };
  }

  async txn(): Promise<TxnResponse> {
    this.txns++;
    const value = RangeResponse.create({ kvs: [OTHER] });
    return TxnResponse.create({
      header: HEADER,
      succeeded: true,
      responses: [{ response: undefined }, { response: { $case: 'responseRange', value } }],
    });
  }

  watch(): AsyncIterable<WatchedEvents> {
    return this.updates();
  }
}

async function* none(): AsyncGenerator<WatchedEvents> {}

// biome-ignore lint/correctness/useYield: a watch that fails before it yields anything
async function* failing(error = new Error('compacted')): AsyncGenerator<WatchedEvents> {
  throw error;
}

describe('a lock whose wait fails', () => {
  it('deletes its key and reports why the wait failed', async () => {
    const store = new OccupiedStore();
    store.updates = failing;
    await expect(new LeaseLock(store, 0xabn, NAME).acquire()).rejects.toThrow('compacted');
    expect(store.deleted).toEqual(['name/ab']);
  });

  it('reports why the wait failed even if the key cannot be deleted', async () => {
    const store = new OccupiedStore();
    store.updates = failing;
    store.deleteFails = true;
    await expect(new LeaseLock(store, 0xabn, NAME).acquire()).rejects.toThrow('compacted');
  });

  it('distinguishes between an ended watch and a cancelled wait', async () => {
    const store = new OccupiedStore();
    await expect(new LeaseLock(store, 1n, NAME).acquire()).rejects.toThrow(
      'lost watcher waiting for delete',
    );
    const signal = AbortSignal.abort();
    await expect(new LeaseLock(store, 1n, NAME).acquire({ signal })).rejects.toThrow(
      'context canceled',
    );
  });
});

it('a lock reads the keys again if its watch has missed compacted revisions', async () => {
  const store = new OccupiedStore();
  store.updates = () => failing(etcdError('Compacted'));
  // In this store, the key of the waiter is gone when it is read again.
  await expect(new LeaseLock(store, 1n, NAME).acquire()).rejects.toThrow('session is expired');
});

describe('an election', () => {
  it('keeps the key of a candidate whose wait failed, and deletes the key of a candidate that gave up', async () => {
    const store = new OccupiedStore();
    store.updates = failing;
    const election = new LeaseElection(store, 1n, NAME);
    await expect(election.campaign(NAME)).rejects.toThrow('compacted');
    expect(store.txns).toBe(1);
    const signal = AbortSignal.abort();
    await expect(election.campaign(NAME, { signal })).rejects.toThrow('compacted');
    expect(store.txns).toBe(3);
  });

  it('rejects a proclamation and sends no request if the lease is not a candidate', async () => {
    const store = new OccupiedStore();
    const election = new LeaseElection(store, 1n, NAME);
    await expect(election.proclaim(NAME)).rejects.toThrow('election: not leader');
    await election.resign();
    expect(store.txns).toBe(0);
  });

  it('formats the key for a negative lease id as etcd does', () => {
    expect(new LeaseElection(new OccupiedStore(), -255n, NAME).key.toString()).toBe('name/-ff');
  });

  it('tells an observer that the cluster has lost its history', async () => {
    const store = new OccupiedStore();
    store.updates = () => failing(new RpcError(GrpcCode.DataLoss, 'gone back'));
    const leaders = observeLeaders(store, NAME);
    await leaders.next();
    await expect(leaders.next()).rejects.toThrow('gone back');
  });

  it('stops yielding leaders when a watch fails', async () => {
    const store = new OccupiedStore();
    store.updates = failing;
    const seen: string[] = [];
    for await (const { kv } of observeLeaders(store, NAME)) seen.push(kv.key.toString());
    expect(seen).toEqual(['name/1']);
  });
});
