import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../base/time-span.js';
import { loggedRequestOf, operationOf } from '../../member/replay/outcomes/logged-request.js';
import { forEachWrite, type Operation, writeOf } from '../../protocol/proto/requests/writes.js';
import type { LogEntry, LogReader } from '../../storage/offline/log-reader.js';
import { RevisionTimes } from '../../storage/revision-times.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { LeaseClocks } from '../decoding/lease-clocks.js';
import { timeOf } from './logged-writes.js';
import { isAheadOf, RECORD_NAME, type RecordedTimeOf } from './recorded-times.js';

/*
 * Finds evidence in a member's files for when its revisions or log entries were made;
 * `time/chronology.ts` combines it. The entries of a write-ahead log have no timestamps, but:
 * - An etcdkit member records the times of revisions in a file of its data directory.
 * - The id of a request consists of the member, a time in ms and a counter. etcdkit takes that time
 *   from the clock for each request. etcd reads the clock only at its start and then counts on, so
 *   its ids do not tell when a request was sent.
 * - Kubernetes' components write the present time into their Lease objects every few seconds.
 */

/**
 * etcdkit resets the counter in its request ids in each new millisecond, and etcd does not. After
 * this many resets in a row, a member's ids are known to be etcdkit's, and are used as times.
 */
const MIN_COUNTER_RESETS = 3;
/**
 * Reads use up ids too, but are not logged. So the first logged request after a reset may have a
 * counter as high as this.
 */
const MAX_FIRST_COUNTER = 3;
/**
 * Maximum number of requests that are kept for a member whose ids are not yet known to be times.
 */
const MAX_UNDECIDED = 1000;
/** Maximum number of Leases whose last renewal is kept until its revision is known. */
const MAX_RENEWALS = 1000;

export interface LoggedTimesOptions {
  /** Returns an entry's position in the chronology: the revision that it made, or its index. */
  readonly positionOf: (entry: LogEntry) => number | undefined;
  readonly recordedTimeOf?: RecordedTimeOf | undefined;
  /**
   * Whether the caller wants to know when requests were sent. Otherwise it wants to know when they
   * took effect, which may be up to a second later.
   */
  readonly datesRequests?: boolean;
  /**
   * Whether the positions are revisions, so that {@link ConditionalRenewals} can find the revisions
   * of entries for which `positionOf` has none.
   */
  readonly datesRevisions?: boolean;
  readonly decoding?: DecodeOptions | undefined;
}

/** What is known about the ids of the requests that one member has sent. */
interface Sender {
  /** The id of the member's last request. */
  id: bigint;
  /** How often in a row the counter in the ids has been reset. */
  readonly counterResets: number;
  /** The times in the ids of requests, which are held back until they are known to be real. */
  readonly undecided: TimeSpan[];
  /**
   * Whether its ids are known to be ahead of the clock. They never go back, so after the clock has
   * been set back they keep the wrong time until it reaches that again.
   */
  isAhead: boolean;
}

interface LoggedTimes {
  /** From the ids of etcdkit's requests. */
  readonly requests: TimeEvidence;
  /** From `recordedTimeOf`, for the entries whose ids have no time, or a wrong one. */
  readonly record: TimeEvidence;
  /** From Kubernetes' Leases. */
  readonly leases: TimeEvidence;
}

/** Returns the evidence for times in a log. */
export async function loggedTimes(
  reader: Pick<LogReader, 'entries'>,
  options: LoggedTimesOptions,
): Promise<LoggedTimes> {
  const { positionOf, recordedTimeOf, datesRequests, datesRevisions, decoding } = options;
  const record = new RevisionTimes();
  const clocks = new LeaseClocks(decoding);
  const renewals = new ConditionalRenewals(clocks);
  const requestTimes = new RequestIdTimes();
  const maxDelayMillis = datesRequests ? 1 : EXACT_MILLIS;
  await reader.entries((entry) => {
    const logged = entry.isVerified ? loggedRequestOf(entry) : undefined;
    if (logged === undefined || !('id' in logged)) return;
    const sent = timeOf(logged.id);
    if (sent === undefined) return;
    // A member publishes its attributes each time that it starts.
    const isStart = logged.kind === 'clusterMemberAttrSet';
    const first = positionOf(entry);
    if (datesRevisions) renewals.see(operationOf(logged), first !== undefined);
    if (first === undefined) {
      requestTimes.see(logged.id, isStart, undefined);
      return;
    }
    const span = { first, last: first, notBefore: sent, notAfter: sent + maxDelayMillis };
    const recorded = recordedTimeOf?.(entry);
    const isDated = requestTimes.see(logged.id, isStart, span, recorded);
    if (recorded !== undefined && !isDated) append(record, { ...recorded, first, last: first });
    forEachWrite(operationOf(logged), (write) => {
      if (write.kind === 'put' && write.value) clocks.see(write.key, write.value, first);
    });
  });
  return {
    requests: { name: 'the requests in the log', spans: requestTimes.spans() },
    record: { name: RECORD_NAME, spans: record.after(0) },
    leases: clocks.evidence(),
  };
}

