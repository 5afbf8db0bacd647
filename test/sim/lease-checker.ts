import { KeyspaceModel } from '../support/keyspace-model.js';
import type { ChronicleEntry } from './chronicle.js';
import { type OperationRecord, showRecord } from './operations.js';
import { Violation } from './violation.js';

export interface LeaseCheckOptions {
  readonly chronicle: readonly ChronicleEntry[];
  readonly records: readonly OperationRecord[];
  /** The leases that exist at the end of the run. */
  readonly remaining: ReadonlySet<bigint>;
  /** The time at which the run ended, in virtual ms. */
  readonly now: number;
  /** After a leader change, a lease may end up to this many ms too early. */
  readonly marginMillis: number;
  /** Maximum deviation of the members' clocks from real time, as a fraction. */
  readonly clockDrift: number;
}

/** Everything that clients know about one lease. */
interface LeasePromise {
  readonly grant: OperationRecord;
  readonly ttlMillis: number;
  /**
   * Times at which the grant and the acknowledged renewals were requested, in virtual ms. The lease
   * must last for its TTL after each of these times.
   */
  readonly renewals: number[];
  /** When its revocation was first requested. */
  revokeStart: number;
  /**
   * The first acknowledged revocation, or the first response that said that the lease does not
   * exist.
   */
  gone: OperationRecord | undefined;
}

/**
 * Checks that leases lasted as long as promised: until a client revoked them, or for their TTL
 * after the last acknowledged renewal, provided that every renewal arrived in time. Also checks
 * that revoked leases no longer exist.
 * @throws Violation
 */
export function checkLeases(options: LeaseCheckOptions): void {
  const promises = promisesOf(options.records);
  const ends = endsOf(options.chronicle);
  for (const [lease, promise] of promises) {
    const end = ends.get(lease);
    if (end !== undefined) requireDue(lease, promise, end, options);
    const isRemaining = options.remaining.has(lease);
    if (promise.gone !== undefined && isRemaining) {
      throw new Violation(
        'leases',
        `lease ${lease} still exists after its end: ${showRecord(promise.gone)}`,
      );
    }
    // The end of a lease without keys creates no revision, so only the end of the run shows whether
    // the lease still exists.
    if (!isRemaining && end === undefined) {
      requireDue(lease, promise, options.now, options);
    }
  }
}

function promisesOf(records: readonly OperationRecord[]): Map<bigint, LeasePromise> {
  const promises = new Map<bigint, LeasePromise>();
  for (const record of records) {
    const { operation, outcome, start } = record;
    if (operation.kind !== 'grant' || outcome.kind !== 'answered') continue;
    promises.set(operation.lease, {
      grant: record,
      ttlMillis: operation.ttlSeconds * 1000,
      renewals: [start],
      revokeStart: Number.POSITIVE_INFINITY,
      gone: undefined,
    });
  }
  for (const record of records) {
    const { operation, outcome, start } = record;
    if (operation.kind !== 'keepAlive' && operation.kind !== 'revoke') continue;
    const promise = promises.get(operation.lease);
    if (promise === undefined) continue;
    if (operation.kind === 'revoke') {
      promise.revokeStart = Math.min(promise.revokeStart, start);
      if (outcome.kind === 'answered') promise.gone ??= record;
    } else if (outcome.kind === 'answered') {
      if (outcome.answer.content !== '0') promise.renewals.push(start);
      else if (start > promise.grant.end) promise.gone ??= record;
    }
  }
  return promises;
}

/** Maps each lease to the time at which all its keys were deleted together. */
function endsOf(chronicle: readonly ChronicleEntry[]): Map<bigint, number> {
  const model = new KeyspaceModel();
  const ends = new Map<bigint, number>();
  for (const { events, time } of chronicle) {
    const leases = new Set(events.map(({ key }) => model.live.get(key)?.lease ?? 0n));
    const [lease = 0n] = leases;
    const areGone = events.every(({ keyValue }) => keyValue === undefined);
    if (areGone && leases.size === 1 && lease !== 0n) {
      if (model.keysOfLease(lease).length === events.length) ends.set(lease, time);
    }
    model.apply(
      events.map(({ key, keyValue }) =>
        keyValue === undefined
          ? { kind: 'delete', key }
          : { kind: 'put', key, value: keyValue.value.toString('latin1'), lease: keyValue.lease },
      ),
    );
  }
  return ends;
}

function requireDue(
  lease: bigint,
  { grant, ttlMillis, renewals, revokeStart }: LeasePromise,
  end: number,
  { marginMillis, clockDrift }: LeaseCheckOptions,
): void {
  if (revokeStart <= end) return;
  const dueAfter = (start: number): number =>
    start + ttlMillis * (1 - 2 * clockDrift) - marginMillis;
  let renewal = grant.start;
  for (const next of [...renewals].sort((one, other) => one - other)) {
    if (next >= end) break;
    // After a late renewal the lease may still end: the previous leader may have proposed its
    // revocation, even if a new leader has renewed the lease since.
    if (next >= dueAfter(renewal)) return;
    renewal = next;
  }
  const due = dueAfter(renewal);
  if (end >= due) return;
  throw new Violation(
    'leases',
    `lease ${lease} ended at ${end.toFixed(1)}, although it was renewed at ${renewal.toFixed(1)}: ${showRecord(grant)}`,
  );
}
