import {
  DeleteRangeRequest,
  type ResponseHeader,
  type TxnResponse,
} from '../proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../proto/gen/mvccpb/kv.js';
import {
  contenderKey,
  contenderPrefix,
  createRevisionIs,
  getOperation,
  putOperation,
  waitForTurn,
} from './contender.js';
import { ElectionError } from './leader.js';
import type { RecipeOptions, RecipeStore } from './store.js';

/** The message of a campaign whose key was deleted while it waited. */
export const CANDIDACY_LOST = 'election: session is expired';

/** The key of an election's winner. */
export interface Leadership {
  readonly key: Buffer;
  /** Revision at which the key was created. */
  readonly createRevision: number;
}

/** An election in which leases compete (etcd: client/v3/concurrency/election.go). */
export class LeaseElection {
  readonly lease: bigint;
  /** The key of this lease. */
  readonly key: Buffer;
  readonly #store: RecipeStore;
  readonly #prefix: Buffer;
  /** Revision at which the key was created; undefined while the lease is not a candidate. */
  #createRevision: number | undefined;
  #header: ResponseHeader | undefined;

  /** @param won the leader's key if the election was already won, for example in another call */
  constructor(store: RecipeStore, lease: bigint, name: Buffer, won?: Leadership) {
    this.#store = store;
    this.lease = lease;
    this.#prefix = contenderPrefix(name);
    this.key = won?.key ?? contenderKey(this.#prefix, lease);
    this.#createRevision = won?.createRevision;
  }

  /** Revision at which the key was created; 0 while the lease is not a candidate. */
  get createRevision(): number {
    return this.#createRevision ?? 0;
  }

  /**
   * Header of the last successful operation. After a campaign, this is the header of the response
   * that created or found the key.
   */
  get header(): ResponseHeader | undefined {
    return this.#header;
  }

  /**
   * Becomes a candidate with `value` and waits until elected. If the wait is cancelled, the
   * candidacy is withdrawn.
   * @throws RpcError Canceled when `options.signal` is aborted; ElectionError `election: session is
   *   expired` as soon as the candidate's key is deleted, or `election: not leader` if the key of
   *   an earlier candidacy is deleted before its value is replaced
   */
  async campaign(value: Buffer, options: RecipeOptions = {}): Promise<void> {
    const { lease, key } = this;
    const response = await this.#store.txn(
      {
        compare: [createRevisionIs(key, 0)],
        success: [putOperation({ key, value, lease })],
        failure: [getOperation({ key })],
      },
      options,
    );
    const seenRevision = response.header?.revision ?? 0;
    const [existing] = response.succeeded ? [] : keysOf(response);
    const createRevision = existing?.createRevision ?? seenRevision;
    this.#createRevision = createRevision;
    if (existing !== undefined && !existing.value.equals(value)) {
      await this.#reproclaim(value, options);
    }
    try {
      const contender = { prefix: this.#prefix, key, createRevision, seenRevision };
      const own = await waitForTurn(this.#store, contender, options);
      if (own === undefined) throw new ElectionError(CANDIDACY_LOST);
    } catch (error) {
      if (options.signal?.aborted) await this.resign();
      this.#createRevision = undefined;
      throw error;
    }
    this.#header = response.header;
  }

  /**
   * Replaces the leader's value.
   * @throws ElectionError `election: not leader`
   */
  async proclaim(value: Buffer, options: RecipeOptions = {}): Promise<void> {
    const { lease, key } = this;
    // Fail early: a compare with revision 0 would succeed for a missing key, and the put would then
    // create the key.
    if (this.#createRevision === undefined) throw notLeader();
    const response = await this.#store.txn(
      {
        compare: [createRevisionIs(key, this.#createRevision)],
        success: [putOperation({ key, value, lease })],
      },
      options,
    );
    if (!response.succeeded) {
      this.#createRevision = undefined;
      throw notLeader();
    }
    this.#header = response.header;
  }

  /**
   * Gives up the leadership or the candidacy by deleting the key. Does nothing if the lease is not
   * a candidate.
   */
  async resign(options: RecipeOptions = {}): Promise<void> {
    if (this.#createRevision === undefined) return;
    const value = DeleteRangeRequest.create({ key: this.key });
    const response = await this.#store.txn(
      {
        compare: [createRevisionIs(this.key, this.#createRevision)],
        success: [{ request: { $case: 'requestDeleteRange', value } }],
      },
      options,
    );
    this.#header = response.header;
    this.#createRevision = undefined;
  }

  /**
   * Replaces the value of a lease that is already a candidate. Withdraws the candidacy if this
   * fails.
   */
  async #reproclaim(value: Buffer, options: RecipeOptions): Promise<void> {
    try {
      await this.proclaim(value, options);
    } catch (error) {
      await this.resign();
      throw error;
    }
  }
}

/** Returns the keys read by a transaction that has only one operation. */
function keysOf({ responses }: TxnResponse): readonly KeyValue[] {
  const response = responses[0]?.response;
  return response?.$case === 'responseRange' ? response.value.kvs : [];
}

function notLeader(): ElectionError {
  return new ElectionError('election: not leader');
}