/** Adds a span to the end, or joins it with the last one if both have the same times. */
function append(times: RevisionTimes, span: TimeSpan): void {
  const { latest } = times;
  const isSame = latest?.notBefore === span.notBefore && latest.notAfter === span.notAfter;
  if (isSame && span.last > latest.last) times.extend(span.last, span.notAfter);
  else if (span.first > (latest?.last ?? 0)) times.put(span);
}

/**
 * Collects the times in the ids of etcdkit's requests. One log may have requests of both etcd and
 * etcdkit, even from the same member, so the ids of each member are judged by how they advance.
 */
class RequestIdTimes {
  /** By the upper 16 bits of a request's id, which name the member. */
  readonly #senders = new Map<bigint, Sender>();
  readonly #times = new RevisionTimes();

  /**
   * @param isStart whether the member has just started. etcd, too, resets its counter then, so the
   *   resets are counted from the beginning.
   * @param span the position of the request with the time in its id, if it has a position
   * @param recorded when the member has applied it, which overrules the time in the id
   * @returns whether the time in the id is used
   */
  see(id: bigint, isStart: boolean, span: TimeSpan | undefined, recorded?: TimeSpan): boolean {
    const member = id >> 48n;
    const sender = senderAfter(isStart ? undefined : this.#senders.get(member), id);
    this.#senders.set(member, sender);
    const sent = span?.notBefore ?? 0;
    if (recorded !== undefined) sender.isAhead = isAheadOf(recorded, sent);
    const isBehind = recorded !== undefined && sent < recorded.notBefore - EXACT_MILLIS;
    if (sender.isAhead || isBehind) return false;
    if (span !== undefined && sender.undecided.length < MAX_UNDECIDED) sender.undecided.push(span);
    if (sender.counterResets < MIN_COUNTER_RESETS) return false;
    for (const confirmed of sender.undecided.splice(0)) append(this.#times, confirmed);
    return true;
  }

  spans(): readonly TimeSpan[] {
    return this.#times.after(0);
  }
}

/**
 * Finds the revisions at which Kubernetes' Leases were renewed, where a log whose beginning was
 * purged does not show them. The API server renews a Lease with a conditional write: "put it if its
 * mod revision is still 140". That condition reveals that the previous renewal made revision 140.
 */
class ConditionalRenewals {
  readonly #clocks: LeaseClocks;
  /** For the key of each Lease, its last renewal, if the revision of that is not known yet. */
  readonly #last = new Map<string, { readonly comparedRevision: number; readonly value: Buffer }>();

  constructor(clocks: LeaseClocks) {
    this.#clocks = clocks;
  }

  /** @param hasRevision whether the revision of this request is known */
  see(operation: Operation | undefined, hasRevision: boolean): void {
    if (operation?.$case !== 'requestTxn') return;
    const [condition, put] = [
      operation.value.compare[0],
      writeOf(operation.value.success[0]?.request),
    ];
    if (condition?.targetUnion?.$case !== 'modRevision' || put?.kind !== 'put') return;
    const { key, value } = put;
    if (!value || !key.includes('leases/') || !key.equals(condition.key)) return;
    const [name, comparedRevision] = [key.toString('latin1'), condition.targetUnion.value];
    const last = this.#last.get(name);
    // Of several requests that compare with the same revision, only the first can succeed.
    if (last !== undefined && comparedRevision <= last.comparedRevision && comparedRevision > 0)
      return;
    if (last !== undefined && comparedRevision > 0)
      this.#clocks.see(key, last.value, comparedRevision);
    this.#last.delete(name);
    if (!hasRevision && this.#last.size < MAX_RENEWALS)
      this.#last.set(name, { comparedRevision, value: Buffer.from(value) });
  }
}

/** Returns what is known about a member after its next request, which has this id. */
function senderAfter(last: Sender | undefined, id: bigint): Sender {
  // Within one millisecond, etcd and etcdkit count alike.
  if (last !== undefined && id >> 8n === last.id >> 8n) {
    last.id = id;
    return last;
  }
  const counter = Number(id & 0xffn);
  // The time in the id has changed. With etcd that happens only when the counter overflows, so the
  // previous counter was high. A low counter after another low one is therefore a reset.
  const isReset =
    counter >= 1 && counter <= MAX_FIRST_COUNTER && Number((last?.id ?? 0n) & 0xffn) < 128;
  if (last === undefined || !isReset)
    return {
      id,
      counterResets: Number(isReset),
      undecided: [],
      isAhead: last?.isAhead === true && !isReset,
    };
  return { id, counterResets: last.counterResets + 1, undecided: last.undecided, isAhead: false };
}
