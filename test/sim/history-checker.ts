import { KeyspaceModel, type ModelEvent } from '../support/keyspace-model.js';
import { type ChronicleEntry, showEvents } from './chronicle.js';
import { effectOn, type OperationRecord, showRecord } from './operations.js';
import { Violation } from './violation.js';

export interface HistoryCheckOptions {
  /** The changes that the members made from revision 2 on, without gaps. */
  readonly chronicle: readonly ChronicleEntry[];
  readonly records: readonly OperationRecord[];
}

/** An operation with its position in the total order. */
interface Placed {
  readonly record: OperationRecord;
  /**
   * 2r for the operation that created revision r, and 2r + 1 for an operation that read that
   * revision.
   */
  readonly position: number;
}

/**
 * Checks whether a history is linearizable, given the changes that the members made. Writes are
 * ordered by the revisions that they created, and each read reports the revision that it saw, so
 * only one order is possible. The checker verifies that every response matches this order, and that
 * the order agrees with time: an operation that was answered before another one started must come
 * first. An operation without a response may have been applied once, at any time after it was sent,
 * or not at all.
 *
 * Serializable reads may return an old state, but that state must be part of this order and must
 * not be from the future.
 * @returns the keys after the last change
 * @throws Violation
 */
export function checkHistory(options: HistoryCheckOptions): KeyspaceModel {
  return new HistoryCheck(options).run();
}

class HistoryCheck {
  readonly #chronicle: readonly ChronicleEntry[];
  readonly #records: readonly OperationRecord[];
  readonly #model = new KeyspaceModel();
  readonly #byValue = new Map<string, OperationRecord>();
  readonly #deletions = new Map<number, OperationRecord>();
  readonly #unknownDeletions = new Set<OperationRecord>();
  readonly #reads = new Map<number, OperationRecord[]>();
  readonly #used = new Set<OperationRecord>();
  readonly #leases: LeaseHistory;
  readonly #placed: Placed[] = [];

  constructor({ chronicle, records }: HistoryCheckOptions) {
    this.#chronicle = chronicle;
    this.#records = records;
    this.#leases = new LeaseHistory(records);
    for (const record of records) this.#index(record);
  }

  run(): KeyspaceModel {
    this.#checkReads();
    for (const entry of this.#chronicle) {
      const record = this.#originOf(entry);
      if (record === undefined) this.#endLease(entry);
      else this.#explain(entry, record);
      this.#checkReads();
    }
    for (const record of this.#records) this.#requireUsed(record);
    checkRealTime(this.#placed);
    return this.#model;
  }

  #index(record: OperationRecord): void {
    const { operation, outcome } = record;
    const steps =
      operation.kind === 'txn'
        ? [...operation.success, ...operation.failure]
        : operation.kind === 'put'
          ? [operation]
          : [];
    for (const step of steps) if (step.kind === 'put') this.#byValue.set(step.value, record);
    if (operation.kind === 'delete') {
      if (outcome.kind === 'unknown') this.#unknownDeletions.add(record);
      else if (outcome.kind === 'answered' && outcome.answer.content !== '0') {
        this.#claim(outcome.answer.revision, record);
      }
    }
    if (operation.kind === 'range' && outcome.kind === 'answered') {
      const revision = operation.revision || outcome.answer.revision;
      const reads = this.#reads.get(revision);
      if (reads === undefined) this.#reads.set(revision, [record]);
      else reads.push(record);
    }
  }

  #claim(revision: number, record: OperationRecord): void {
    const other = this.#deletions.get(revision);
    if (other !== undefined) {
      throw new Violation(
        'linearizability',
        `two operations claim to have created revision ${revision}:\n${showRecord(other)}\n${showRecord(record)}`,
      );
    }
    this.#deletions.set(revision, record);
  }

