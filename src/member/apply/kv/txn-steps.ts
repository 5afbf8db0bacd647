import { type KeyText, keyText } from '../../../base/bytes.js';
import type {
  Compare,
  RangeRequest,
  TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeRevisionHeader } from '../../../protocol/proto/hot/header.js';
import { encodeRangeResponse } from '../../../protocol/proto/hot/range.js';
import { appendTxnResponse, beginTxnResponse } from '../../../protocol/proto/hot/txn.js';
import type { MessagePieces } from '../../../protocol/proto/wire/message-pieces.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';
import { compareAbsent, compareEntry } from './compare.js';
import { AT_ONCE, executeRangeWithin } from './range.js';
import { keysIn, type ReadPace, readRangeInSteps } from './range-steps.js';
import { checkTxnRange } from './txn.js';

/** Number of keys read from the index at a time. */
const STEP_KEYS = 128;

/**
 * The encoded response to a read-only transaction, and how many keys it contains for each range.
 */
export interface TxnRead {
  readonly response: MessagePieces;
  readonly counts: readonly number[];
}

/**
 * Executes a read-only transaction of any size in small steps and returns the encoded response. The
 * reader must stay at its revision while other requests are applied.
 * @param encodeHeader returns the response header for the store's revision
 * @throws EtcdError FutureRev, Compacted; and the error with which `pace.pause` rejects
 */
export async function readTxnInSteps(
  reader: MvccReader,
  request: TxnRequest,
  encodeHeader: (revision: number) => Uint8Array,
  pace: ReadPace,
): Promise<TxnRead> {
  const held = await countHeldCompares(reader, request.compare, pace);
  const succeeded = held === request.compare.length;
  const ranges = rangesOf(succeeded ? request.success : request.failure);
  for (const range of ranges) checkTxnRange(reader, range);
  const response = beginTxnResponse(encodeHeader(reader.revision), succeeded);
  const rangePace: ReadPace = {
    pause: (heldBytes) => pace.pause(response.heldBytes + heldBytes),
  };
  const counts: number[] = [];
  for (const range of ranges) {
    const found = executeRangeWithin(reader, range, AT_ONCE);
    if (found === undefined) {
      const pieces = await readRangeInSteps(reader, range, encodeRevisionHeader, rangePace);
      counts.push(keysIn(pieces));
      appendTxnResponse(response, 'range', pieces);
    } else {
      const { revision, keyValues, more, count } = found;
      const header = encodeRevisionHeader(revision);
      counts.push(keyValues.length);
      appendTxnResponse(response, 'range', encodeRangeResponse(header, keyValues, more, count));
    }
    await pace.pause(response.heldBytes);
  }
  reader.countRead(held + (succeeded ? 0 : 1) + ranges.length);
  return { response, counts };
}

function rangesOf(operations: TxnRequest['success']): RangeRequest[] {
  return operations.map(({ request }) => {
    if (request?.$case !== 'requestRange')
      throw new Error('the transaction contains an operation that is not a range');
    return request.value;
  });
}

/** Returns the number of compares that hold, counting up to the first compare that fails. */
async function countHeldCompares(
  reader: MvccReader,
  compares: readonly Compare[],
  pace: ReadPace,
): Promise<number> {
  let held = 0;
  for (const compare of compares) {
    if (!(await holds(reader, compare, pace))) break;
    held++;
  }
  return held;
}

async function holds(reader: MvccReader, compare: Compare, pace: ReadPace): Promise<boolean> {
  const rangeEnd = keyText(compare.rangeEnd);
  let isEmpty = true;
  let key: KeyText | undefined = keyText(compare.key);
  while (key !== undefined) {
    const { entries, next } = reader.selectChunk(key, rangeEnd, reader.revision, 0, STEP_KEYS);
    for (const entry of entries) {
      isEmpty = false;
      if (!compareEntry(reader, compare, entry)) return false;
      // Pause after each key, because values may be large.
      const waiting = pace.pause(0);
      if (waiting !== undefined) await waiting;
    }
    key = next;
    const waiting = pace.pause(0);
    if (waiting !== undefined) await waiting;
  }
  return isEmpty ? compareAbsent(compare) : true;
}
