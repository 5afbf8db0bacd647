import type { RangeResponse, ResponseHeader, TxnResponse } from '../proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../proto/gen/mvccpb/kv.js';
import {
  contenderKey,
  contenderPrefix,
  createRevisionIs,
  getOperation,
  oldestUnder,
  putOperation,
  waitForTurn,
} from './contender.js';
import type { RecipeOptions, RecipeStore } from './store.js';

/** A lock could not be acquired or released. */
export class LockError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'LockError';
  }
}

/**
 * A lock for which all leases that use the same name compete (etcd:
 * client/v3/concurrency/mutex.go).
 */
export class LeaseLock {
  readonly lease: bigint;
  /** The key of this lease. */
  readonly key: Buffer;
  readonly #store: RecipeStore;
  readonly #prefix: Buffer;
  #revision = 0;
  #ownedHeader: ResponseHeader | undefined;

  constructor(store: RecipeStore, lease: bigint, name: Buffer) {
    this.#store = store;
    this.lease = lease;
    this.#prefix = contenderPrefix(name);
    this.key = contenderKey(this.#prefix, lease);
  }

  /** Revision at which the key was created; 0 if there is no key. */
  get createRevision(): number {
    return this.#revision;
  }

  /** Header of the response that showed that this lease holds the lock. */
  get header(): ResponseHeader | undefined {
    return this.#ownedHeader;
  }

  /**
   * Acquires the lock. Waits until the keys of all earlier leases are deleted. If the wait fails,
   * deletes the key of this lease.
   * @throws LockError `mutex: session is expired` as soon as the key of this lease is deleted;
   *   RpcError Canceled when the signal is aborted
   */
  async acquire(options: RecipeOptions = {}): Promise<void> {
    const { response, owner } = await this.#enlist(options);
    if (this.#isOurs(owner)) {
      this.#ownedHeader = response.header;
      return;
    }
    const own = await this.#waitForTurn(response.header?.revision ?? 0, options);
    if (own === undefined) throw new LockError('mutex: session is expired');
    this.#ownedHeader = own.header;
  }

  /**
   * Acquires the lock if nobody holds it.
   * @throws LockError `mutex: Locked by another session`
   */
  async tryAcquire(options: RecipeOptions = {}): Promise<void> {
    const { response, owner } = await this.#enlist(options);
    if (this.#isOurs(owner)) {
      this.#ownedHeader = response.header;
      return;
    }
    await this.#removeKey();
    throw new LockError('mutex: Locked by another session');
  }

  /** @throws LockError `mutex: lock has already been released` */
  async release(options: RecipeOptions = {}): Promise<void> {
    if (this.#revision === 0) throw new LockError('mutex: lock has already been released');
    await this.#removeKey(options);
  }

  /**
   * Creates the key of this lease if it does not exist, and reads the oldest key, whose lease holds
   * the lock.
   */
  async #enlist(
    options: RecipeOptions,
  ): Promise<{ response: TxnResponse; owner: KeyValue | undefined }> {
    const getOwner = getOperation(oldestUnder(this.#prefix));
    const response = await this.#store.txn(
      {
        compare: [createRevisionIs(this.key, 0)],
        success: [putOperation({ key: this.key, lease: this.lease }), getOwner],
        failure: [getOperation({ key: this.key }), getOwner],
      },
      options,
    );
    const [own, oldest] = response.responses;
    this.#revision = response.header?.revision ?? 0;
    if (!response.succeeded && own?.response?.$case === 'responseRange') {
      this.#revision = own.response.value.kvs[0]?.createRevision ?? 0;
    }
    const owner =
      oldest?.response?.$case === 'responseRange' ? oldest.response.value.kvs[0] : undefined;
    return { response, owner };
  }

  /** Returns undefined if the key of this lease is deleted before its turn. */
  async #waitForTurn(
    seenRevision: number,
    options: RecipeOptions,
  ): Promise<RangeResponse | undefined> {
    const contender = { prefix: this.#prefix, key: this.key, createRevision: this.#revision };
    try {
      return await waitForTurn(this.#store, { ...contender, seenRevision }, options);
    } catch (error) {
      // Report why the wait failed, not that the deletion failed; the key is deleted when the lease
      // expires.
      await this.#removeKey().catch(() => undefined);
      throw error;
    }
  }

  #isOurs(owner: KeyValue | undefined): boolean {
    return owner === undefined || owner.createRevision === this.#revision;
  }

  async #removeKey(options: RecipeOptions = {}): Promise<void> {
    await this.#store.deleteRange({ key: this.key }, options);
    this.#revision = 0;
    this.#ownedHeader = undefined;
  }
}
