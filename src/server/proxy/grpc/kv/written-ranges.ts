import { EMPTY_BYTES } from '../../../../base/bytes.js';
import type { RequestOp } from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { WireRange } from '../../cluster/namespace.js';

/** Returns the keys that an operation of a transaction may write. */
export function writtenRanges({ request }: RequestOp): WireRange[] {
  switch (request?.$case) {
    case 'requestPut':
      return [{ key: request.value.key, rangeEnd: EMPTY_BYTES }];
    case 'requestDeleteRange':
      return [request.value];
    case 'requestTxn':
      return [...request.value.success, ...request.value.failure].flatMap(writtenRanges);
    default:
      return [];
  }
}