  /** Returns the operation that created a revision; undefined if the end of a lease created it. */
  #originOf({ revision, events }: ChronicleEntry): OperationRecord | undefined {
    for (const { keyValue } of events) {
      if (keyValue === undefined) continue;
      const record = this.#byValue.get(keyValue.value.toString('latin1'));
      if (record !== undefined) return record;
      throw new Violation(
        'linearizability',
        `no client requested the changes of revision ${revision}: ${showEvents(events)}`,
      );
    }
    const claimed = this.#deletions.get(revision);
    if (claimed !== undefined) return claimed;
    if (this.#endedLease(events) !== undefined) return undefined;
    for (const record of this.#unknownDeletions) {
      const { changes } = effectOn(this.#model, record.operation);
      const isSame =
        changes.length === events.length &&
        changes.every(({ key }, position) => key === events[position]?.key);
      if (!isSame) continue;
      this.#unknownDeletions.delete(record);
      return record;
    }
    throw new Violation(
      'linearizability',
      `no client requested the deletions of revision ${revision}: ${showEvents(events)}`,
    );
  }

  #explain({ revision, events }: ChronicleEntry, record: OperationRecord): void {
    const { operation, outcome } = record;
    const fail = (what: string): never => {
      throw new Violation(
        'linearizability',
        `${what}: revision ${revision} is ${showEvents(events)}; ${showRecord(record)}`,
      );
    };
    if (this.#used.has(record)) fail('an operation was applied twice');
    if (outcome.kind === 'refused') fail('a refused operation was applied');
    this.#used.add(record);
    const { changes, content } = effectOn(this.#model, operation);
    const expected = showEvents(this.#model.apply(changes));
    if (expected !== showEvents(events))
      fail(`the operation should have made the changes ${expected}`);
    for (const change of changes) {
      if (change.kind === 'put') this.#leases.requireAlive(change.lease, revision, record);
    }
    if (outcome.kind === 'answered') {
      if (outcome.answer.revision !== revision) fail('the response contains another revision');
      if (outcome.answer.content !== content) fail(`the response should have contained ${content}`);
    }
    this.#placed.push({ record, position: 2 * revision });
  }

  /**
   * Returns the lease whose keys are exactly the deleted keys, or undefined if no lease matches.
   */
  #endedLease(events: readonly ModelEvent[]): bigint | undefined {
    const lease = this.#model.live.get(events[0]?.key ?? '')?.lease ?? 0n;
    if (lease === 0n) return undefined;
    const keys = this.#model.keysOfLease(lease);
    const isSame =
      keys.length === events.length &&
      keys.every((key) => events.some((event) => event.key === key));
    return isSame ? lease : undefined;
  }

  #endLease(entry: ChronicleEntry): void {
    const lease = this.#endedLease(entry.events);
    if (lease === undefined) throw new Error('called for a deletion by a client');
    this.#leases.end(lease, entry);
    this.#model.apply(entry.events.map(({ key }) => ({ kind: 'delete', key })));
  }

  /**
   * Checks the operations that saw the current state of the model: reads, and writes that had no
   * effect.
   */
  #checkReads(): void {
    for (const record of this.#reads.get(this.#model.currentRevision) ?? []) {
      this.#requireContent(record);
      this.#used.add(record);
      if (record.outcome.kind !== 'answered') continue;
      this.#placed.push({ record, position: 2 * record.outcome.answer.revision + 1 });
    }
    for (const record of this.#quiet().get(this.#model.currentRevision) ?? []) {
      if (this.#used.has(record)) continue;
      const { changes } = effectOn(this.#model, record.operation);
      if (changes.length > 0) {
        throw new Violation('nothing is lost', `acknowledged and lost: ${showRecord(record)}`);
      }
      this.#requireContent(record);
      this.#used.add(record);
      this.#placed.push({ record, position: 2 * this.#model.currentRevision + 1 });
    }
  }

  #quietByRevision: Map<number, OperationRecord[]> | undefined;

  /**
   * Groups the answered deletions and transactions by revision. If such an operation had no effect,
   * it is checked like a read.
   */
  #quiet(): Map<number, OperationRecord[]> {
    if (this.#quietByRevision !== undefined) return this.#quietByRevision;
    const quiet = new Map<number, OperationRecord[]>();
    for (const record of this.#records) {
      const { operation, outcome } = record;
      if (operation.kind !== 'txn' && operation.kind !== 'delete') continue;
      if (outcome.kind !== 'answered') continue;
      const { revision } = outcome.answer;
      const others = quiet.get(revision);
      if (others === undefined) quiet.set(revision, [record]);
      else others.push(record);
    }
    this.#quietByRevision = quiet;
    return quiet;
  }

  #requireContent(record: OperationRecord): void {
    const { content } = effectOn(this.#model, record.operation);
    const { outcome } = record;
    if (outcome.kind !== 'answered' || outcome.answer.content === content) return;
    throw new Violation(
      'linearizability',
      `the result at revision ${this.#model.currentRevision} is ${content}; ${showRecord(record)}`,
    );
  }

  #requireUsed(record: OperationRecord): void {
    const { operation, outcome } = record;
    if (outcome.kind !== 'answered' || this.#used.has(record)) return;
    if (operation.kind === 'put' || operation.kind === 'txn' || operation.kind === 'delete') {
      throw new Violation('nothing is lost', `acknowledged and lost: ${showRecord(record)}`);
    }
    if (operation.kind === 'range') {
      throw new Violation(
        'linearizability',
        `a read returned a state that never existed: ${showRecord(record)}`,
      );
    }
  }
}

/** The known leases. A put may only use a lease that exists. */
class LeaseHistory {
  readonly #asked = new Set<bigint>();
  readonly #revoked = new Map<bigint, OperationRecord>();
  readonly #ended = new Map<bigint, number>();

  constructor(records: readonly OperationRecord[]) {
    for (const record of records) {
      const { operation, outcome } = record;
      if (operation.kind === 'grant' && outcome.kind !== 'refused')
        this.#asked.add(operation.lease);
      if (operation.kind === 'revoke' && outcome.kind === 'answered') {
        this.#revoked.set(operation.lease, record);
      }
    }
  }

  end(lease: bigint, { revision }: ChronicleEntry): void {
    this.#ended.set(lease, revision);
  }

  requireAlive(lease: bigint, revision: number, record: OperationRecord): void {
    if (lease === 0n) return;
    const fail = (why: string): never => {
      throw new Violation(
        'leases',
        `revision ${revision} put a key under a lease that ${why}; \
${showRecord(record)}`,
      );
    };
    if (!this.#asked.has(lease)) fail('was never granted');
    const end = this.#ended.get(lease);
    if (end !== undefined) fail(`ended at revision ${end}`);
    const revocation = this.#revoked.get(lease);
    if (revocation !== undefined && revocation.end < record.start) {
      fail(`was revoked: ${showRecord(revocation)}`);
    }
  }
}

/**
 * Checks real-time order: if operation A was answered before operation B started, A must come
 * before B in the total order, unless B is a read that may return an old state.
 */
function checkRealTime(placed: readonly Placed[]): void {
  const byStart = [...placed].sort((a, b) => a.record.start - b.record.start);
  const byEnd = placed
    .filter(({ record }) => record.outcome.kind === 'answered')
    .sort((a, b) => a.record.end - b.record.end);
  let ended = 0;
  let last: Placed | undefined;
  for (const next of byStart) {
    for (let done = byEnd[ended]; done !== undefined; done = byEnd[ended]) {
      if (done.record.end >= next.record.start) break;
      if (last === undefined || done.position > last.position) last = done;
      ended++;
    }
    const { operation } = next.record;
    if (operation.kind === 'range' && (operation.isSerializable || operation.revision !== 0))
      continue;
    if (last !== undefined && last.position > next.position) {
      throw new Violation(
        'linearizability',
        `the order of revisions contradicts time:\n${showRecord(last.record)}\n${showRecord(next.record)}`,
      );
    }
  }
}
