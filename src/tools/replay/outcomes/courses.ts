import { keyText } from '../../../base/bytes.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { type EtcdErrorName, etcdError } from '../../../protocol/proto/errors.js';
import type { RequestOp, TxnRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KnownKeys } from './known-keys.js';
import type { Operation } from './logged-request.js';
import type { Bounds, Maybe } from './outcome.js';
import { type Put, writeOf } from './writes.js';

/** A write in a branch. It is not certain if it is in a nested transaction of unknown course. */
export type Write = { readonly isCertain: boolean } & (
  | { readonly kind: 'put'; readonly put: Put }
  | { readonly kind: 'delete'; readonly range: RangeBounds }
  /** `isComplete` tells whether the log has attached all keys of the lease. */
  | { readonly kind: 'revoke'; readonly lease: bigint; readonly isComplete: boolean }
);

/** One way in which a request may have gone. */
export interface Course {
  readonly isRefused: boolean;
  readonly reason?: string | undefined;
  /** Whether the comparisons held; undefined for a request without any. */
  readonly succeeded?: boolean | undefined;
  readonly writes: readonly Write[];
  readonly changesKeys: Maybe;
}

/** The state before a request. */
export interface Situation {
  readonly keys: KnownKeys;
  readonly revision: Bounds;
  readonly compacted: Bounds;
  /** A key that the next revision deletes, and that therefore exists. */
  readonly doomedKey: string | undefined;
}

export function refusedCourse(reason?: string): Course {
  return { isRefused: true, reason, writes: [], changesKeys: false };
}

/** Returns the courses that a put, deletion or transaction can take once it is let in. */
export function coursesOf(operation: Operation, situation: Situation): Course[] {
  if (operation.$case !== 'requestTxn') {
    return new Branch(situation, [{ request: operation }]).courses(undefined);
  }
  const { success, failure } = operation.value;
  const holds = comparisonsHold(operation.value, situation.keys);
  return [
    ...(holds === false ? [] : new Branch(situation, success).courses(true)),
    ...(holds === true ? [] : new Branch(situation, failure).courses(false)),
  ];
}

/** Returns the courses that the revocation of a lease can take once it is let in. */
export function revocationCourses(lease: bigint, { keys }: Situation): Course[] {
  const exists = keys.hasLease(lease);
  const attached = keys.keysOfLease(lease);
  const changesKeys = attached.keys.length > 0 || (attached.isComplete ? false : undefined);
  const { isComplete } = attached;
  const writes = [{ kind: 'revoke', lease, isComplete, isCertain: true } as const];
  return [
    ...(exists === true ? [] : [refusedCourse(etcdError('LeaseNotFound').message)]),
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

/** As in etcd, all comparisons and checks of a branch see the state before the transaction. */
class Branch {
  readonly #situation: Situation;
  readonly #writes: Write[] = [];
  #changesKeys: Maybe = false;
  #refusal: EtcdErrorName | undefined;
  #mayBeRefused = false;

  constructor(situation: Situation, operations: readonly RequestOp[]) {
    this.#situation = situation;
    this.#take(operations, true);
  }

  courses(succeeded: boolean | undefined): Course[] {
    if (this.#refusal !== undefined) return [refusedCourse(etcdError(this.#refusal).message)];
    const made = {
      isRefused: false,
      succeeded,
      writes: this.#writes,
      changesKeys: this.#changesKeys,
    };
    return this.#mayBeRefused ? [refusedCourse(), made] : [made];
  }

  #take(operations: readonly RequestOp[], isCertain: boolean): void {
    const { keys, revision, compacted, doomedKey } = this.#situation;
    for (const { request } of operations) {
      const write = writeOf(request);
      if (write?.kind === 'put') {
        const { key, lease, needsKey } = write;
        if (lease) this.#require(keys.hasLease(lease), 'LeaseNotFound', isCertain);
        if (needsKey) this.#require(keys.stateOf(keyText(key)).exists, 'KeyNotFound', isCertain);
        this.#add({ kind: 'put', put: write, isCertain }, true);
      } else if (write !== undefined) {
        const { range } = write;
        const isHit = doomedKey !== undefined && isWithin(doomedKey, range);
        this.#add({ kind: 'delete', range, isCertain }, isHit || keys.hasKeyIn(range));
      } else if (request?.$case === 'requestTxn') {
        const holds = comparisonsHold(request.value, keys);
        if (holds !== false) this.#take(request.value.success, isCertain && holds === true);
        if (holds !== true) this.#take(request.value.failure, isCertain && holds === false);
      } else if (request?.$case === 'requestRange' && request.value.revision > 0) {
        const read = request.value.revision;
        this.#require(isAtLeast(revision, read), 'FutureRev', isCertain);
        const isGone = isAtLeast(compacted, read + 1);
        this.#require(isGone === undefined ? undefined : !isGone, 'Compacted', isCertain);
      }
    }
  }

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
