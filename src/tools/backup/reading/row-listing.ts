import { EMPTY_BYTES, keyBytes } from '../../../base/bytes.js';
import { isWithin } from '../../../base/range-bounds.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { IndexPage, IndexPageRequest, StateRange } from '../../files/keys/index/file-index.js';
import type { RowFile } from './row-file.js';

/* Lists a state from rows that have been loaded, in the same terms as the index of a database. */

export function countIn(file: RowFile, range: StateRange): number {
  let count = 0;
  for (const _ of liveRows(file, range)) count++;
  return count;
}

export function pageOf(file: RowFile, request: IndexPageRequest): IndexPage {
  const { limit, maxBytes = Infinity, keysOnly, filter } = request;
  const [keyValues, valueBytes]: [KeyValue[], number[]] = [[], []];
  let bytes = 0;
  for (const row of liveRows(file, request)) {
    const isFull = keyValues.length >= limit || bytes >= maxBytes;
    if (isFull && filter === undefined)
      return { keyValues, valueBytes, next: keyBytes(file.keyOf(row)) };
    const change = file.view(row);
    if (filter?.(change.key, change.value) === false) continue;
    if (isFull) return { keyValues, valueBytes, next: Buffer.from(change.key) };
    valueBytes.push(change.valueEnd - change.valueStart);
    if (keysOnly) keyValues.push(withoutValue(change, file.revisionOf(row)));
    else {
      keyValues.push(change.keyValue());
      bytes += file.lengthOf(row);
    }
  }
  return { keyValues, valueBytes, next: undefined };
}

/** Returns the page of a single key. */
export function pageWith(found: KeyValue | undefined, keysOnly = false): IndexPage {
  if (found === undefined) return { keyValues: [], valueBytes: [], next: undefined };
  const keyValue = keysOnly ? withoutValue(found, found.modRevision) : found;
  return { keyValues: [keyValue], valueBytes: [found.value.length], next: undefined };
}

/** Yields the row of each key that exists at a revision, in the order of the keys. */
function* liveRows(file: RowFile, { bounds, revision }: StateRange): Generator<number> {
  for (const key of file.keysFrom(bounds.start)) {
    if (!isWithin(key, bounds)) return;
    const { last } = file.around(key, revision);
    if (last !== undefined && !file.isDeletion(last)) yield last;
  }
}

function withoutValue(
  { key, createRevision, version, lease }: Omit<KeyValue, 'value' | 'modRevision'>,
  modRevision: number,
): KeyValue {
  return { key: Buffer.from(key), createRevision, modRevision, version, value: EMPTY_BYTES, lease };
}
