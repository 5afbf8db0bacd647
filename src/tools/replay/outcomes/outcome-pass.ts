import { keyText } from '../../../base/bytes.js';
import { MAX_LEASE_TTL_SECONDS } from '../../../member/lease/lease.js';
import { EtcdError, type EtcdErrorName, etcdError } from '../../../protocol/proto/errors.js';
import type { TxnRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type ConfChange, ConfChangeType } from '../../../protocol/proto/gen/raftpb/raft.js';
import { Admission, type AdmissionProofs, MAYBE, type Refusal } from './admission.js';
import {
  type Execution,
  executionsOf,
  isAtLeast,
  refusedExecution,
  revocationExecutions,
  type Write,
} from './executions.js';
import { demandedRevision, KnownKeys } from './known-keys.js';
import { authChangeOf, changesAlarms, type LogSurvey } from './log-survey.js';
import { type AppliedRequest, type LoggedRequest, operationOf } from './logged-request.js';
import { type Bounds, Contradiction, type Maybe, type Outcome, UNKNOWN } from './outcome.js';
import type { RevisionBounds } from './revision-bounds.js';
import type { StoredFacts } from './stored-facts.js';

/**
 * A member takes the id of a new lease from the counter that also numbers its requests. So a lease
 * id that is at most this far below the id of its request was generated, and cannot have existed
 * before.
 */
const MAX_LEASE_AGE = 16_384n;

const APPLIED: Outcome = { kind: 'applied', changesKeys: false };
const NO_EFFECT: Outcome = { kind: 'no-effect', changesKeys: false };
const UNKNOWN_WITHOUT_KEYS: Outcome = { kind: 'unknown', changesKeys: false };

export interface PassOptions {
  readonly bounds: RevisionBounds;
  readonly beginsEmpty: boolean;
  readonly facts: StoredFacts | undefined;
  /** Undefined in the first pass, which makes the survey, and tracks no keys. */
  readonly survey: LogSurvey | undefined;
  readonly proofs: AdmissionProofs;
}

/**
 * One pass of `LogOutcomes` over a log. It applies the requests to a state that is only partly
 * known. For each request it lists the executions that this state allows (`executions.ts`), and
 * drops those that do not fit the bounds of the revision. If one is left, the outcome is known.
 */
export class OutcomePass {
  readonly #options: PassOptions;
  readonly #keys: KnownKeys;
  readonly #admission: Admission;
  readonly #memberChanges = new Set<string>();
  #compacted: Bounds;
  #index = 0;
  /** Index of the last entry before which keys and leases were unknown. */
  #forgottenAt = 0;
  /** The writes that the last request made or may have made. */
  writes: readonly Write[] = [];

