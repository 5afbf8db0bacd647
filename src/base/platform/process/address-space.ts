import { readFileSync } from 'node:fs';
import { isErrno } from '../errno.js';

/**
 * Returns the limit on the address space of this process (`ulimit -v`) in bytes, or undefined if
 * there is none or the system does not tell it.
 */
export function addressSpaceLimit(): number | undefined {
  return numberIn('/proc/self/limits', /^Max address space +(\d+)/m);
}

/** Returns how many more bytes this process may map. */
export function freeAddressSpace(): number {
  const limit = addressSpaceLimit();
  if (limit === undefined) return Number.POSITIVE_INFINITY;
  return limit - 1024 * (numberIn('/proc/self/status', /^VmSize:\s+(\d+) kB/m) ?? 0);
}

function numberIn(path: string, pattern: RegExp): number | undefined {
  try {
    const digits = pattern.exec(readFileSync(path, 'latin1'))?.[1];
    return digits === undefined ? undefined : Number(digits);
  } catch (error) {
    if (isErrno(error, 'ENOENT', 'EACCES', 'EPERM', 'ERR_ACCESS_DENIED')) return undefined;
    throw error;
  }
}
