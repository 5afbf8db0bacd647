import { totalmem } from 'node:os';

/** Returns the memory of the machine, or the limit of the container if that is lower, in bytes. */
export function memoryLimit(): number {
  return Math.min(totalmem(), process.constrainedMemory?.() || Number.POSITIVE_INFINITY);
}
