import { nodeClock } from '../../base/platform/time/node-clock.js';
import { boundsOf, isOneKey, overlap, type RangeBounds } from '../../base/range-bounds.js';
import { requestTimeOf } from '../../member/proposals/pending-requests.js';
import {
  type LoggedRequest,
  loggedRequestOf,
  operationOf,
} from '../../member/replay/outcomes/logged-request.js';
import type { Outcome } from '../../member/replay/outcomes/outcome.js';
import { decodeInternalRaftRequest } from '../../protocol/proto/hot/internal-request.js';
import { forEachWrite, keysOf } from '../../protocol/proto/requests/writes.js';
import type { MemberLog } from '../replay/outcomes/member-log.js';
import { isAheadOf, recordOf } from './recorded-times.js';
import type { RequestOrigin, SourceRange } from './source.js';

/*
 * Reads two things from a member's write-ahead log that its database does not keep: which request
 * made a revision (for the user and the time that `history` shows), and the TTLs of leases that
 * have ended since. `log-source.ts` loads this file when one of them is asked for.
 */

/**
 * Limits memory: of the requests and of the leases in a log, at least this many of the latest are
 * kept, and at most twice as many.
 */
const MAX_KEPT = 300_000;

/**
 * Returns, for each revision that may have changed a range of keys, the request that made it: its
 * log index, its user and its time. A revision is missing if the log lacks its request, or does not
 * show which of several requests made it.
 * @throws WalError, ErrnoException
 */
export async function loggedOrigins(
  log: MemberLog,
  range: SourceRange,
): Promise<Map<number, RequestOrigin>> {
  const outcomes = await log.outcomes();
  const recordedTimeOf = await recordOf(log);
  const wanted = boundsOf(range);
  const origins = new LatestEntries<number, RequestOrigin>();
  const leases = new LatestEntries<bigint, number>();
  await log.reader.entries((entry) => {
    const [logged, outcome] = [loggedRequestOf(entry), outcomes.of(entry)];
    if (entry.isVerified) noteGrant(leases, logged, outcome);
    const { revision } = outcome;
    if (revision === undefined) return;
    const endedLease = logged.kind === 'leaseRevoke' ? logged.request.ID : undefined;
    const deletedRanges: RangeBounds[] = [];
    let lease = 0n;
    let isWanted = endedLease !== undefined;
    forEachWrite(operationOf(logged), (write) => {
      const keys = keysOf(write);
      if (!overlap(keys, wanted)) return;
      isWanted = true;
      if (write.kind === 'put') lease ||= write.lease ?? 0n;
      if (!isOneKey(keys)) deletedRanges.push(keys);
    });
    if (!isWanted) return;
    const { id, header } = decodeInternalRaftRequest(entry.data);
    // The leader revokes an expired lease in the name of root. A revocation by root therefore does
    // not show that a person did it, and no user is reported.
    const mayBeExpiry = endedLease !== undefined && header?.username === 'root';
    const seconds = leases.map.get(lease);
    const sent = timeOf(id);
    origins.add(revision, {
      index: entry.index,
      user: mayBeExpiry ? '' : (header?.username ?? ''),
      notBefore: isAheadOf(recordedTimeOf?.(entry), sent ?? 0) ? undefined : sent,
      ...(seconds === undefined ? {} : { grant: { id: lease, seconds } }),
      ...(endedLease === undefined ? {} : { endedLease }),
      ...(deletedRanges.length === 0 ? {} : { deletedRanges }),
    });
  });
  return origins.map;
}

/** Returns the TTL of each lease that a log has granted. */
export async function loggedLeases(log: MemberLog): Promise<Map<bigint, number>> {
  const outcomes = await log.outcomes();
  const leases = new LatestEntries<bigint, number>();
  await log.reader.entries((entry) => {
    if (entry.isVerified) noteGrant(leases, loggedRequestOf(entry), outcomes.of(entry));
  });
  return leases.map;
}

function noteGrant(
  leases: LatestEntries<bigint, number>,
  logged: LoggedRequest,
  { kind }: Outcome,
): void {
  if (logged.kind === 'leaseGrant' && kind !== 'refused')
    leases.add(logged.request.ID, logged.request.TTL);
}

/** A map that drops its oldest entries, many at a time, and keeps at least {@link MAX_KEPT}. */
class LatestEntries<Key, Value> {
  map = new Map<Key, Value>();

  add(key: Key, value: Value): void {
    this.map.set(key, value);
    if (this.map.size >= 2 * MAX_KEPT) this.map = new Map([...this.map].slice(-MAX_KEPT));
  }
}

/** Returns the time in the id of a request, or undefined if the request has no id. */
export function timeOf(id: bigint): number | undefined {
  return requestTimeOf(id, nodeClock.wallMillis());
}
