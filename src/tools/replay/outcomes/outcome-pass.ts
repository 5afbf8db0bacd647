import { keyText } from '../../../base/bytes.js';
import { MAX_LEASE_TTL_SECONDS } from '../../../member/lease/lease.js';
import { EtcdError, type EtcdErrorName, etcdError } from '../../../protocol/proto/errors.js';
import type { TxnRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type ConfChange, ConfChangeType } from '../../../protocol/proto/gen/raftpb/raft.js';
import {
  type Course,
  coursesOf,
  isAtLeast,
  refusedCourse,
  revocationCourses,
  type Write,
} from './courses.js';
import { type GuardProofs, Guards, MAYBE, type Refusal } from './guards.js';
import { demandedRevision, KnownKeys } from './known-keys.js';
import { authChangeOf, changesAlarms, type LogSurvey } from './log-survey.js';
import { type AppliedRequest, type LoggedRequest, operationOf } from './logged-request.js';
import { type Bounds, Contradiction, type Maybe, type Outcome, UNKNOWN } from './outcome.js';
import type { RevisionBounds } from './revision-bounds.js';
import type { StoredFacts } from './stored-facts.js';

/** How far the counter of a member's requests may advance while it grants a lease. */
const MAX_LEASE_AGE = 16_384n;

const APPLIED: Outcome = { kind: 'applied', changesKeys: false };
const NO_EFFECT: Outcome = { kind: 'no-effect', changesKeys: false };
const UNKNOWN_WITHOUT_KEYS: Outcome = { kind: 'unknown', changesKeys: false };

export interface PassOptions {
  readonly bounds: RevisionBounds;
  readonly beginsEmpty: boolean;
  readonly facts: StoredFacts | undefined;
  /** Undefined in the first pass, which follows no key. */
  readonly survey: LogSurvey | undefined;
  readonly proofs: GuardProofs;
}

/**
 * Applies the requests of a log to a state that is only partly known. For each request it lists
 * the courses that the state allows, and drops those that the bounds of the revision rule out.
 */
