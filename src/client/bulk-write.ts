import { isEtcdError } from '../protocol/proto/errors.js';
import {
  Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  DeleteRangeRequest,
  PutRequest,
  type RequestOp,
  TxnRequest,
  type TxnResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { CallOptions } from './caller.js';
import type { KvClient } from './kv-client.js';
import type { LeaseClient } from './lease-client.js';

/**
 * Number of writes in one transaction. etcd allows 128 operations by default, and the two levels of
 * nested transactions around each write count as three more operations.
 */
const MAX_WRITES = 125;
/** Maximum size of a request, with a margin below etcd's default of 1.5 MiB. */
const MAX_BYTES = 1.4 * 1024 * 1024;
/** Estimated size in bytes of a write without its key and value. */
const WRITE_BYTES = 100;

/** A put or a deletion of one key. */
export interface GuardedWrite {
  readonly key: Buffer;
  /** The new value and lease, or undefined to delete the key. */
  readonly content: { readonly value: Buffer; readonly lease: bigint } | undefined;
  /**
   * The key is written only if its mod_revision is at most this value. 0 means that the key must
   * not exist. If this is undefined, the key is written unconditionally.
   */
  readonly notAfter: number | undefined;
  /** Whether the key's mod_revision must equal `notAfter`, so that a deleted key stays deleted. */
  readonly isExact?: boolean | undefined;
}

/**
 * The outcome of a write: `unchanged` if the key was already in the desired state, `newer` if the
 * guard refused the write, `no-lease` if the key's lease no longer exists.
 */
export type WriteResult = 'written' | 'unchanged' | 'newer' | 'no-lease';

export interface WriteOutcome<Write extends GuardedWrite = GuardedWrite> {
  readonly write: Write;
  readonly result: WriteResult;
}

export interface BulkWriteOptions {
  readonly kv: Pick<KvClient, 'txn'>;
  readonly lease: Pick<LeaseClient, 'timeToLive'>;
  /** Whether a key whose lease is gone is written without a lease. By default it is skipped. */
  readonly dropsLostLeases?: boolean | undefined;
  /**
   * Called once for each lease that the server lacks, even in a dry run. Returns true if it has
   * granted the lease, so that the keys can be written with it.
   */
  readonly supplyLease?: ((id: bigint) => Promise<boolean>) | undefined;
  /** Whether to only determine the results, without writing anything. Default: false. */
  readonly isDryRun?: boolean | undefined;
  /** Returns the options of a call that starts now. */
  readonly callOptions?: (() => CallOptions) | undefined;
}

/**
 * Writes any number of keys in transactions that fit the limits of the server. Every write has its
 * own guard, so a key that was changed concurrently does not block the other writes. Repeating all
 * writes, for example after a lost connection, has no further effect. The exception is an unguarded
 * value above 0.7 MiB, which is written again.
 * @param writes the writes, in batches of any size
 * @yields the outcomes in the order of the writes, after each transaction
 * @throws EtcdError, CallError
 */
export async function* bulkWrite<Write extends GuardedWrite>(
  writes: AsyncIterable<readonly Write[]> | Iterable<readonly Write[]>,
  options: BulkWriteOptions,
): AsyncGenerator<WriteOutcome<Write>[]> {
  const writer = new BulkWriter(options);
  let batch: Write[] = [];
  let keys = new Set<string>();
  let bytes = 0;
  for await (const some of writes) {
    for (const write of some) {
      const key = write.key.toString('latin1');
      const size = sizeOf(write);
      // A transaction must not change a key twice.
      const isFull = batch.length === writer.limit || bytes + size > MAX_BYTES || keys.has(key);
      if (isFull && batch.length > 0) {
        yield* writer.write(batch);
        batch = [];
        keys = new Set();
        bytes = 0;
      }
      batch.push(write);
      keys.add(key);
      bytes += size;
    }
  }
  if (batch.length > 0) yield* writer.write(batch);
}

class BulkWriter {
  readonly #options: BulkWriteOptions;
  /** Maps each lease that was looked up on the server to whether it exists. */
  readonly #leases = new Map<bigint, boolean>();
  /** Number of writes in a transaction; lowered if the server allows fewer operations. */
  limit = MAX_WRITES;

  constructor(options: BulkWriteOptions) {
    this.#options = options;
  }

  async *write<Write extends GuardedWrite>(
    batch: readonly Write[],
  ): AsyncGenerator<WriteOutcome<Write>[]> {
    const { kv, callOptions, isDryRun = false } = this.#options;
    await this.#askForLeases(batch, false);
    const sent = batch.map((write) => this.#withLease(write));
    const success = sent.flatMap((write) =>
      write === undefined ? [] : [operationOf(write, isDryRun)],
    );
    const failure = isDryRun ? [] : quotaProbe(sent);
    let response: TxnResponse;
    try {
      response = await kv.txn({ success, failure }, callOptions?.());
    } catch (error) {
      if (isEtcdError(error, 'LeaseNotFound') && (await this.#askForLeases(batch, true))) {
        yield* this.write(batch);
        return;
      }
      const isTooLarge = isEtcdError(error, 'TooManyOps') || isEtcdError(error, 'RequestTooLarge');
      if (!isTooLarge || batch.length === 1) throw error;
      const half = Math.ceil(batch.length / 2);
      if (isEtcdError(error, 'TooManyOps')) this.limit = Math.min(this.limit, half);
      yield* this.write(batch.slice(0, half));
      yield* this.write(batch.slice(half));
      return;
    }
    const results = response.responses.map(resultOf);
    const outcomes: WriteOutcome<Write>[] = [];
    for (const [index, write] of batch.entries()) {
      const own = sent[index];
      let result = own === undefined ? 'no-lease' : (results.shift() ?? 'newer');
      if (result === 'newer' && own !== undefined && isLarge(own) && (await this.#isSame(own))) {
        result = 'unchanged';
      }
      outcomes.push({ write, result });
    }
    yield outcomes;
  }

  /**
   * Returns whether the key already has this content. Used for a value that is too large to be both
   * compared and written in the same transaction.
   */
  async #isSame({ key, content }: GuardedWrite): Promise<boolean> {
    const { kv, callOptions } = this.#options;
    if (content === undefined) return false;
    return (await kv.txn({ compare: hasContent(key, content) }, callOptions?.())).succeeded;
  }

  /** Returns the write as it is sent, or undefined if its lease is known to be gone. */
  #withLease(write: GuardedWrite): GuardedWrite | undefined {
    const { content } = write;
    if (content === undefined || this.#leases.get(content.lease) !== false) return write;
    if (this.#options.dropsLostLeases !== true) return undefined;
    return { ...write, content: { ...content, lease: 0n } };
  }

  /**
   * Asks the server which leases of a batch exist. Returns true if any lease is missing.
   * @param again whether to ask again about leases that existed before
   */
  async #askForLeases(batch: readonly GuardedWrite[], again: boolean): Promise<boolean> {
    const { lease, callOptions, supplyLease } = this.#options;
    const ids = new Set(batch.map(({ content }) => content?.lease ?? 0n));
    const asked = [...ids].filter((ID) => {
      const exists = this.#leases.get(ID);
      return ID !== 0n && (exists === undefined || (exists && again));
    });
    const found = await Promise.all(
      asked.map(async (ID) => {
        const { TTL } = await lease.timeToLive({ ID }, callOptions?.());
        // A lease that ends while the keys are written stays ended.
        const exists = TTL >= 0 || (!this.#leases.has(ID) && (await supplyLease?.(ID)) === true);
        this.#leases.set(ID, exists);
        return exists;
      }),
    );
    return found.includes(false);
  }
}

/**
 * Returns a put for the failure branch, which never runs because the transaction has no condition.
 * etcd 3.4 checks its quota and the alarm NOSPACE only for puts that are not nested.
 */
function quotaProbe(writes: readonly (GuardedWrite | undefined)[]): RequestOp[] {
  const key = writes.find((write) => write?.content !== undefined)?.key;
  if (key === undefined) return [];
  return [{ request: { $case: 'requestPut', value: PutRequest.create({ key }) } }];
}

function sizeOf({ key, content }: GuardedWrite): number {
  // Most values are sent twice: once in the comparison and once in the put.
  return WRITE_BYTES + 4 * key.length + 2 * (content?.value.length ?? 0);
}

/**
 * Returns a nested transaction that does nothing if the key already has the desired content.
 * Otherwise it runs a second nested transaction, which checks the guard and writes.
 */
function operationOf(write: GuardedWrite, isDryRun: boolean): RequestOp {
  const { key, content } = write;
  const change: RequestOp['request'] =
    content === undefined
      ? { $case: 'requestDeleteRange', value: DeleteRangeRequest.create({ key }) }
      : { $case: 'requestPut', value: PutRequest.create({ key, ...content }) };
  const guarded = nested({
    compare: guardOf(write),
    success: isDryRun ? [] : [{ request: change }],
  });
  return nested({ compare: isUnchanged(write), failure: [guarded] });
}

function guardOf({ key, notAfter, isExact = false }: GuardedWrite): Compare[] {
  if (notAfter === undefined) return [];
  const value = isExact ? notAfter : notAfter + 1;
  const result = isExact ? 'EQUAL' : 'LESS';
  return [compare(key, CompareTarget.MOD, { $case: 'modRevision', value }, result)];
}

/** Whether a value is too large to be sent twice in a request. */
function isLarge({ content }: GuardedWrite): boolean {
  return 2 * (content?.value.length ?? 0) > MAX_BYTES;
}

function isUnchanged(write: GuardedWrite): Compare[] {
  const { key, content } = write;
  if (content === undefined) {
    return [compare(key, CompareTarget.VERSION, { $case: 'version', value: 0 })];
  }
  // A large value cannot be compared here, so use a condition that is always false: version < 0.
  if (isLarge(write)) {
    return [compare(key, CompareTarget.VERSION, { $case: 'version', value: 0 }, 'LESS')];
  }
  return hasContent(key, content);
}

function hasContent(
  key: Buffer,
  { value, lease }: NonNullable<GuardedWrite['content']>,
): Compare[] {
  return [
    compare(key, CompareTarget.VALUE, { $case: 'value', value }),
    compare(key, CompareTarget.LEASE, { $case: 'lease', value: lease }),
  ];
}

function compare(
  key: Buffer,
  target: Compare['target'],
  targetUnion: Compare['targetUnion'],
  result: keyof typeof CompareResult = 'EQUAL',
): Compare {
  return Compare.create({ key, target, targetUnion, result: CompareResult[result] });
}

function nested(fields: Partial<TxnRequest>): RequestOp {
  return { request: { $case: 'requestTxn', value: TxnRequest.create(fields) } };
}

function resultOf({ response }: TxnResponse['responses'][number]): WriteResult {
  if (response?.$case !== 'responseTxn') return 'newer';
  const { succeeded, responses } = response.value;
  if (succeeded) return 'unchanged';
  const inner = responses[0]?.response;
  return inner?.$case === 'responseTxn' && inner.value.succeeded ? 'written' : 'newer';
}
