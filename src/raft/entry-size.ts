import type { Entry } from './types.js';

/** Returns the length of a protobuf varint for a non-negative safe integer. */
function varintSize(value: number): number {
  let size = 1;
  for (let rest = value; rest >= 128; rest /= 128) size++;
  return size;
}

/**
 * Returns the length of the encoded entry, including numeric fields whose value is 0.
 *
 * Encoded lengths differ between versions of etcd. Use them only to limit the size of batches,
 * never for a decision that must be the same on all members.
 */
export function entrySize(entry: Entry): number {
  const length = entry.data.length;
  const scalars = 4 + varintSize(entry.term) + varintSize(entry.index);
  return length === 0 ? scalars : scalars + 1 + varintSize(length) + length;
}

/** Returns the total encoded length of the entries in bytes. */
export function entriesSize(entries: readonly Entry[]): number {
  let size = 0;
  for (const entry of entries) size += entrySize(entry);
  return size;
}

/**
 * Returns the total length of the entries' data in bytes. The size limit for uncommitted entries
 * applies to this number.
 */
export function payloadSize(entries: readonly Entry[]): number {
  let size = 0;
  for (const entry of entries) size += entry.data.length;
  return size;
}

/**
 * Returns as many leading entries as fit into `maxSize` encoded bytes, but always at least one
 * entry.
 */
export function limitSize(entries: readonly Entry[], maxSize: number): readonly Entry[] {
  if (maxSize === Number.POSITIVE_INFINITY) return entries;
  let size = 0;
  let count = 0;
  for (const entry of entries) {
    size += entrySize(entry);
    if (size > maxSize && count > 0) return entries.slice(0, count);
    count++;
  }
  return entries;
}
