import { totalmem } from 'node:os';

/** Returns the machine's memory or the container's memory limit, whichever is lower, in bytes. */
export function memoryLimit(): number {
  return Math.min(totalmem(), process.constrainedMemory?.() || Number.POSITIVE_INFINITY);
}
