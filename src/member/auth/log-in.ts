import type { Logger } from '../../base/logger.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { AuthStore } from './auth-store.js';
import type { LoginLimiter } from './login-limiter.js';
import type { PasswordWork } from './password-work.js';

/**
 * Maximum number of attempts of one login. A login is repeated if the auth store changes during it.
 */
const MAX_ATTEMPTS = 20;

export interface LogInOptions {
  readonly auth: AuthStore;
  readonly passwords: PasswordWork;
  readonly limiter: LoginLimiter;
  readonly logger: Logger;
  /** Proposes the login and returns the token once the entry is applied. */
  readonly propose: (username: string) => Promise<string>;
}

export interface LogInRequest {
  readonly name: string;
  readonly password: string;
  /** Address of the client, without the port. */
  readonly address: string;
}

/**
 * Checks a password on this member and then proposes the login, which creates the token on all
 * members. The password itself never goes into the log. If the auth store changes before the login
 * is applied, the password is checked again.
 * @returns the token
 * @throws EtcdError AuthNotEnabled, AuthFailed, NoPasswordUser, AuthOldRevision (the auth store
 *   changed at every attempt), RequestTooManyRequests, or an error of `propose`
 */
export async function logIn(options: LogInOptions, request: LogInRequest): Promise<string> {
  const { auth, limiter, propose } = options;
  const source = `${request.address} ${request.name}`;
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    if (!auth.enabled) throw etcdError('AuthNotEnabled');
    const confirm = await limiter.admit(source);
    const { revision } = auth;
    await checkPassword(options, request, source, confirm);
    const token = await propose(request.name);
    if (auth.revision === revision) {
      limiter.noteSuccess(source);
      return token;
    }
  }
  throw etcdError('AuthOldRevision');
}

async function checkPassword(
  { auth, passwords, limiter, logger }: LogInOptions,
  { name, password }: LogInRequest,
  source: string,
  confirm: () => void,
): Promise<void> {
  const user = auth.user(name);
  if (user !== undefined && !user.hasPassword) throw etcdError('NoPasswordUser');
  if (await passwords.verify(password, user?.row.password, confirm)) return;
  limiter.noteFailure(source);
  const error = etcdError('AuthFailed');
  logger.warn('invalid authentication was requested', { user: name, error: error.message });
  throw error;
}
