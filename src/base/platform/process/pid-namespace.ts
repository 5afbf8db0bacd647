import { statSync } from 'node:fs';
import { isSystemError } from '../errno.js';

/** Zero if the system has no PID namespaces, or does not show them. */
export function ownPidNamespace(): number {
  try {
    return statSync('/proc/self/ns/pid').ino;
  } catch (error) {
    if (isSystemError(error)) return 0;
    throw error;
  }
}
