import crypto from 'node:crypto';

/**
 * Returns the SHA-256 of a value as a Latin-1 string. On Node.js 20.12 and later it uses a function
 * that is three times as fast as `createHash`.
 */
export function hashOf(value: Buffer): string {
  if (crypto.hash !== undefined) return crypto.hash('sha256', value, 'binary');
  return crypto.createHash('sha256').update(value).digest('binary');
}
