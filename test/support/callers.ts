import { AuthStore } from '../../src/member/auth/auth-store.js';
import { Authorizer } from '../../src/member/auth/authorizer.js';
import { noTokens } from '../../src/member/auth/no-tokens.js';
import { Callers } from '../../src/server/services/callers.js';
import { MemoryBackend } from '../../src/storage/backend/memory.js';

/** Creates the objects that services need to check their callers, with authentication disabled. */
export function openToAll(): { callers: Callers; authorizer: Authorizer } {
  const auth = new AuthStore({
    backend: new MemoryBackend(),
    tokens: noTokens,
    hashPlainPassword: (_username, password) => password,
  });
  const authorizer = new Authorizer(auth, { get: () => undefined, list: () => [] });
  const callers = new Callers({
    auth,
    authorizer,
    tokens: noTokens,
    catchUp: async () => {},
    trustsCertificates: false,
  });
  return { callers, authorizer };
}
