import { keyText } from '../../../base/bytes.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { type EtcdErrorName, etcdError } from '../../../protocol/proto/errors.js';
import type { RequestOp, TxnRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Operation } from '../../../protocol/proto/requests/writes.js';
import { type Put, writeOf } from '../../../protocol/proto/requests/writes.js';
import type { KnownKeys } from './known-keys.js';
import type { Bounds, Maybe, NestedResults } from './outcome.js';

/*
 * A log has requests, but not their results. If the state before a request is only partly known,
 * the request may have been executed in several ways: a transaction may have taken either branch,
 * and a put may have been refused because its lease was gone. This file lists these possible
 * executions. `outcome-pass.ts` then drops those that do not fit the known revisions.
 */

/**
 * A write of an execution. It is not certain if it is in a nested transaction whose branch is
 * unknown.
 */
export type Write = { readonly isCertain: boolean } & (
  | { readonly kind: 'put'; readonly put: Put }
  | { readonly kind: 'delete'; readonly range: RangeBounds }
  /**
   * The end of a lease, which deletes its keys. `isComplete` tells whether all of them are known.
   */
  | { readonly kind: 'revoke'; readonly lease: bigint; readonly isComplete: boolean }
);

/** One way in which the member may have executed a request. */
export interface Execution {
  readonly isRefused: boolean;
  readonly reason?: string | undefined;
  /** Whether the comparisons held; undefined for a request without any. */
  readonly succeeded?: boolean | undefined;
  readonly nested?: NestedResults | undefined;
  readonly writes: readonly Write[];
  readonly changesKeys: Maybe;
}

/** What is known about the state before a request. */
export interface Situation {
  readonly keys: KnownKeys;
  readonly revision: Bounds;
  readonly compacted: Bounds;
  /**
   * A key that the database shows to be deleted by the next revision, and that therefore exists.
   */
  readonly nextDeletedKey: string | undefined;
}

export function refusedExecution(reason?: string): Execution {
  return { isRefused: true, reason, writes: [], changesKeys: false };
}

/**
 * Returns the possible executions of a put, deletion or transaction that permissions and alarms
 * allow.
 */
export function executionsOf(operation: Operation, situation: Situation): Execution[] {
  if (operation.$case !== 'requestTxn') {
    return new Branch(situation, [{ request: operation }]).executions(undefined);
  }
  const { success, failure } = operation.value;
  const holds = comparisonsHold(operation.value, situation.keys);
  return [
    ...(holds === false ? [] : new Branch(situation, success).executions(true)),
    ...(holds === true ? [] : new Branch(situation, failure).executions(false)),
  ];
}

/** Returns the possible executions of a lease's revocation that permissions and alarms allow. */
export function revocationExecutions(lease: bigint, { keys }: Situation): Execution[] {
  const exists = keys.hasLease(lease);
  const attached = keys.keysOfLease(lease);
  const changesKeys = attached.keys.length > 0 || (attached.isComplete ? false : undefined);
  const { isComplete } = attached;
  const writes = [{ kind: 'revoke', lease, isComplete, isCertain: true } as const];
  return [
    ...(exists === true ? [] : [refusedExecution(etcdError('LeaseNotFound').message)]),
    ...(exists === false ? [] : [{ isRefused: false, writes, changesKeys }]),
  ];
}

function comparisonsHold({ compare }: TxnRequest, keys: KnownKeys): Maybe {
  let answer: Maybe = true;
  for (const each of compare) {
    const holds = keys.holds(each);
    if (holds === false) return false;
    if (holds === undefined) answer = undefined;
  }
  return answer;
}

/**
 * Works out what one branch of a transaction writes, and whether etcd refuses it. As in etcd, all
 * comparisons and checks of the branch see the state before the transaction.
 */
class Branch {
  readonly #situation: Situation;
  readonly #writes: Write[] = [];
  #nested: string[] | undefined;
  #changesKeys: Maybe = false;
  #refusal: EtcdErrorName | undefined;
  #mayBeRefused = false;

  constructor(situation: Situation, operations: readonly RequestOp[]) {
    this.#situation = situation;
    this.#take(operations, true);
  }

  executions(succeeded: boolean | undefined): Execution[] {
    if (this.#refusal !== undefined) return [refusedExecution(etcdError(this.#refusal).message)];
    const made = {
      isRefused: false,
      succeeded,
      nested: this.#nested?.join(''),
      writes: this.#writes,
      changesKeys: this.#changesKeys,
    };
    return this.#mayBeRefused ? [refusedExecution(), made] : [made];
  }

  #take(operations: readonly RequestOp[], isCertain: boolean): void {
    for (const { request } of operations) {
      const write = writeOf(request);
      if (write?.kind === 'put') this.#takePut(write, isCertain);
      else if (write !== undefined) this.#takeDeletion(write.range, isCertain);
      else if (request?.$case === 'requestTxn') this.#takeNested(request.value, isCertain);
      else if (request?.$case === 'requestRange') this.#takeRead(request.value.revision, isCertain);
    }
  }

  #takePut(put: Put, isCertain: boolean): void {
    const { keys } = this.#situation;
    const { key, lease, needsKey } = put;
    if (lease) this.#require(keys.hasLease(lease), 'LeaseNotFound', isCertain);
    if (needsKey) this.#require(keys.stateOf(keyText(key)).exists, 'KeyNotFound', isCertain);
    this.#add({ kind: 'put', put, isCertain }, true);
  }

  /** A deletion changes keys, and so makes a revision, only if its range has a key. */
  #takeDeletion(range: RangeBounds, isCertain: boolean): void {
    const { keys, nextDeletedKey } = this.#situation;
    const isHit = nextDeletedKey !== undefined && isWithin(nextDeletedKey, range);
    this.#add({ kind: 'delete', range, isCertain }, isHit || keys.hasKeyIn(range));
  }

  #takeNested(txn: TxnRequest, isCertain: boolean): void {
    const holds = comparisonsHold(txn, this.#situation.keys);
    this.#nested ??= [];
    this.#nested.push(holds === undefined ? '?' : holds ? 'y' : 'n');
    if (holds !== false) this.#take(txn.success, isCertain && holds === true);
    if (holds !== true) this.#take(txn.failure, isCertain && holds === false);
  }

  /** A read of a future or compacted revision makes etcd refuse the whole transaction. */
  #takeRead(read: number, isCertain: boolean): void {
    if (read <= 0) return;
    const { revision, compacted } = this.#situation;
    this.#require(isAtLeast(revision, read), 'FutureRev', isCertain);
    const isGone = isAtLeast(compacted, read + 1);
    this.#require(isGone === undefined ? undefined : !isGone, 'Compacted', isCertain);
  }

  /** Notes a precondition of an operation. If it is not met, etcd refuses the whole transaction. */
  #require(isMet: Maybe, refusal: EtcdErrorName, isCertain: boolean): void {
    if (isMet === false && isCertain) this.#refusal ??= refusal;
    else if (isMet !== true) this.#mayBeRefused = true;
  }

  #add(write: Write, changesKeys: Maybe): void {
    this.#writes.push(write);
    if (changesKeys === true && write.isCertain) this.#changesKeys = true;
    else if (changesKeys !== false && this.#changesKeys === false) this.#changesKeys = undefined;
  }
}

export function isAtLeast({ low, high }: Bounds, value: number): Maybe {
  return low >= value || (high < value ? false : undefined);
}
