import { createRequire } from 'node:module';
import { type PasswordHasher, PasswordHasherError } from './password-hasher.js';

type Bcrypt = typeof import('@node-rs/bcrypt');

let loaded: Bcrypt | undefined;

/** Loads the native module when it is first needed, because most servers have no passwords. */
function bcrypt(): Bcrypt {
  if (loaded === undefined) {
    const load = createRequire(import.meta.url);
    try {
      loaded = load('@node-rs/bcrypt') as Bcrypt;
    } catch (error) {
      throw new PasswordHasherError(error);
    }
  }
  return loaded;
}

/** Go's bcrypt names the same algorithm `2a`, and the module names it `2b`. */
function withGoPrefix(hash: string): string {
  return `$2a$${hash.slice('$2b$'.length)}`;
}

/** Hashes with a native bcrypt module. `hash` and `verify` run in libuv's thread pool. */
export const bcryptPasswordHasher: PasswordHasher = {
  hash: async (password, cost) => withGoPrefix(await bcrypt().hash(password, cost)),
  // The module throws if it gets bytes that are not UTF-8.
  verify: async (password, hash) => bcrypt().verify(password, Buffer.from(hash).toString()),
  hashWithSalt: (password, cost, salt) => withGoPrefix(bcrypt().hashSync(password, cost, salt)),
};
