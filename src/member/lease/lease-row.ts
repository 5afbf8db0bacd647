import { Lease as LeaseCodec } from '../../protocol/proto/gen/leasepb/lease.js';
import type { Lease } from './lease.js';

/** Returns the key of a lease in its bucket: the id as 8 bytes, big-endian. */
export function leaseKey(id: bigint): Buffer {
  const key = Buffer.alloc(8);
  key.writeBigInt64BE(id);
  return key;
}

/** Encodes the row of a lease. Every member writes the same bytes. */
export function encodeLease(lease: Lease): Buffer {
  const row = { ID: lease.id, TTL: lease.ttlSeconds, RemainingTTL: lease.remainingTtlSeconds };
  return LeaseCodec.encode(row).finish();
}

/** @throws DecodeError if the row is damaged */
export function decodeLease(
  row: Uint8Array,
): Pick<Lease, 'id' | 'ttlSeconds' | 'remainingTtlSeconds'> {
  const { ID, TTL, RemainingTTL } = LeaseCodec.decode(row);
  return { id: ID, ttlSeconds: TTL, remainingTtlSeconds: RemainingTTL };
}
