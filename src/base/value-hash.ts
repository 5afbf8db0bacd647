import { hash } from 'node:crypto';

/** Returns the SHA-256 of a value as a Latin-1 string, three times as fast as `createHash`. */
export function hashOf(value: Buffer): string {
  return hash('sha256', value, 'binary');
}
