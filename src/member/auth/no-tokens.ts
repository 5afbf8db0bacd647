import { etcdError } from '../../protocol/proto/errors.js';
import type { TokenProvider } from './token-provider.js';

/**
 * The provider for `--auth-token=`: no user can log in with a password. Users identify themselves
 * with certificates.
 */
export const noTokens: TokenProvider = {
  newPrefix: () => '',
  assign() {
    throw etcdError('AuthFailed');
  },
  mayBeUnapplied: () => false,
  lookup: () => undefined,
  clear() {},
  dropUser() {},
};
