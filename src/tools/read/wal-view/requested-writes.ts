import { EMPTY_BYTES, keyText } from '../../../base/bytes.js';
import { boundsOf } from '../../../base/range-bounds.js';
import { demandedRevision } from '../../../member/replay/outcomes/known-keys.js';
import { type LoggedRequest, operationOf } from '../../../member/replay/outcomes/logged-request.js';
import type { Outcome } from '../../../member/replay/outcomes/outcome.js';
import type { Compare, RequestOp } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  forEachWrite,
  type KeyWrite,
  keysOf,
  writeOf,
} from '../../../protocol/proto/requests/writes.js';
import type { LeaseEnd } from '../../replay/outcomes/lease-ends.js';

export interface RequestedWrite {
  readonly write: KeyWrite;
  /** Whether the request may have been applied without this write, by taking another branch. */
  readonly isAlternative: boolean;
  /** The mod revision that the key must have for this write; 0 if it must be absent. */
  readonly demanded: number | undefined;
}

/**
 * Returns the writes of a request: those of the branch that it took, or of both if that is unknown.
 * If its comparison failed and nothing was written, these are the writes that it attempted.
 */
export function requestedWrites(logged: LoggedRequest, { succeeded }: Outcome): RequestedWrite[] {
  if (logged.kind !== 'txn') return writesIn([{ request: operationOf(logged) }], []);
  const { compare, success, failure } = logged.request;
  const [ifHeld, ifFailed] = [writesIn(success, compare), writesIn(failure, [])];
  if (succeeded === true || compare.length === 0 || ifFailed.length === 0) return ifHeld;
  if (succeeded === false) return ifFailed;
  return [...ifHeld, ...ifFailed].map((each) => ({ ...each, isAlternative: true }));
}

export function leaseDeletions({ keys }: LeaseEnd): RequestedWrite[] {
  return keys.map(({ key, isCertain }) => ({
    write: { kind: 'delete', range: boundsOf({ key, rangeEnd: EMPTY_BYTES }) },
    isAlternative: !isCertain,
    demanded: undefined,
  }));
}

function writesIn(branch: readonly RequestOp[], conditions: readonly Compare[]): RequestedWrite[] {
  const writes: RequestedWrite[] = [];
  for (const { request } of branch) {
    const isNested = writeOf(request) === undefined;
    forEachWrite(request, (write) => {
      const condition = conditions.find(({ key }) => keyText(key) === keysOf(write).start);
      writes.push({
        write,
        isAlternative: isNested,
        demanded: condition && demandedRevision(condition),
      });
    });
  }
  return writes;
}
