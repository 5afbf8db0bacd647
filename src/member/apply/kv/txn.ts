import { type KeyText, keyText } from '../../../base/bytes.js';
import { finish, type Steps } from '../../../base/steps.js';
import { etcdError } from '../../../protocol/proto/errors.js';
import type {
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { needsKey } from '../../../protocol/proto/requests/writes.js';
import { FROM_KEY } from '../../../storage/mvcc/key-range.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';
import type { MvccStore } from '../../../storage/mvcc/store.js';
import type { WriteTransaction } from '../../../storage/mvcc/write-transaction.js';
import { evaluateCompare, evaluateRangeCompare } from './compare.js';
import { type DeleteRangeResult, executeDeleteRange } from './delete-range.js';
import { checkPut, executePut, type PutResult } from './put.js';
import { AT_ONCE, executeRangeWithin, type RangeResult } from './range.js';
import { executeRangeInTxn } from './range-in-txn.js';

/** The result of one operation, of the same kind as the request. */
export type OperationResult =
  | { readonly kind: 'range'; readonly value: RangeResult }
  | { readonly kind: 'put'; readonly value: PutResult }
  | { readonly kind: 'deleteRange'; readonly value: DeleteRangeResult }
  | { readonly kind: 'txn'; readonly value: BranchResult };

export interface BranchResult {
  /**
   * Whether all compares held. If so, the results come from the success branch, otherwise from the
   * failure branch.
   */
  readonly succeeded: boolean;
  /** The results in the order of the operations. */
  readonly results: readonly OperationResult[];
}

export interface TxnResult extends BranchResult {
  /** A new revision if anything changed, else the current one. */
  readonly revision: number;
}

/**
 * Thrown if a transaction passed its checks but failed while it was applied. Some of its changes
 * may have been made, so the process must exit before a client reads them.
 */
export class HalfAppliedTxnError extends Error {
  constructor(cause: unknown) {
    super(`a transaction failed after its checks passed: ${String(cause)}`, { cause });
    this.name = 'HalfAppliedTxnError';
  }
}

/**
 * The branch that the compares of a transaction selected, including the selected branches of nested
 * transactions.
 */
interface Branch {
  readonly succeeded: boolean;
  /** Number of compares evaluated, including those of nested transactions. */
  readonly compared: number;
  readonly operations: readonly RequestOp[];
  /** The selected branch of each nested transaction, in the order of the operations. */
  readonly nested: readonly Branch[];
}

/** Number of operations executed per step. */
const OPERATIONS_PER_STEP = 32;

const NO_BRANCHES: readonly Branch[] = [];

/**
 * Applies a transaction that may write. If no client of this member waits for the result, the
 * ranges are checked but not executed.
 * @throws EtcdError FutureRev, Compacted, LeaseNotFound, KeyNotFound; the state is unchanged then
 * @throws HalfAppliedTxnError if it failed after the checks
 */
export function* applyTxn(
  store: MvccStore,
  request: TxnRequest,
  isAwaited: boolean,
): Steps<TxnResult> {
  const branch = yield* chooseBranch(store.reader, request);
  checkBranch(store, branch);
  try {
    const transaction = store.write();
    const execution = new Execution(transaction, transaction, !isAwaited);
    const result = { ...(yield* execution.run(branch)), revision: transaction.revision };
    transaction.end();
    return result;
  } catch (error) {
    throw new HalfAppliedTxnError(error);
  }
}

/** Whether {@link applySmallTxn} can apply a transaction. */
export function isSmallTxn({ compare, success, failure }: TxnRequest): boolean {
  const count = compare.length + Math.max(success.length, failure.length);
  return (
    count <= OPERATIONS_PER_STEP &&
    compare.every(({ rangeEnd }) => rangeEnd.length === 0) &&
    success.every(isSmallOperation) &&
    failure.every(isSmallOperation)
  );
}

function isSmallOperation({ request }: RequestOp): boolean {
  if (request?.$case === 'requestPut') return true;
  const isOfKeys = request?.$case === 'requestRange' || request?.$case === 'requestDeleteRange';
  return isOfKeys && request.value.rangeEnd.length === 0;
}

/**
 * Like {@link applyTxn}, for a transaction that compares, reads and changes single keys. Most
 * transactions are of this kind, and without steps they need much less time and memory.
 */
export function applySmallTxn(
  store: MvccStore,
  request: TxnRequest,
  isAwaited: boolean,
): TxnResult {
  const { reader } = store;
  const { compare, success, failure } = request;
  const failed = compare.findIndex((one) => !evaluateCompare(reader, one));
  const succeeded = failed < 0;
  const compared = succeeded ? compare.length : failed + 1;
  const operations = succeeded ? success : failure;
  checkBranch(store, { succeeded, compared, operations, nested: NO_BRANCHES });
  try {
    const transaction = store.write();
    const results = new Execution(transaction, transaction, !isAwaited).runAtOnce(operations);
    const { revision } = transaction;
    transaction.end();
    return { succeeded, results, revision };
  } catch (error) {
    throw new HalfAppliedTxnError(error);
  }
}

/**
 * Checks the selected operations, and counts the keys that the checks read.
 * @throws EtcdError FutureRev, Compacted, LeaseNotFound, KeyNotFound
 */
function checkBranch(store: MvccStore, branch: Branch): void {
  const check = new BranchCheck(store);
  check.check(branch);
  store.reader.countRead(branch.compared + check.fetched);
}

/**
 * Executes a read-only transaction on the current state.
 * @throws EtcdError FutureRev, Compacted
 */
export function executeReadOnlyTxn(store: MvccStore, request: TxnRequest): TxnResult {
  const { reader } = store;
  const branch = finish(chooseBranch(reader, request));
  new BranchCheck(store).check(branch);
  const result = finish(new Execution(reader, undefined, false).run(branch));
  return { ...result, revision: reader.revision };
}

/**
 * Like {@link executeReadOnlyTxn}, but returns undefined if the transaction is too large to be
 * executed without a pause, or if it compares ranges. Such a transaction is executed by
 * `txn-steps.ts`.
 * @throws EtcdError FutureRev, Compacted
 */
export function executeReadOnlyTxnAtOnce(
  reader: MvccReader,
  request: TxnRequest,
): TxnResult | undefined {
  if (request.compare.some(({ rangeEnd }) => rangeEnd.length > 0)) return undefined;
  const { succeeded, compared, operations } = finish(chooseBranch(reader, request));
  const ranges = operations.map(({ request: operation }) => {
    if (operation?.$case !== 'requestRange') throw etcdError('KeyNotFound');
    checkTxnRange(reader, operation.value);
    return operation.value;
  });
  const results: OperationResult[] = [];
  let { keys, bytes } = AT_ONCE;
  for (const range of ranges) {
    const value = executeRangeWithin(reader, range, { keys, bytes });
    if (value === undefined) return undefined;
    results.push({ kind: 'range', value });
    keys -= value.keyValues.length;
    for (const { length } of value.keyValues) bytes -= length;
  }
  reader.countRead(compared + ranges.length);
  return { succeeded, results, revision: reader.revision };
}

/**
 * Selects the branch to execute. All compares, even in nested transactions, are evaluated against
 * the state before the outermost transaction.
 */
function* chooseBranch(reader: MvccReader, request: TxnRequest): Steps<Branch> {
  let succeeded = true;
  let compared = 0;
  for (const compare of request.compare) {
    compared++;
    succeeded =
      compare.rangeEnd.length === 0
        ? evaluateCompare(reader, compare)
        : yield* evaluateRangeCompare(reader, compare);
    if (!succeeded) break;
  }
  const operations = succeeded ? request.success : request.failure;
  const nested: Branch[] = [];
  for (const { request: operation } of operations) {
    if (operation?.$case === 'requestTxn') {
      const inner = yield* chooseBranch(reader, operation.value);
      compared += inner.compared;
      nested.push(inner);
    }
  }
  return { succeeded, compared, operations, nested };
}

/**
 * Checks the revision of a range in a transaction. A negative revision is compared like any other
 * number. (Outside a transaction it means the current revision.)
 * @throws EtcdError FutureRev, Compacted
 */
export function checkTxnRange(reader: MvccReader, { revision }: RangeRequest): void {
  if (revision === 0) return;
  if (revision > reader.revision) throw etcdError('FutureRev');
  if (revision < reader.compactRevision) throw etcdError('Compacted');
}

/** Checks the operations of the selected branches against the state before the transaction. */
class BranchCheck {
  readonly #store: MvccStore;
  /** The lowest start key of the open-ended deletions among the operations checked so far. */
  #deletedFrom: KeyText | undefined;
  /** Number of puts that read the current KeyValue of their key. */
  fetched = 0;

  constructor(store: MvccStore) {
    this.#store = store;
  }

  check(branch: Branch): void {
    let nested = 0;
    for (const { request: operation } of branch.operations) {
      switch (operation?.$case) {
        case 'requestRange':
          checkTxnRange(this.#store.reader, operation.value);
          break;
        case 'requestPut':
          this.#checkPut(operation.value);
          break;
        case 'requestDeleteRange':
          if (keyText(operation.value.rangeEnd) === FROM_KEY) {
            this.#noteDeletedFrom(keyText(operation.value.key));
          }
          break;
        case 'requestTxn':
          this.check(branch.nested[nested++] as Branch);
          break;
        default:
          throw etcdError('KeyNotFound');
      }
    }
  }

  #checkPut(request: PutRequest): void {
    checkPut(this.#store, request);
    if (request.prevKv || needsKey(request)) this.fetched++;
    // Refuse a put that keeps the value or lease of a key if an earlier operation deletes that key.
    // Only open-ended deletions matter here, because the check for duplicate keys has already
    // refused the other cases.
    if (
      this.#deletedFrom !== undefined &&
      needsKey(request) &&
      keyText(request.key) >= this.#deletedFrom
    ) {
      throw etcdError('KeyNotFound');
    }
  }

  #noteDeletedFrom(key: KeyText): void {
    if (this.#deletedFrom === undefined || key < this.#deletedFrom) {
      this.#deletedFrom = key;
    }
  }
}

/** Executes the selected branches in order. Each operation sees the changes of earlier ones. */
class Execution {
  readonly #reader: MvccReader;
  readonly #transaction: WriteTransaction | undefined;
  readonly #skipsRanges: boolean;
  #operations = 0;

  constructor(reader: MvccReader, transaction: WriteTransaction | undefined, skipsRanges: boolean) {
    this.#reader = reader;
    this.#transaction = transaction;
    this.#skipsRanges = skipsRanges;
  }

  /** Executes operations that {@link isSmallTxn} accepts. */
  runAtOnce(operations: readonly RequestOp[]): OperationResult[] {
    return operations.map(({ request }) => {
      switch (request?.$case) {
        case 'requestPut':
          return { kind: 'put', value: executePut(this.#writable(), request.value) };
        case 'requestDeleteRange': {
          const value = finish(executeDeleteRange(this.#writable(), request.value));
          return { kind: 'deleteRange', value };
        }
        case 'requestRange':
          return { kind: 'range', value: finish(this.#range(request.value)) };
        default:
          throw new Error('the transaction is not small');
      }
    });
  }

  *run(branch: Branch): Steps<BranchResult> {
    const results: OperationResult[] = [];
    let nested = 0;
    for (const { request: operation } of branch.operations) {
      if (++this.#operations % OPERATIONS_PER_STEP === 0) yield;
      switch (operation?.$case) {
        case 'requestRange':
          results.push({ kind: 'range', value: yield* this.#range(operation.value) });
          break;
        case 'requestPut':
          results.push({ kind: 'put', value: executePut(this.#writable(), operation.value) });
          break;
        case 'requestDeleteRange':
          results.push({
            kind: 'deleteRange',
            value: yield* executeDeleteRange(this.#writable(), operation.value),
          });
          break;
        case 'requestTxn':
          results.push({ kind: 'txn', value: yield* this.run(branch.nested[nested++] as Branch) });
          break;
        default:
          throw new Error('an operation without a request passed the checks');
      }
    }
    return { succeeded: branch.succeeded, results };
  }

  *#range(request: RangeRequest): Steps<RangeResult> {
    if (this.#skipsRanges) {
      return { revision: this.#reader.revision, keyValues: [], more: false, count: 0 };
    }
    this.#transaction?.countRead(1);
    return yield* executeRangeInTxn(this.#reader, request);
  }

  #writable(): WriteTransaction {
    if (this.#transaction === undefined) throw new Error('a read-only transaction must not write');
    return this.#transaction;
  }
}
