import { RollbackError } from '../../../client/errors.js';
import {
  type Change,
  changeOf,
  type RangeRead,
  SeenHistory,
} from '../../../client/seen-history.js';
import { ResponseHeader } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { SourceChange, SourceRange } from '../../sources/source.js';
import type { Side } from './side.js';

/**
 * What the destination holds: `exact`ly the keys of the revision; those and a part of the next
 * change, which did not fit into one transaction (`partial`); or any mixture, until both sides have
 * been compared (`comparing`).
 */
export const POSITION_STATES = ['exact', 'partial', 'comparing'] as const;

/** How far a mirror has come in the history of its source. */
export interface Position {
  readonly clusterId: bigint;
  readonly revision: number;
  readonly state: (typeof POSITION_STATES)[number];
  /** The number of keys at the revision, and the last change. They identify the history. */
  readonly keyCount: number;
  readonly lastChange: Change | undefined;
}

/** Returns the position before the first copy. Revision 1 is the empty store. */
export function firstPosition(clusterId: bigint): Position {
  return { clusterId, revision: 1, state: 'comparing', keyCount: 0, lastChange: undefined };
}

/** Returns the position after the changes of the next revision. */
export function positionAfter(position: Position, changes: readonly SourceChange[]): Position {
  const last = changes.at(-1);
  if (last === undefined) return position;
  let { keyCount } = position;
  for (const { isDelete, keyValue } of changes) {
    if (isDelete) keyCount--;
    else if (keyValue.version === 1) keyCount++;
  }
  const lastChange = changeOf(last.keyValue, last.isDelete);
  return { ...position, revision: lastChange.revision, state: 'exact', keyCount, lastChange };
}

/** Returns the position in the form in which a watch continues it. */
export function rangeReadOf({ clusterId, revision, keyCount, lastChange }: Position): RangeRead {
  const header = ResponseHeader.create({ clusterId, revision });
  return { header, count: keyCount, kvs: [], lastChange };
}

/**
 * Checks that the source still has the history that has led to a position. Returns its revision.
 * @throws RollbackError if it was restored or replaced
 */
export async function requireHistory(
  source: Side,
  range: SourceRange,
  position: Position,
): Promise<number> {
  const header = await source.header(range.key);
  const rollback = await source.call(async ({ kv }, options) => {
    try {
      const seen = new SeenHistory(range, rangeReadOf(position));
      await seen.check(header, true, (request) => kv.range(request, options));
      return undefined;
    } catch (error) {
      if (error instanceof RollbackError) return error;
      throw error;
    }
  });
  if (rollback !== undefined) throw rollback;
  return header.revision;
}
