import { readFileSync, realpathSync } from 'node:fs';
import { getSystemErrorName } from 'node:util';
import { loadCLibrary } from '../c-library.js';

/** Locks pages when they are first read instead of reading all of them at once; see mlock2(2). */
const MLOCK_ONFAULT = 1;

/** Locks the pages of a file that this process has mapped, so that they stay in memory. */
export type LockMappedFile = (path: string) => void;

/**
 * Returns a function that keeps the pages of a mapped file in memory once they have been read. That
 * function throws an Error if the system refuses to lock the pages.
 * @throws Error if memory cannot be locked on this machine
 */
export async function openMemoryLock(): Promise<LockMappedFile> {
  const calls = await loadCLibrary();
  if (calls === undefined) {
    throw new Error('cannot lock memory: this needs Linux and the npm package koffi');
  }
  const lock = calls.library.func('int mlock2(uint64_t address, size_t length, uint32_t flags)');
  return (path) => {
    for (const { start, length } of mappingsOf(path)) {
      if (lock(start, length, MLOCK_ONFAULT) === 0) continue;
      const reason = getSystemErrorName(-calls.errno());
      throw new Error(
        `cannot lock ${path} in memory: ${reason}; allow it with "ulimit -l unlimited" or LimitMEMLOCK=infinity`,
      );
    }
  };
}

interface Mapping {
  readonly start: bigint;
  readonly length: bigint;
}

/** A line of /proc/self/maps is `start-end permissions offset device inode path`. */
const READ_ONLY_SHARED = /^([\da-f]+)-([\da-f]+) r--s \S+ \S+ \S+ +(.*)/s;

/** Returns the shared, read-only mappings of a file in this process. Works only on Linux. */
function mappingsOf(path: string): Mapping[] {
  const listed = realpathSync(path).replaceAll('\n', '\\012');
  return readFileSync('/proc/self/maps', 'utf8')
    .split('\n')
    .flatMap((line) => {
      const [, from, to, name] = READ_ONLY_SHARED.exec(line) ?? [];
      if (name !== listed) return [];
      const start = BigInt(`0x${from}`);
      return { start, length: BigInt(`0x${to}`) - start };
    });
}
