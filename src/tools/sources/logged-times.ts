import { join } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readWhole } from '../../base/platform/files/whole-file.js';
import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../base/time-span.js';
import { loggedRequestOf, operationOf } from '../../member/replay/outcomes/logged-request.js';
import { forEachWrite, type Operation, writeOf } from '../../protocol/proto/requests/writes.js';
import type { LogEntry, LogReader } from '../../storage/offline/log-reader.js';
import { RevisionTimes, TIMES_FILE } from '../../storage/revision-times.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { LeaseClocks } from '../decoding/lease-clocks.js';
import { timeOf } from './logged-writes.js';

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

/**
 * Returns the times that an etcdkit member has recorded in its data directory, if there are any.
 */
export async function recordedTimes(fs: Fs, dataDirectory: string): Promise<TimeEvidence> {
  const name = "the member's record";
  try {
    const file = await readWhole(fs, join(dataDirectory, 'member', TIMES_FILE));
    return { name, spans: RevisionTimes.decode(file).after(0) };
  } catch (error) {
    if (!isSystemError(error)) throw error;
    const isAbsent = error.code === 'ENOENT' || error.code === 'ENOTDIR';
    return { name, spans: [], notes: isAbsent ? [] : [`${name} is not used: ${error.message}`] };
  }
}

export interface LoggedTimesOptions {
  /** Returns an entry's position in the chronology: the revision that it made, or its index. */
  readonly positionOf: (entry: LogEntry) => number | undefined;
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
  readonly id: bigint;
  /** How often in a row the counter in the ids has been reset. */
  readonly counterResets: number;
  /** The times in the ids of requests, which are held back until they are known to be real. */
  readonly undecided: TimeSpan[];
}

/**
 * Returns the evidence for times in a log: first that from the ids of etcdkit's requests, then that
 * from Kubernetes' Leases.
 */
export async function loggedTimes(
  reader: Pick<LogReader, 'entries'>,
  { positionOf, datesRequests = false, datesRevisions = false, decoding }: LoggedTimesOptions,
): Promise<TimeEvidence[]> {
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
    requestTimes.see(logged.id, isStart, span);
    forEachWrite(operationOf(logged), (write) => {
      if (write.kind === 'put' && write.value) clocks.see(write.key, write.value, first);
    });
  });
  return [{ name: 'the requests in the log', spans: requestTimes.spans() }, clocks.evidence()];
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
   */
  see(id: bigint, isStart: boolean, span: TimeSpan | undefined): void {
    const member = id >> 48n;
    const sender = senderAfter(isStart ? undefined : this.#senders.get(member), id);
    this.#senders.set(member, sender);
    if (span !== undefined && sender.undecided.length < MAX_UNDECIDED) sender.undecided.push(span);
    if (sender.counterResets < MIN_COUNTER_RESETS) return;
    for (const confirmed of sender.undecided.splice(0)) this.#add(confirmed);
  }

  spans(): readonly TimeSpan[] {
    return this.#times.after(0);
  }

  #add(span: TimeSpan): void {
    const { latest } = this.#times;
    if (latest?.notBefore === span.notBefore && span.last > latest.last)
      this.#times.extend(span.last, span.notAfter);
    else if (span.first > (latest?.last ?? 0)) this.#times.put(span);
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
  if (last !== undefined && id >> 8n === last.id >> 8n) return { ...last, id };
  const counter = Number(id & 0xffn);
  // The time in the id has changed. With etcd that happens only when the counter overflows, so the
  // previous counter was high. A low counter after another low one is therefore a reset.
  const isReset =
    counter >= 1 && counter <= MAX_FIRST_COUNTER && Number((last?.id ?? 0n) & 0xffn) < 128;
  if (last === undefined || !isReset) return { id, counterResets: Number(isReset), undecided: [] };
  return { id, counterResets: last.counterResets + 1, undecided: last.undecided };
}
