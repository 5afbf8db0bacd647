import { errorMessage } from '../../errors.js';

/** Maximum length of a password for bcrypt, in bytes of UTF-8. */
export const MAX_PASSWORD_BYTES = 72;

/**
 * Hashes passwords with bcrypt. This is an interface so that user management does not depend on
 * native code. All methods fail with {@link PasswordHasherError} if bcrypt is not available.
 */
export interface PasswordHasher {
  /**
   * Returns the hash of a password with a random salt, in the form `$2a$10$...`. The password may
   * be up to {@link MAX_PASSWORD_BYTES} bytes long. Does not block the event loop.
   *
   * @param cost bcrypt cost factor (the logarithm of the work), from 4 to 31
   */
  hash(password: string, cost: number): Promise<string>;
  /**
   * Returns whether the password matches the hash; false if the hash is invalid. Does not block the
   * event loop.
   */
  verify(password: string, hash: Uint8Array): Promise<boolean>;
  /**
   * Like {@link hash}, but synchronous and with a given salt of 16 bytes. Blocks the event loop.
   */
  hashWithSalt(password: string, cost: number, salt: Uint8Array): string;
}

/** The native bcrypt module cannot be loaded on this platform. */
export class PasswordHasherError extends Error {
  constructor(cause: unknown) {
    const reason = errorMessage(cause);
    super(
      `the native module @node-rs/bcrypt, which passwords need, cannot be loaded: ${reason.split('\n', 1)[0]}`,
      { cause },
    );
    this.name = 'PasswordHasherError';
  }
}
