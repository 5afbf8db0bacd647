import { keyText } from '../base/bytes.js';
import { isEtcdError } from '../protocol/proto/errors.js';
import type {
  Compare,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import type { CallOptions } from './caller.js';
import type { KvClient } from './kv-client.js';
import type { LeaseClient } from './lease-client.js';
import { exceededLimit, Packer, USUAL_LIMITS } from './packer.js';
import { compare, operation } from './transactions.js';

/** The two levels of nested transactions around each write count as three more operations. */
const MAX_WRITES = USUAL_LIMITS.operations - 3;
/** A larger nested write is not tried, because etcd's default limit is 1.5 MiB. */
const MAX_NESTED_BYTES = 1.4 * 1024 * 1024;
/** Estimated size in bytes of a write without its key and value. */
const WRITE_BYTES = 100;

/** A key as it was last written in one revision. */
export interface KeyVersion {
  readonly key: Buffer;
  /** 0 if the key does not exist. */
  readonly modRevision: number;
}

/** A put or a deletion of one key. */
export interface ConditionalWrite {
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
  /** Another key, which must be unchanged too. A dry run does not compare it. */
  readonly requires?: KeyVersion | undefined;
}

/**
 * The outcome of a write: `unchanged` if the key was already in the desired state, `newer` if the
 * guard refused the write, `no-lease` if the key's lease no longer exists, `too-large` if no request
 * that the server accepts can hold the key.
 */
export type WriteResult = 'written' | 'unchanged' | 'newer' | 'no-lease' | 'too-large';

export interface WriteOutcome<Write extends ConditionalWrite = ConditionalWrite> {
  readonly write: Write;
  readonly result: WriteResult;
  /** The revision of the cluster at which the result was true; 0 if nothing was sent. */
  readonly revision: number;
  /** Only in a dry run: whether the key that would be written exists. */
  readonly exists?: boolean | undefined;
}

export interface BulkWriteOptions {
  readonly kv: Pick<KvClient, 'txn'>;
  readonly lease: Pick<LeaseClient, 'timeToLive'>;
  /** Whether a key whose lease is gone is written without a lease. By default it is skipped. */
  readonly dropsLostLeases?: boolean | undefined;
  /**
   * Called once for each lease that the server lacks, with one of its keys, even in a dry run.
   * Returns true if it has granted the lease, so that the keys can be written with it.
   */
  readonly supplyLease?: ((id: bigint, key: Buffer) => Promise<boolean>) | undefined;
  /**
   * Called once for each lease that the server has. Returns true if that is not the lease of the
   * keys, but another with its id. Their own then counts as gone.
   */
  readonly isAnotherLease?: ((id: bigint, grantedSeconds: number) => Promise<boolean>) | undefined;
  /**
   * Whether to only read the keys, and compare them here. No value is sent, so this does not find
   * out which values are too large. Default: false.
   */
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
export function bulkWrite<Write extends ConditionalWrite>(
  writes: AsyncIterable<readonly Write[]> | Iterable<readonly Write[]>,
  options: BulkWriteOptions,
): AsyncGenerator<WriteOutcome<Write>[]> {
  const writer = new BulkWriter(options);
  return new Packer({ operations: MAX_WRITES }).results(writes, {
    sizeOf: (write) => ({ operations: 1, bytes: sizeOf(write) }),
    keyOf: ({ key }) => keyText(key),
    send: (batch) => writer.write(batch),
    onRefused: (write, error) => writer.writeRefused(write, error),
  });
}

type OperationResult = Pick<WriteOutcome, 'result' | 'exists'>;

/** The results of the writes that were sent in one transaction. */
interface Sent {
  readonly results: OperationResult[];
  readonly revision: number;
}

class BulkWriter {
  readonly #options: BulkWriteOptions;
  /** Maps each lease that was looked up on the server to whether it exists. */
  readonly #leases = new Map<bigint, boolean>();
  /** False once the server has allowed too few operations for a nested transaction. */
  #nests = true;

  constructor(options: BulkWriteOptions) {
    this.#options = options;
  }

  /** @param nests whether a single write may be sent as several would be */
  async write<Write extends ConditionalWrite>(
    batch: readonly Write[],
    nests = this.#nests,
  ): Promise<WriteOutcome<Write>[]> {
    await this.#askForLeases(batch, false);
    const leased = batch.map((write) => this.#withLease(write));
    const sent = leased.filter((write) => write !== undefined);
    try {
      const { results, revision } = await this.#sendAll(sent, nests);
      return batch.map((write, index) => {
        if (leased[index] === undefined) return { write, result: 'no-lease', revision };
        return { write, result: 'newer', revision, ...results.shift() };
      });
    } catch (error) {
      const isEnded =
        isEtcdError(error, 'LeaseNotFound') && (await this.#askForLeases(batch, true));
      if (!isEnded) throw error;
      return this.write(batch, nests);
    }
  }

  /** Writes a key whose nested transaction is too much for the server. */
  async writeRefused<Write extends ConditionalWrite>(
    write: Write,
    refusal: unknown,
  ): Promise<WriteOutcome<Write>[]> {
    const tooLarge: WriteOutcome<Write>[] = [{ write, result: 'too-large', revision: 0 }];
    if (exceededLimit(refusal) === 'operations') this.#nests = false;
    // A dry run has sent only the key, so it is the key or the server's answer that is too large.
    else if (this.#options.isDryRun && write.key.length < USUAL_LIMITS.bytes) throw refusal;
    return this.write([write], false).catch((error: unknown) => {
      if (exceededLimit(error) !== 'bytes') throw error;
      return tooLarge;
    });
  }

  #sendAll(writes: readonly ConditionalWrite[], nests: boolean): Promise<Sent> {
    if (this.#options.isDryRun) return this.#compare(writes);
    const only = writes.length === 1 ? writes[0] : undefined;
    return only ? this.#sendOne(only, nests) : this.#send(writes);
  }

  async #compare(writes: readonly ConditionalWrite[]): Promise<Sent> {
    const success = writes.map(({ key }) => operation.range({ key }));
    const { header, responses } = await this.#txn({ success });
    const results = writes.map((write, index): OperationResult => {
      const response = responses[index]?.response;
      const found = response?.$case === 'responseRange' ? response.value.kvs[0] : undefined;
      if (hasContent(found, write)) return { result: 'unchanged' };
      const { notAfter = Infinity, isExact } = write;
      const revision = found?.modRevision ?? 0;
      const isGuarded =
        isExact && notAfter < Infinity ? revision !== notAfter : revision > notAfter;
      return isGuarded ? { result: 'newer' } : { result: 'written', exists: found !== undefined };
    });
    return { results, revision: header?.revision ?? 0 };
  }

  async #sendOne(write: ConditionalWrite, nests: boolean): Promise<Sent> {
    if (nests && sizeOf(write) <= MAX_NESTED_BYTES) return this.#send([write]);
    if (nests) return this.#sendFlat(write);
    const found = await this.#compare([write]);
    return found.results[0]?.result === 'written' ? this.#sendFlat(write) : found;
  }

  async #send(writes: readonly ConditionalWrite[]): Promise<Sent> {
    const [success, failure] = [writes.map(operationOf), quotaProbe(writes)];
    const { header, responses } = await this.#txn({ success, failure });
    return { results: responses.map(resultOf), revision: header?.revision ?? 0 };
  }

  /** Sends the value only once, with one operation in each branch, and compares it here. */
  async #sendFlat(write: ConditionalWrite): Promise<Sent> {
    const { header, succeeded, responses } = await this.#txn({
      compare: guardOf(write),
      success: [changeOf(write)],
      failure: [operation.range({ key: write.key })],
    });
    const response = responses[0]?.response;
    let isSame = response?.$case === 'responseDeleteRange' && response.value.deleted === 0;
    if (response?.$case === 'responseRange') isSame = hasContent(response.value.kvs[0], write);
    const result = isSame ? 'unchanged' : succeeded ? 'written' : 'newer';
    return { results: [{ result }], revision: header?.revision ?? 0 };
  }

  /** Refusals are expected while the limits are learned, and the caller reports all others. */
  #txn(request: Partial<TxnRequest>): Promise<TxnResponse> {
    const { kv, callOptions } = this.#options;
    return kv.txn(request, { ...callOptions?.(), expected: 'any' });
  }

  /** Returns the write as it is sent, or undefined if its lease is known to be gone. */
  #withLease(write: ConditionalWrite): ConditionalWrite | undefined {
    const { content } = write;
    if (content === undefined || this.#leases.get(content.lease) !== false) return write;
    if (this.#options.dropsLostLeases !== true) return undefined;
    return { ...write, content: { ...content, lease: 0n } };
  }

  /**
   * Asks the server which leases of a batch exist. Returns true if any lease is missing.
   * @param again whether to ask again about leases that existed before
   */
  async #askForLeases(batch: readonly ConditionalWrite[], again: boolean): Promise<boolean> {
    const { lease, callOptions, supplyLease, isAnotherLease } = this.#options;
    const keys = new Map(batch.map(({ key, content }) => [content?.lease ?? 0n, key]));
    const asked = [...keys].filter(([ID]) => {
      const exists = this.#leases.get(ID);
      return ID !== 0n && (exists === undefined || (exists && again));
    });
    const found = await Promise.all(
      asked.map(async ([ID, key]) => {
        const { TTL, grantedTTL } = await lease.timeToLive({ ID }, callOptions?.());
        let exists = TTL >= 0;
        // A lease that ends while the keys are written stays ended.
        if (!this.#leases.has(ID)) {
          exists = exists
            ? (await isAnotherLease?.(ID, grantedTTL)) !== true
            : (await supplyLease?.(ID, key)) === true;
        }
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
function quotaProbe(writes: readonly ConditionalWrite[]): RequestOp[] {
  const key = writes.find(({ content }) => content !== undefined)?.key;
  return key === undefined ? [] : [operation.put({ key })];
}

function hasContent(found: KeyValue | undefined, { content }: ConditionalWrite): boolean {
  return found ? found.lease === content?.lease && found.value.equals(content.value) : !content;
}

function sizeOf({ key, content, requires }: ConditionalWrite): number {
  const keyBytes = 4 * key.length + (requires?.key.length ?? 0);
  // A nested write has its value twice: once in the comparison and once in the put.
  return WRITE_BYTES + keyBytes + 2 * (content?.value.length ?? 0);
}

/**
 * Returns a nested transaction that does nothing if the key already has the desired content.
 * Otherwise it runs a second nested transaction, which checks the guard and writes.
 */
function operationOf(write: ConditionalWrite): RequestOp {
  const { key, content } = write;
  const isUnchanged = content
    ? [compare(key, 'value', '=', content.value), compare(key, 'lease', '=', content.lease)]
    : [compare(key, 'version', '=', 0)];
  const guarded = operation.txn({ compare: guardOf(write), success: [changeOf(write)] });
  return operation.txn({ compare: isUnchanged, failure: [guarded] });
}

function changeOf({ key, content }: ConditionalWrite): RequestOp {
  return content ? operation.put({ key, ...content }) : operation.deleteRange({ key });
}

function guardOf({ key, notAfter, isExact = false, requires }: ConditionalWrite): Compare[] {
  const other = requires ? [compare(requires.key, 'modRevision', '=', requires.modRevision)] : [];
  if (notAfter === undefined) return other;
  if (isExact) return [compare(key, 'modRevision', '=', notAfter), ...other];
  return [compare(key, 'modRevision', '<', notAfter + 1), ...other];
}

function resultOf({ response }: ResponseOp): OperationResult {
  if (response?.$case !== 'responseTxn') return { result: 'newer' };
  if (response.value.succeeded) return { result: 'unchanged' };
  const inner = response.value.responses[0]?.response;
  if (inner?.$case !== 'responseTxn' || !inner.value.succeeded) return { result: 'newer' };
  return { result: 'written' };
}
