import { EMPTY_BYTES } from '../../../base/bytes.js';
import { encodeDeleteRangeResponse } from '../../../protocol/proto/hot/delete-range.js';
import { encodeRevisionHeader } from '../../../protocol/proto/hot/header.js';
import { encodePutResponse } from '../../../protocol/proto/hot/put.js';
import { encodeRangeResponse } from '../../../protocol/proto/hot/range.js';
import {
  type EncodedResponse,
  encodeOnePutResponse,
  encodeTxnResponse,
} from '../../../protocol/proto/hot/txn.js';
import type { BranchResult, OperationResult } from './txn.js';

/**
 * Encodes a TxnResponse that begins with an encoded header. As in etcd, the headers of the
 * individual operations hold only the revision, and the header of a nested transaction is present
 * but empty.
 */
export function encodeTxnResult(header: Uint8Array | undefined, result: BranchResult): Buffer {
  const { succeeded, results } = result;
  const only = results.length === 1 ? results[0] : undefined;
  if (header !== undefined && only?.kind === 'put' && only.value.previous === undefined) {
    return encodeOnePutResponse(header, succeeded, only.value.revision);
  }
  return encodeTxnResponse(header, succeeded, results.map(encodeOperation));
}

function encodeOperation(result: OperationResult): EncodedResponse {
  return { kind: result.kind, bytes: encodeOperationBytes(result) };
}

function encodeOperationBytes({ kind, value }: OperationResult): Buffer {
  switch (kind) {
    case 'range': {
      const header = encodeRevisionHeader(value.revision);
      return encodeRangeResponse(header, value.keyValues, value.more, value.count);
    }
    case 'put':
      return encodePutResponse(encodeRevisionHeader(value.revision), value.previous);
    case 'deleteRange': {
      const header = encodeRevisionHeader(value.revision);
      return encodeDeleteRangeResponse(header, value.deleted, value.previous);
    }
    case 'txn':
      return encodeTxnResult(EMPTY_BYTES, value);
  }
}
