import { keyText } from '../../../base/bytes.js';
import { demandedRevision } from '../../../member/replay/outcomes/known-keys.js';
import { type LoggedRequest, operationOf } from '../../../member/replay/outcomes/logged-request.js';
import type { Maybe, Outcome } from '../../../member/replay/outcomes/outcome.js';
import type {
  Compare,
  RequestOp,
  TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type KeyWrite, keysOf, writeOf } from '../../../protocol/proto/requests/writes.js';

export interface RequestedWrite {
  readonly write: KeyWrite;
  /** Whether the request may have been applied without this write, by taking another branch. */
  readonly isAlternative: boolean;
  /** The mod revision that the key must have for this write; 0 if it must be absent. */
  readonly demanded: number | undefined;
}

/** Returns whether the comparisons of the next nested transaction held. */
type NextResult = () => Maybe;

/**
 * Returns the writes of a request: those of the branches that it took, or of both if that is unknown.
 * If its comparison failed and nothing was written, these are the writes that it attempted.
 */
export function requestedWrites(
  logged: LoggedRequest,
  { succeeded, nested = '' }: Outcome,
): RequestedWrite[] {
  let reached = 0;
  const next: NextResult = () => ({ y: true, n: false })[nested[reached++] ?? '?'];
  if (logged.kind !== 'txn') return writesIn([{ request: operationOf(logged) }], [], next);
  const { compare, failure } = logged.request;
  const writesIfFailed = writesIn(failure, [], () => undefined).length > 0;
  const held = compare.length === 0 || !writesIfFailed || succeeded;
  return writesOfTxn(logged.request, held, compare, next);
}

function writesOfTxn(
  { success, failure }: TxnRequest,
  held: Maybe,
  conditions: readonly Compare[],
  next: NextResult,
): RequestedWrite[] {
  const writes = [
    ...(held === false ? [] : writesIn(success, conditions, next)),
    ...(held === true ? [] : writesIn(failure, [], next)),
  ];
  return held === undefined ? writes.map((each) => ({ ...each, isAlternative: true })) : writes;
}

function writesIn(
  branch: readonly RequestOp[],
  conditions: readonly Compare[],
  next: NextResult,
): RequestedWrite[] {
  return branch.flatMap(({ request }) => {
    if (request?.$case === 'requestTxn')
      return writesOfTxn(request.value, next(), conditions, next);
    const write = writeOf(request);
    if (write === undefined) return [];
    const condition = conditions.find(({ key }) => keyText(key) === keysOf(write).start);
    return { write, isAlternative: false, demanded: condition && demandedRevision(condition) };
  });
}
