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

/*
 * The position of a resumable mirror: up to which revision of the source the destination is a copy.
 * A revision alone is not enough, because a source that was restored from a backup uses the same
 * numbers for other changes. So a position also has facts by which the source's history can be
 * recognized.
 */

/**
 * What the destination holds, relative to the revision of the position:
 * - `exact`: the keys of that revision.
 * - `partial`: the keys of that revision, and a part of the next revision, which did not fit into
 *   one transaction.
 * - `comparing`: any mixture of states, until the mirror has compared all keys of both clusters.
 */
export const POSITION_STATES = ['exact', 'partial', 'comparing'] as const;

/** How far a mirror has come in the history of its source. */
export interface Position {
  readonly clusterId: bigint;
  readonly revision: number;
  readonly state: (typeof POSITION_STATES)[number];
  /** The number of mirrored keys at the revision. With `lastChange`, it identifies the history. */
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

/**
 * Converts a position to the form in which the client describes a range that it has read. Given
 * that form, the client's watch (`RevisionFeed`) checks that the source still has the same history.
 */
export function rangeReadOf({ clusterId, revision, keyCount, lastChange }: Position): RangeRead {
  const header = ResponseHeader.create({ clusterId, revision });
  return { header, count: keyCount, kvs: [], lastChange };
}

/**
 * Checks that the source still has the history that has led to a position.
 * Returns the source's current revision.
 * @throws RollbackError if it was restored or replaced
 */
export async function requireHistory(
  source: Side,
  range: SourceRange,
  position: Position,
): Promise<number> {
  const header = await source.header(range.key);
  const rollback = await source.call(async ({ caller }, options) => {
    try {
      const seen = new SeenHistory(range, rangeReadOf(position));
      await seen.check(header, true, caller, options);
      return undefined;
    } catch (error) {
      if (error instanceof RollbackError) return error;
      throw error;
    }
  });
  if (rollback !== undefined) throw rollback;
  return header.revision;
}
