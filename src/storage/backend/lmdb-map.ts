import { humanizeBytes } from '../../base/go-format.js';

/*
 * LMDB maps its whole file into memory, with room to grow. If the file outgrows the map, lmdb-js
 * maps it again at twice its size and keeps the old map. If the system refuses that second map,
 * the process crashes, so the room is checked first.
 */

/** Size of the map in bytes if there is no limit: twice the largest quota that etcd recommends. */
const MAP_BYTES = 2 ** 34;
/** Address space that a map must leave for the heap and for threads. */
const RESERVED_BYTES = 128 * 2 ** 20;
/** Room for pages that a commit copies, in addition to its rows. */
const COMMIT_BYTES = 16 * 2 ** 20;

export const ADDRESS_SPACE_ADVICE =
  'raise the limit on virtual memory (ulimit -v, or LimitAS in systemd)';

/**
 * Returns the size of the map for a file. Under a limit it is half of the free address space; the
 * rest is for the heap, and for the second file of a defragmentation.
 *
 * @throws Error if the file does not fit
 */
export function mapBytesFor(fileBytes: number, freeBytes: number): number {
  const least = fileBytes + 2 * COMMIT_BYTES;
  requireFree(least, freeBytes);
  const wanted = Math.min(MAP_BYTES, (freeBytes - RESERVED_BYTES) / 2);
  return Math.ceil(Math.max(least, wanted) / 2 ** 20) * 2 ** 20;
}

/**
 * Checks that a commit can take the file to a length of `fileBytes`.
 * @throws Error if the file would have to be mapped again and there is no room for that
 */
export function requireRoomToGrow(
  fileBytes: number,
  mapBytes: number,
  freeBytes: () => number,
): void {
  const end = fileBytes + COMMIT_BYTES;
  if (end >= mapBytes) requireFree(2 * end, freeBytes());
}

function requireFree(bytes: number, freeBytes: number): void {
  if (bytes + RESERVED_BYTES <= freeBytes) return;
  const left = humanizeBytes(Math.max(0, freeBytes - RESERVED_BYTES));
  throw new Error(
    `the database needs ${humanizeBytes(bytes)} of address space, but only ${left} are left; ${ADDRESS_SPACE_ADVICE}`,
  );
}
