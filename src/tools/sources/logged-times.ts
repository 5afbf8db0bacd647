import { join } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readWhole } from '../../base/platform/files/whole-file.js';
import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../base/time-span.js';
import { RevisionTimes, TIMES_FILE } from '../../storage/revision-times.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { LeaseClocks } from '../decoding/lease-clocks.js';
import type { LogEntry, LogReader } from '../logs/log-reader.js';
import { loggedRequestOf, type Operation, operationOf } from '../replay/outcomes/logged-request.js';
import { forEachWrite, writeOf } from '../replay/outcomes/writes.js';
import { timeOf } from './logged-writes.js';

/** The ids of a member count as times after its counter has begun anew this often in a row. */
const MIN_RESTARTS = 3;
/** Reads take ids too, so the first write of a millisecond may have a counter up to this. */
const FIRST_COUNTERS = 3;
/** Maximum number of requests of one member that wait for that. */
const MAX_UNDECIDED = 1000;
/** Maximum number of Leases whose last renewal waits for its revision. */
const MAX_RENEWALS = 1000;

/** Returns the record that a member has kept in its data directory, which may have no spans. */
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
  /** Returns the number that is dated for an entry: its revision, or its index. */
  readonly positionOf: (entry: LogEntry) => number | undefined;
  /** Whether the times of sending are wanted. Otherwise a request may take a second more. */
  readonly datesRequests?: boolean;
  /** Whether the positions are revisions, of which the conditions of requests tell more. */
  readonly datesRevisions?: boolean;
  readonly decoding?: DecodeOptions | undefined;
}

/** The last request of one member. */
interface Sender {
  readonly id: bigint;
  readonly restarts: number;
  readonly undecided: TimeSpan[];
}

/**
 * Returns what a log tells about times: the ids of etcdkit's requests, and Kubernetes' Leases. The
 * ids of etcd count on from the start of the member, and one log may have both kinds.
 */
export async function loggedTimes(
  reader: LogReader,
  { positionOf, datesRequests = false, datesRevisions = false, decoding }: LoggedTimesOptions,
): Promise<TimeEvidence[]> {
  const clocks = new LeaseClocks(decoding);
  const renewals = new GuardedRenewals(clocks);
  const senders = new Map<bigint, Sender>();
  const times = new RevisionTimes();
  const add = (span: TimeSpan): void => {
    const { latest } = times;
    if (latest?.notBefore === span.notBefore && span.last > latest.last)
      times.extend(span.last, span.notAfter);
    else if (span.first > (latest?.last ?? 0)) times.put(span);
  };
  await reader.entries((entry) => {
    const logged = entry.isVerified ? loggedRequestOf(entry) : undefined;
    const sent = logged && 'id' in logged ? timeOf(logged.id) : undefined;
    if (logged === undefined || !('id' in logged) || sent === undefined) return;
    // The counter of etcd begins anew at each start, with which a member publishes its attributes.
    const isStart = logged.kind === 'clusterMemberAttrSet';
    const sender = nextOf(isStart ? undefined : senders.get(logged.id >> 48n), logged.id);
    senders.set(logged.id >> 48n, sender);
    const first = positionOf(entry);
    if (datesRevisions) renewals.see(operationOf(logged), first !== undefined);
    if (first !== undefined) {
      const notAfter = sent + (datesRequests ? 1 : EXACT_MILLIS);
      if (sender.undecided.length < MAX_UNDECIDED)
        sender.undecided.push({ first, last: first, notBefore: sent, notAfter });
      forEachWrite(operationOf(logged), (write) => {
        if (write.kind === 'put' && write.value) clocks.see(write.key, write.value, first);
      });
    }
    if (sender.restarts >= MIN_RESTARTS) for (const span of sender.undecided.splice(0)) add(span);
  });
  return [{ name: 'the requests in the log', spans: times.after(0) }, clocks.evidence()];
}

/**
 * Finds the revisions of renewals that a purged log does not prove. The API server makes each one
 * depend on the revision of the one before.
 */
class GuardedRenewals {
  readonly #clocks: LeaseClocks;
  readonly #last = new Map<string, { readonly guard: number; readonly value: Buffer }>();

  constructor(clocks: LeaseClocks) {
    this.#clocks = clocks;
  }

  /** @param isPlaced whether the revision of this request is known */
  see(operation: Operation | undefined, isPlaced: boolean): void {
    if (operation?.$case !== 'requestTxn') return;
    const [condition, put] = [
      operation.value.compare[0],
      writeOf(operation.value.success[0]?.request),
    ];
    if (condition?.targetUnion?.$case !== 'modRevision' || put?.kind !== 'put') return;
    const { key, value } = put;
    if (!value || !key.includes('leases/') || !key.equals(condition.key)) return;
    const [name, guard] = [key.toString('latin1'), condition.targetUnion.value];
    const last = this.#last.get(name);
    // Of several requests with one condition, only the first can succeed.
    if (last !== undefined && guard <= last.guard && guard > 0) return;
    if (last !== undefined && guard > 0) this.#clocks.see(key, last.value, guard);
    this.#last.delete(name);
    if (!isPlaced && this.#last.size < MAX_RENEWALS)
      this.#last.set(name, { guard, value: Buffer.from(value) });
  }
}

function nextOf(last: Sender | undefined, id: bigint): Sender {
  if (last !== undefined && id >> 8n === last.id >> 8n) return { ...last, id };
  const counter = Number(id & 0xffn);
  // The counter of etcd gets to a low number only by running over.
  const isRestart =
    counter >= 1 && counter <= FIRST_COUNTERS && Number((last?.id ?? 0n) & 0xffn) < 128;
  if (last === undefined || !isRestart) return { id, restarts: Number(isRestart), undecided: [] };
  return { id, restarts: last.restarts + 1, undecided: last.undecided };
}
