import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { Steps } from '../../../base/steps.js';
import { encodeDeleteRangeResponse } from '../../../protocol/proto/hot/delete-range.js';
import { encodeRevisionHeader } from '../../../protocol/proto/hot/header.js';
import { encodePutResponse } from '../../../protocol/proto/hot/put.js';
import { appendRangeSummary } from '../../../protocol/proto/hot/range.js';
import { appendTxnResponse, beginTxnResponse } from '../../../protocol/proto/hot/txn.js';
import { fieldOf } from '../../../protocol/proto/message-table.js';
import { MessagePieces } from '../../../protocol/proto/wire/message-pieces.js';
import type { DeleteRangeResult } from './delete-range.js';
import { AT_ONCE, type RangeResult } from './range.js';
import type { BranchResult, OperationResult } from './txn.js';

const HEADER = fieldOf('etcdserverpb.RangeResponse', 'header').number;
const KVS = fieldOf('etcdserverpb.RangeResponse', 'kvs').number;
const PREV_KVS = fieldOf('etcdserverpb.DeleteRangeResponse', 'prev_kvs').number;

/** Number of KeyValues appended per step. */
const STEP_KEYS = 256;

/** Whether the responses are too large to be encoded in one turn of the event loop. */
export function isLargeResult(results: readonly OperationResult[]): boolean {
  let { keys, bytes } = AT_ONCE;
  const exceeds = (result: OperationResult): boolean => {
    if (result.kind === 'txn') return result.value.results.some(exceeds);
    const keyValues = keyValuesOf(result);
    keys -= 1 + keyValues.length;
    if (keys < 0) return true;
    for (const { length } of keyValues) bytes -= length;
    return bytes < 0;
  };
  return results.some(exceeds);
}

function keyValuesOf(result: OperationResult): readonly Buffer[] {
  switch (result.kind) {
    case 'range':
      return result.value.keyValues;
    case 'deleteRange':
      return result.value.previous;
    default:
      return [];
  }
}

/** Encodes the same message as `encodeTxnResult`, in short steps. */
export function* encodeTxnInSteps(header: Uint8Array, result: BranchResult): Steps<MessagePieces> {
  const response = beginTxnResponse(header, result.succeeded);
  for (const [position, operation] of result.results.entries()) {
    appendTxnResponse(response, operation.kind, yield* encodeOperation(operation));
    if (position % STEP_KEYS === STEP_KEYS - 1) yield;
  }
  return response;
}

function* encodeOperation({ kind, value }: OperationResult): Steps<Uint8Array | MessagePieces> {
  switch (kind) {
    case 'range':
      return yield* encodeRange(encodeRevisionHeader(value.revision), value);
    case 'put':
      return encodePutResponse(encodeRevisionHeader(value.revision), value.previous);
    case 'deleteRange':
      return yield* encodeDeleteInSteps(encodeRevisionHeader(value.revision), value);
    case 'txn':
      return yield* encodeTxnInSteps(EMPTY_BYTES, value);
  }
}

function* encodeRange(header: Uint8Array, result: RangeResult): Steps<MessagePieces> {
  const response = new MessagePieces();
  response.appendField(HEADER, header);
  yield* appendKeyValues(response, KVS, result.keyValues);
  appendRangeSummary(response, result.more, result.count);
  return response;
}

/** Encodes the same message as `encodeDeleteRangeResponse`, in short steps. */
export function* encodeDeleteInSteps(
  header: Uint8Array,
  { deleted, previous }: DeleteRangeResult,
): Steps<MessagePieces> {
  const response = new MessagePieces();
  response.append(encodeDeleteRangeResponse(header, deleted, []));
  response.endPiece();
  yield* appendKeyValues(response, PREV_KVS, previous);
  return response;
}

function* appendKeyValues(
  response: MessagePieces,
  field: number,
  keyValues: readonly Buffer[],
): Steps<void> {
  for (const [position, keyValue] of keyValues.entries()) {
    response.appendField(field, keyValue);
    if (position % STEP_KEYS === STEP_KEYS - 1) yield;
  }
}
