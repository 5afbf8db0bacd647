import * as fc from 'fast-check';
import { finish } from '../../../src/base/steps.js';
import type { Client } from '../../../src/client/client.js';
import { requestOf } from '../../../src/client/request-fields.js';
import { applyDeleteRange } from '../../../src/member/apply/kv/delete-range.js';
import { encodeTxnResult } from '../../../src/member/apply/kv/encode-txn.js';
import { applyPut } from '../../../src/member/apply/kv/put.js';
import { executeRange } from '../../../src/member/apply/kv/range.js';
import { applyTxn } from '../../../src/member/apply/kv/txn.js';
import { checkTxnRequest } from '../../../src/member/apply/kv/validate.js';
import {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RangeResponse,
  ResponseHeader,
  TxnRequest,
  TxnResponse,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import { encodeRangeResponse } from '../../../src/protocol/proto/hot/range.js';
import { backendImageSource } from '../../../src/storage/bbolt/backend-image.js';
import { planImage, writeImage } from '../../../src/storage/bbolt/image.js';
import { DatabaseSource } from '../../../src/tools/sources/database-source.js';
import { openTestStore, TestLeases, type TestStore } from '../../storage/mvcc/support.js';
import { KeyspaceModel, type ModelChange, type ModelEvent } from '../../support/keyspace-model.js';
import { withFile } from '../files/support.js';

/**
 * One step of a random history: a transaction, or a compaction at the current revision minus
 * `kept`.
 */
export type Step = { readonly changes: readonly ModelChange[] } | { readonly kept: number };

const KEYS = ['a', 'b', 'p/', 'p/1', 'p/1/x', 'p/2', 'p/\u0000', 'p/\u00ff', 'q', '\u00ff'];

/** The leases that exist. */
const LEASES = [7n];

export const anyKey = fc.constantFrom(...KEYS);
const anyPut = fc.record({
  kind: fc.constant('put' as const),
  key: anyKey,
  value: fc.constantFrom('', '1', '2', 'long '.repeat(20)),
  lease: fc.constantFrom(0n, 0n, 7n),
});
const anyDeletion = fc.record({ kind: fc.constant('delete' as const), key: anyKey });
const anyChange: fc.Arbitrary<ModelChange> = fc.oneof(
  { weight: 3, arbitrary: anyPut },
  { weight: 1, arbitrary: anyDeletion },
);
const anyTransaction = fc.record({
  changes: fc.uniqueArray(anyChange, { minLength: 1, maxLength: 3, selector: ({ key }) => key }),
});
const anyStep: fc.Arbitrary<Step> = fc.oneof(
  { weight: 12, arbitrary: anyTransaction },
  { weight: 1, arbitrary: fc.record({ kept: fc.nat({ max: 10 }) }) },
);
export const anyHistory = fc.array(anyStep, { maxLength: 30 });

/** A member's store and a simple model of that store, without Raft or a network. */
export class World {
  readonly model = new KeyspaceModel();
  /** The live keys after each revision. */
  readonly states = new Map<number, ReadonlyMap<string, KeyValue>>([[1, new Map()]]);
  readonly events = new Map<number, readonly ModelEvent[]>();
  readonly #opened: TestStore;

  private constructor(opened: TestStore) {
    this.#opened = opened;
  }

  static async play(steps: readonly Step[]): Promise<World> {
    const world = new World(await openTestStore({ leases: new TestLeases(LEASES) }));
    for (const step of steps) {
      if ('kept' in step) await world.#compact(step.kept);
      else world.apply(step.changes);
    }
    return world;
  }

  get revision(): number {
    return this.model.currentRevision;
  }

  /** The oldest revision that can be read. */
  get oldest(): number {
    return Math.max(1, this.model.compactRevision);
  }

  /** Makes the changes of one transaction. Deletions of missing keys have no effect. */
  apply(changes: readonly ModelChange[]): void {
    const effective = changes.filter(({ kind, key }) => kind === 'put' || this.model.live.has(key));
    if (effective.length === 0) return;
    const transaction = this.#opened.store.write();
    for (const change of effective) {
      const key = Buffer.from(change.key, 'latin1');
      if (change.kind === 'delete') transaction.deleteRange(change.key, '');
      else transaction.put(key, Buffer.from(change.value, 'latin1'), change.lease);
    }
    transaction.end();
    const events = this.model.apply(effective);
    this.events.set(this.revision, events);
    this.states.set(this.revision, new Map(this.model.live));
  }

  async #compact(kept: number): Promise<void> {
    const revision = this.revision - kept;
    if (revision <= Math.max(1, this.model.compactRevision)) return;
    await this.#opened.store.compact(revision);
    this.model.compact(revision);
  }

  /** Opens a database file with the current contents of the store. */
  async source(): Promise<DatabaseSource> {
    const snapshot = await this.#opened.backend.snapshot();
    const image = backendImageSource(snapshot);
    const planning = planImage(image);
    let step = planning.next();
    while (!step.done) step = planning.next();
    const fs = await withFile(Buffer.concat([...writeImage(image, step.value)]));
    snapshot.close();
    await fs.makeDirectory('/temporary');
    return DatabaseSource.open({ fs, path: '/db', temporary: '/temporary' });
  }

  /** The KV methods of a client, served directly by the store. */
  get kv(): Pick<Client['kv'], 'range' | 'txn' | 'put' | 'deleteRange'> {
    const { store } = this.#opened;
    const header = (revision: number) => ResponseHeader.create({ revision });
    const encoded = (revision: number) => ResponseHeader.encode(header(revision)).finish();
    return {
      range: async (request) => {
        const found = executeRange(
          store.reader,
          RangeRequest.create(requestOf<RangeRequest>(request)),
        );
        const { revision, keyValues, more, count } = found;
        return RangeResponse.decode(encodeRangeResponse(encoded(revision), keyValues, more, count));
      },
      put: async (request) => {
        const { revision } = applyPut(store, PutRequest.create(requestOf<PutRequest>(request)));
        return { header: header(revision), prevKv: undefined };
      },
      deleteRange: async (request) => {
        const result = finish(
          applyDeleteRange(
            store,
            DeleteRangeRequest.create(requestOf<DeleteRangeRequest>(request)),
          ),
        );
        return { header: header(result.revision), deleted: result.deleted, prevKvs: [] };
      },
      txn: async (request) => {
        const complete = TxnRequest.create(request);
        checkTxnRequest(complete, 128);
        const result = finish(applyTxn(store, complete, true));
        return TxnResponse.decode(encodeTxnResult(encoded(result.revision), result));
      },
    };
  }

  get lease(): Pick<Client['lease'], 'timeToLive'> {
    return {
      timeToLive: async ({ ID = 0n }) => {
        const TTL = LEASES.includes(ID) ? 10 : -1;
        return { header: undefined, ID, TTL, grantedTTL: Math.max(0, TTL), keys: [] };
      },
    };
  }

  /** Returns the live keys of the store. */
  async live(): Promise<Map<string, KeyValue>> {
    const all = Buffer.from([0]);
    const { kvs } = await this.kv.range({ key: all, rangeEnd: all });
    return new Map(kvs.map((keyValue) => [keyValue.key.toString('latin1'), keyValue]));
  }

  close(): Promise<void> {
    return this.#opened.close();
  }
}
