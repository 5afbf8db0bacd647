import { createHash } from 'node:crypto';
import type { PasswordHasher } from '../../base/platform/passwords/password-hasher.js';

const SALT_BYTES = 16;

/**
 * Returns a function that hashes a plain-text password from an etcd 3.4 log entry when the entry is
 * applied. The salt is derived from the user's name, so that every member stores the same row.
 */
export function plainPasswordHasher(
  hasher: PasswordHasher,
  cost: number,
): (username: string, password: string) => string {
  return (username, password) => {
    const salt = createHash('sha256').update(username).digest().subarray(0, SALT_BYTES);
    return hasher.hashWithSalt(password, cost, salt);
  };
}
