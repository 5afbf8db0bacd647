import { createRequire } from 'node:module';
import { type PasswordHasher, PasswordHasherError } from './password-hasher.js';

type Bcrypt = typeof import('@node-rs/bcrypt');

/** The version prefix of hashes made by Go's bcrypt. */
const VERSION = '2a';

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

/** Hashes with a native bcrypt module. `hash` and `verify` run in libuv's thread pool. */
export const bcryptPasswordHasher: PasswordHasher = {
  hash: async (password, cost) => bcrypt().hash(password, { cost, version: VERSION }),
  verify: async (password, hash) => bcrypt().verify(password, hash),
  hashWithSalt: (password, cost, salt) =>
    bcrypt().hashSync(password, { cost, salt, version: VERSION }),
};
