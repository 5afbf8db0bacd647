import {
  MAX_PASSWORD_BYTES,
  type PasswordHasher,
} from '../../base/platform/passwords/password-hasher.js';
import { etcdError } from '../../protocol/proto/errors.js';

/**
 * Maximum number of passwords that are hashed or checked at the same time. Hashing and disk access
 * share a pool of four threads, and some threads must stay free for writes.
 */
export const MAX_CONCURRENT_HASHES = 2;
/** Maximum number of passwords that wait to be hashed or checked. */
export const MAX_WAITING_HASHES = 1000;

/** Hashes and checks passwords outside the event loop, a few at a time. */
export class PasswordWork {
  readonly #hasher: PasswordHasher;
  readonly #cost: number;
  readonly #waiting: (() => void)[] = [];
  #running = 0;
  /** A dummy hash that the password is checked against if the user has no hash or is unknown. */
  #decoy: Promise<Buffer> | undefined;

  /** @param cost the bcrypt cost of new hashes, 4 to 31 */
  constructor(hasher: PasswordHasher, cost: number) {
    this.#hasher = hasher;
    this.#cost = cost;
  }

  /**
   * Returns the hash of a password in the format that requests use: the bcrypt string in base64.
   * @throws EtcdError PasswordTooLong, RequestTooManyRequests; PasswordHasherError
   */
  async hash(password: string): Promise<string> {
    requireHashable(password);
    const text = await this.#inTurn(() => this.#hasher.hash(password, this.#cost));
    return Buffer.from(text).toString('base64');
  }

  /**
   * Checks a password against a hash. Without a hash it returns false after the same amount of
   * work, so that the response time does not reveal which users exist.
   * @param confirm called right before the check
   * @throws EtcdError RequestTooManyRequests; PasswordHasherError; what `confirm` throws
   */
  async verify(
    password: string,
    hash: Uint8Array | undefined,
    confirm: () => void = () => {},
  ): Promise<boolean> {
    const isReal = hash !== undefined && hash.length > 0;
    return this.#inTurn(async () => {
      confirm();
      // Create the decoy hash even if this user has a hash. Otherwise the first check for an
      // unknown user would take longer.
      const decoy = await this.#decoyHash();
      const matches = await this.#hasher.verify(password, isReal ? hash : decoy);
      return isReal && matches;
    });
  }

  #decoyHash(): Promise<Buffer> {
    this.#decoy ??= this.#hasher.hash('', this.#cost).then((text) => Buffer.from(text));
    return this.#decoy;
  }

  async #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#running >= MAX_CONCURRENT_HASHES) {
      if (this.#waiting.length >= MAX_WAITING_HASHES) throw etcdError('RequestTooManyRequests');
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    } else {
      this.#running++;
    }
    try {
      return await work();
    } finally {
      const next = this.#waiting.shift();
      // Pass the slot to the next waiting password. Free the slot only if no password is waiting.
      if (next === undefined) this.#running--;
      else next();
    }
  }
}

/**
 * Like etcd, refuses passwords that are too long. bcrypt ignores everything after 72 bytes.
 * @throws EtcdError PasswordTooLong
 */
export function requireHashable(password: string): void {
  if (Buffer.byteLength(password) > MAX_PASSWORD_BYTES) throw etcdError('PasswordTooLong');
}
