import { keyBytes } from '../../../../base/bytes.js';
import { FROM_KEY, ONE_KEY } from '../../../../base/key-range.js';
import { isOneKey } from '../../../../base/range-bounds.js';
import type { RequestOp } from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { forEachWrite, keysOf } from '../../../../protocol/proto/requests/writes.js';
import type { WireRange } from '../../cluster/namespace.js';

/** Returns the keys that an operation of a transaction may write. */
export function writtenRanges({ request }: RequestOp): WireRange[] {
  const ranges: WireRange[] = [];
  forEachWrite(request, (write) => {
    const keys = keysOf(write);
    const rangeEnd = isOneKey(keys) ? ONE_KEY : (keys.end ?? FROM_KEY);
    ranges.push({ key: keyBytes(keys.start), rangeEnd: keyBytes(rangeEnd) });
  });
  return ranges;
}
