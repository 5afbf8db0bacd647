import { prefixEnd } from '../../base/key-range.js';
import { FollowRequest, type RequestPart } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { Backend } from '../../storage/backend/backend.js';
import { FOLLOW_PART_PREFIX } from '../../storage/follow-rows.js';

/*
 * One revision of the source may be larger than a log entry. Such a request is proposed in parts,
 * which wait in the backend, so that a revision is applied whole or not at all.
 */

/** Cuts an encoded request into parts of at most `bytes` bytes. */
export function* splitRequest(
  encoded: Buffer,
  transfer: bigint,
  bytes: number,
): Generator<RequestPart> {
  for (let position = 0; position * bytes < encoded.length; position++) {
    const end = (position + 1) * bytes;
    const piece = encoded.subarray(position * bytes, end);
    yield { transfer, position, piece, isLast: end >= encoded.length };
  }
}

/**
 * Stores a part. A first part discards the parts of any other request.
 * @returns the request after its last part; otherwise whether the part continues the stored ones
 */
export function addPart(backend: Backend, part: RequestPart): FollowRequest | boolean {
  const { transfer, position, piece, isLast } = part;
  if (position === 0) takeParts(backend);
  else if (backend.get('meta', partKey(transfer, position - 1)) === undefined) return false;
  if (isLast) return FollowRequest.decode(Buffer.concat([...takeParts(backend), piece]));
  backend.put('meta', partKey(transfer, position), piece);
  return true;
}

/** Removes the stored parts and returns them in order. */
export function takeParts(backend: Backend): Buffer[] {
  const rows = [...backend.range('meta', FOLLOW_PART_PREFIX, prefixEnd(FOLLOW_PART_PREFIX))];
  for (const [key] of rows) backend.delete('meta', key);
  return rows.map(([, piece]) => piece);
}

function partKey(transfer: bigint, position: number): Buffer {
  const numbers = Buffer.alloc(12);
  numbers.writeBigUInt64BE(transfer);
  numbers.writeUInt32BE(position, 8);
  return Buffer.concat([FOLLOW_PART_PREFIX, numbers]);
}