export class OutcomePass {
  readonly #options: PassOptions;
  readonly #keys: KnownKeys;
  readonly #guards: Guards;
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
    this.#guards = new Guards(this.#keys, beginsEmpty, facts, survey, proofs);
    this.#compacted = { low: -1, high: beginsEmpty ? -1 : options.bounds.after(0).high };
  }

  /** Passes a position at which anything may have happened. */
  gap(position: number, revisions: number): void {
    const { bounds } = this.#options;
    bounds.jump(position, revisions);
    this.#keys.forget();
    this.#guards.forget();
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
    const checked = this.#guards.check(index, logged);
    if (checked instanceof EtcdError) return outcomeOf(checked);
    if (logged.kind === 'leaseGrant') return outcomeOf(this.#grant(logged, checked));
    if (logged.kind === 'compaction') {
      return outcomeOf(this.#compact(position, logged.request.revision, checked));
    }
    if (authChangeOf(logged) !== undefined || changesAlarms(logged)) {
      return outcomeOf(this.#guards.apply(logged, checked));
    }
    return /^(auth|alarm)/.test(logged.kind) ? NO_EFFECT : APPLIED;
  }

  #takeWrite(position: number, logged: AppliedRequest): Outcome {
    const { bounds } = this.#options;
    bounds.step(position, undefined);
    const checked = this.#guards.check(this.#index, logged);
    const courses = this.#possible(position, this.#courses(position, logged, checked));
    const [first] = courses;
    if (first === undefined) throw new Contradiction(`no course fits entry ${this.#index}`);
    const isShared = courses.every(({ changesKeys }) => changesKeys === first.changesKeys);
    const changesKeys = bounds.changesKeys(position) ?? (isShared ? first.changesKeys : undefined);
    bounds.step(position, changesKeys);
    if (changesKeys === true) this.#guards.prove(logged);
    const isOnly = courses.length === 1;
    const txn = logged.kind === 'txn' ? logged.request : undefined;
    const afterwards = txn && this.#learn(position, txn, courses);
    this.writes = isOnly
      ? first.writes
      : courses.flatMap(({ writes }) => writes.map((write) => ({ ...write, isCertain: false })));
    this.#apply(position, changesKeys);
    afterwards?.();
    if (courses.every(({ isRefused }) => isRefused)) {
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

  #courses(position: number, logged: AppliedRequest, checked: Refusal): Course[] {
    if (checked instanceof EtcdError) return [refusedCourse(checked.message)];
    const { bounds } = this.#options;
    const revision = bounds.after(position - 1);
    const isExact = revision.low === revision.high;
    const doomedKey = isExact ? bounds.traces?.deletedAt(revision.low + 1) : undefined;
    const situation = { keys: this.#keys, revision, compacted: this.#compactedNow(), doomedKey };
    const operation = operationOf(logged);
    const courses =
      operation === undefined
        ? revocationCourses((logged.request as { ID: bigint }).ID, situation)
        : coursesOf(operation, situation);
    return checked === MAYBE ? [refusedCourse(), ...courses] : courses;
  }

  #possible(position: number, courses: Course[]): Course[] {
    const { bounds } = this.#options;
    const changesKeys = bounds.changesKeys(position);
    if (changesKeys === undefined) return courses;
    const { low, high } = bounds.after(position);
    const traces = changesKeys && low === high && courses.length > 1 ? bounds.traces : undefined;
    return courses.filter(
      (course) =>
        course.changesKeys !== !changesKeys && traces?.canWritesMake(course.writes, low) !== false,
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
   * Uses a transaction that writes a key if it has a certain mod revision, as all of Kubernetes'
   * do. If it succeeded, the request before made that revision. Whether or not it did, the key
   * does not have that revision afterwards, so a second such transaction fails.
   * @returns what to do once the writes are applied
   */
  #learn(position: number, txn: TxnRequest, courses: readonly Course[]): (() => void) | undefined {
    const { bounds } = this.#options;
    const [compare, other] = txn.compare;
    const demanded = compare && demandedRevision(compare);
    if (compare === undefined || demanded === undefined || other !== undefined) return undefined;
    const key = keyText(compare.key);
    const before = this.#keys.stateOf(key);
    if (before.exists && courses.every(({ succeeded }) => succeeded === true)) {
      bounds.limit(before.writer, demanded, demanded);
    }
    const isLeft = ({ isRefused, succeeded, writes }: Course): boolean => {
      if (isRefused) return false;
      if (succeeded === false) return writes.length === 0;
      const [write, second] = writes;
      if (write?.isCertain !== true || second !== undefined) return false;
      if (write.kind === 'put') return write.put.key.equals(compare.key);
      return write.kind === 'delete' && write.range.start === key && demanded > 0;
    };
    if (demanded > bounds.after(position - 1).low || !courses.every(isLeft)) return undefined;
    return () => this.#keys.exclude(key, demanded, before);
  }

  #grant(logged: AppliedRequest & { kind: 'leaseGrant' }, checked: Refusal): Refusal {
    const { ID, TTL } = logged.request;
    if (TTL > MAX_LEASE_TTL_SECONDS) return etcdError('LeaseTTLTooLarge');
    // A member takes the id of a new lease from the counter of its requests.
    const age = BigInt.asUintN(63, logged.id) - ID;
    const isGenerated = age > 0n && age <= MAX_LEASE_AGE;
    if (isGenerated && this.#options.facts?.leases.has(ID)) this.#guards.prove(logged);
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

  /** A member's id is new each time that it is added, so the database shows which changes held. */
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

  #hasOldLease(id: bigint): Maybe {
    const { facts, survey } = this.#options;
    if (facts === undefined || survey === undefined) return undefined;
    if (this.#index <= survey.lastChange.gap || survey.leases.has(id)) return undefined;
    if (this.#forgottenAt > facts.appliedIndex) return undefined;
    return facts.leases.has(id) || (facts.hasAllLeases ? false : undefined);
  }
}

/** Whether an entry may have changed anything, and made any number of revisions. */
export function isOpaque({ kind }: LoggedRequest): boolean {
  return kind === 'follow' || kind === 'unreadable';
}

function refusalIf(isRefused: Maybe, name: EtcdErrorName): Refusal {
  return isRefused === undefined ? MAYBE : isRefused ? etcdError(name) : undefined;
}

function outcomeOf(refusal: Refusal): Outcome {
  if (refusal === undefined) return APPLIED;
  if (refusal === MAYBE) return UNKNOWN_WITHOUT_KEYS;
  return { kind: 'refused', changesKeys: false, reason: refusal.message };
}