  constructor(options: PassOptions) {
    const { beginsEmpty, facts, survey, proofs } = options;
    this.#options = options;
    this.#keys = new KnownKeys({
      beginsEmpty,
      askedKeys: survey === undefined ? new Set() : survey.askedKeys,
      comparesValues: survey?.comparesValues === true,
      hasOldLease: (id) => this.#hasOldLease(id),
    });
    this.#admission = new Admission(this.#keys, beginsEmpty, facts, survey, proofs);
    this.#compacted = { low: -1, high: beginsEmpty ? -1 : options.bounds.after(0).high };
  }

  /**
   * Passes a gap, in which anything may have happened, and which made at most `revisions`
   * revisions.
   */
  gap(position: number, revisions: number): void {
    const { bounds } = this.#options;
    bounds.jump(position, revisions);
    this.#keys.forget();
    this.#admission.forget();
    this.#compacted = { low: this.#compacted.low, high: bounds.after(position).high };
  }

  /**
   * Returns the outcome of a request, without its revision.
   * @throws Contradiction
   */
  take(position: number, index: number, logged: LoggedRequest): Outcome {
    if (this.#keys.takeForgotten()) this.#forgottenAt = index - 1;
    this.#index = index;
    this.writes = [];
    if (isOpaque(logged)) {
      this.gap(position, Number.POSITIVE_INFINITY);
      return UNKNOWN;
    }
    if (logged.kind === 'leaseRevoke' || operationOf(logged) !== undefined) {
      return this.#takeWrite(position, logged as AppliedRequest);
    }
    this.#options.bounds.step(position, false);
    if (logged.kind === 'conf') return this.#changeMembers(logged.request);
    if (!('caller' in logged)) return logged.kind === 'idle' ? NO_EFFECT : UNKNOWN_WITHOUT_KEYS;
    const checked = this.#admission.check(index, logged);
    if (checked instanceof EtcdError) return outcomeOf(checked);
    if (logged.kind === 'leaseGrant') return outcomeOf(this.#grant(logged, checked));
    if (logged.kind === 'compaction') {
      return outcomeOf(this.#compact(position, logged.request.revision, checked));
    }
    if (authChangeOf(logged) !== undefined || changesAlarms(logged)) {
      return outcomeOf(this.#admission.apply(logged, checked));
    }
    return /^(auth|alarm)/.test(logged.kind) ? NO_EFFECT : APPLIED;
  }

  #takeWrite(position: number, logged: AppliedRequest): Outcome {
    const { bounds } = this.#options;
    bounds.step(position, undefined);
    const checked = this.#admission.check(this.#index, logged);
    const executions = this.#possible(position, this.#executions(position, logged, checked));
    const [first] = executions;
    if (first === undefined) throw new Contradiction(`no execution fits entry ${this.#index}`);
    const isShared = executions.every(({ changesKeys }) => changesKeys === first.changesKeys);
    const changesKeys = bounds.changesKeys(position) ?? (isShared ? first.changesKeys : undefined);
    bounds.step(position, changesKeys);
    if (changesKeys === true) this.#admission.prove(logged);
    const isOnly = executions.length === 1;
    const txn = logged.kind === 'txn' ? logged.request : undefined;
    const afterwards = txn && this.#learn(position, txn, executions);
    this.writes = isOnly
      ? first.writes
      : executions.flatMap(({ writes }) => writes.map((write) => ({ ...write, isCertain: false })));
    this.#apply(position, changesKeys);
    afterwards?.();
    if (executions.every(({ isRefused }) => isRefused)) {
      return { kind: 'refused', changesKeys: false, reason: isOnly ? first.reason : undefined };
    }
    const succeeded = isOnly ? first.succeeded : undefined;
    if (changesKeys === true) return { kind: 'applied', changesKeys, succeeded };
    if (!isOnly) return { kind: 'unknown', changesKeys };
    if (logged.kind === 'leaseRevoke') return { kind: 'applied', changesKeys };
    if (changesKeys === undefined) return { kind: 'unknown', changesKeys, succeeded };
    return {
      kind: succeeded === false ? 'comparison-failed' : 'no-effect',
      changesKeys,
      succeeded,
    };
  }

  #executions(position: number, logged: AppliedRequest, checked: Refusal): Execution[] {
    if (checked instanceof EtcdError) return [refusedExecution(checked.message)];
    const { bounds } = this.#options;
    const revision = bounds.after(position - 1);
    const isExact = revision.low === revision.high;
    const nextDeletedKey = isExact ? bounds.traces?.deletedAt(revision.low + 1) : undefined;
    const situation = {
      keys: this.#keys,
      revision,
      compacted: this.#compactedNow(),
      nextDeletedKey,
    };
    const operation = operationOf(logged);
    const executions =
      operation === undefined
        ? revocationExecutions((logged.request as { ID: bigint }).ID, situation)
        : executionsOf(operation, situation);
    return checked === MAYBE ? [refusedExecution(), ...executions] : executions;
  }

  /** Drops the executions that contradict what is known about the revision after the request. */
  #possible(position: number, executions: Execution[]): Execution[] {
    const { bounds } = this.#options;
    const changesKeys = bounds.changesKeys(position);
    if (changesKeys === undefined) return executions;
    const { low, high } = bounds.after(position);
    const traces = changesKeys && low === high && executions.length > 1 ? bounds.traces : undefined;
    return executions.filter(
      (execution) =>
        execution.changesKeys !== !changesKeys &&
        traces?.canWritesMake(execution.writes, low) !== false,
    );
  }

  #apply(position: number, changesKeys: Maybe): void {
    const revision = this.#options.bounds.after(position);
    for (const write of this.writes) {
      const { isCertain } = write;
      if (write.kind === 'revoke') this.#keys.revoke(write.lease, isCertain);
      else if (!isCertain && changesKeys === false) continue;
      else if (write.kind === 'delete') this.#keys.delete(write.range, isCertain);
      else this.#keys.put(write.put, isCertain ? revision : undefined, position);
    }
  }

  /**
   * Draws two conclusions from a transaction "if /a has mod revision 52, then write /a", as
   * Kubernetes sends for every update:
   * - If it succeeded, the last request that wrote /a made revision 52.
   * - Whether it succeeded or not, /a does not have revision 52 afterwards. So a second transaction
   *   with the same condition fails.
   * @returns a function that records the second conclusion, to call once the writes are applied
   */
  #learn(
    position: number,
    txn: TxnRequest,
    executions: readonly Execution[],
  ): (() => void) | undefined {
    const { bounds } = this.#options;
    const [compare, other] = txn.compare;
    const demanded = compare && demandedRevision(compare);
    if (compare === undefined || demanded === undefined || other !== undefined) return undefined;
    const key = keyText(compare.key);
    const before = this.#keys.stateOf(key);
    if (before.exists && executions.every(({ succeeded }) => succeeded === true)) {
      bounds.limit(before.writer, demanded, demanded);
    }
    // Whether the key cannot have the demanded revision after an execution.
    const isLeft = ({ isRefused, succeeded, writes }: Execution): boolean => {
      if (isRefused) return false;
      if (succeeded === false) return writes.length === 0;
      const [write, second] = writes;
      if (write?.isCertain !== true || second !== undefined) return false;
      if (write.kind === 'put') return write.put.key.equals(compare.key);
      return write.kind === 'delete' && write.range.start === key && demanded > 0;
    };
    if (demanded > bounds.after(position - 1).low || !executions.every(isLeft)) return undefined;
    return () => this.#keys.exclude(key, demanded, before);
  }

  #grant(logged: AppliedRequest & { kind: 'leaseGrant' }, checked: Refusal): Refusal {
    const { ID, TTL } = logged.request;
    if (TTL > MAX_LEASE_TTL_SECONDS) return etcdError('LeaseTTLTooLarge');
    // See MAX_LEASE_AGE. If the database has a generated lease, this very request was admitted.
    const age = BigInt.asUintN(63, logged.id) - ID;
    const isGenerated = age > 0n && age <= MAX_LEASE_AGE;
    if (isGenerated && this.#options.facts?.leases.has(ID)) this.#admission.prove(logged);
    const existed = this.#keys.hasLease(ID) ?? (isGenerated ? false : undefined);
    this.#keys.grant(ID, existed === false, existed === true || checked === undefined || undefined);
    return refusalIf(existed, 'LeaseExist') ?? checked;
  }

  #compact(position: number, revision: number, checked: Refusal): Refusal {
    const compacted = this.#compactedNow();
    const hasRevision = isAtLeast(this.#options.bounds.after(position), revision);
    const refusals = [
      refusalIf(isAtLeast(compacted, revision), 'Compacted'),
      refusalIf(hasRevision === undefined ? undefined : !hasRevision, 'FutureRev'),
      checked,
    ];
    const certain = refusals.find((each) => each instanceof EtcdError);
    if (certain !== undefined) return certain;
    const isDone = hasRevision === true && checked === undefined;
    const low = isDone ? Math.max(compacted.low, revision) : compacted.low;
    this.#compacted = { low, high: Math.max(compacted.high, revision) };
    return refusals.includes(MAYBE) ? MAYBE : undefined;
  }

  #compactedNow(): Bounds {
    const { facts } = this.#options;
    const { low, high } = this.#compacted;
    const isStored = facts !== undefined && this.#index <= facts.appliedIndex;
    return isStored ? { low, high: Math.min(high, facts.compacted) } : this.#compacted;
  }

  /**
   * Returns the outcome of a change of membership. A member gets a new id each time that it is
   * added, so the database's lists of members and of removed members show which changes took
   * effect.
   */
  #changeMembers({ type, nodeId = 0n }: ConfChange): Outcome {
    const { facts } = this.#options;
    const name = `${type} ${nodeId}`;
    const isFirst = !this.#memberChanges.has(name);
    this.#memberChanges.add(name);
    const isRemoved = facts?.removedMembers.has(nodeId) === true;
    const isKnown = isRemoved || facts?.members.has(nodeId) === true;
    const isShown = type === ConfChangeType.ConfChangeRemoveNode ? isRemoved : isKnown;
    const isUpdate = type === ConfChangeType.ConfChangeUpdateNode;
    return isFirst && isShown && !isUpdate ? APPLIED : UNKNOWN_WITHOUT_KEYS;
  }

  /**
   * Whether a lease exists that the log has not mentioned. The database tells, unless a gap lies
   * between.
   */
  #hasOldLease(id: bigint): Maybe {
    const { facts, survey } = this.#options;
    if (facts === undefined || survey === undefined) return undefined;
    if (this.#index <= survey.lastChange.gap || survey.leases.has(id)) return undefined;
    if (this.#forgottenAt > facts.appliedIndex) return undefined;
    return facts.leases.has(id) || (facts.hasAllLeases ? false : undefined);
  }
}

/**
 * Whether the effect of an entry is hidden, so that it may have changed anything and made any
 * number of revisions. That holds for an unreadable entry, and for rows that a standby has copied.
 */
export function isOpaque({ kind }: LoggedRequest): boolean {
  return kind === 'follow' || kind === 'unreadable';
}

function refusalIf(isRefused: Maybe, name: EtcdErrorName): Refusal {
  if (isRefused === undefined) return MAYBE;
  return isRefused ? etcdError(name) : undefined;
}

function outcomeOf(refusal: Refusal): Outcome {
  if (refusal === undefined) return APPLIED;
  if (refusal === MAYBE) return UNKNOWN_WITHOUT_KEYS;
  return { kind: 'refused', changesKeys: false, reason: refusal.message };
}
