import { AuthRows } from '../member/auth/auth-rows.js';
import type { LocalMember } from '../member/local-member.js';
import type { Role, User } from '../protocol/proto/gen/authpb/auth.js';
import { propose } from './propose.js';

/** The users and roles of a cluster, and whether it requires a login. */
export interface AuthState {
  readonly isEnabled: boolean;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
  /** The revision of the auth store at which the users and roles were read. */
  readonly revision: number;
}

export const NO_AUTH: AuthState = { isEnabled: false, users: [], roles: [], revision: 1 };

export function readAuthState({ auth, backend }: LocalMember): AuthState {
  const rows = new AuthRows(backend);
  const { enabled: isEnabled, revision } = auth;
  return { isEnabled, revision, users: rows.users(), roles: rows.roles() };
}

/** Restores all users and roles if they have changed since `state` was read. */
export async function restoreAuthState(member: LocalMember, state: AuthState): Promise<void> {
  const { auth } = member;
  if (auth.revision === state.revision && auth.enabled === state.isEnabled) return;
  const now = readAuthState(member);
  if (now.isEnabled) await propose(member, 'authDisable', {});
  for (const { name } of now.users) {
    await propose(member, 'authUserDelete', { name: name.toString() });
  }
  for (const { name } of now.roles) {
    await propose(member, 'authRoleDelete', { role: name.toString() });
  }
  for (const role of state.roles) {
    const name = role.name.toString();
    await propose(member, 'authRoleAdd', { name });
    for (const perm of role.keyPermission) {
      await propose(member, 'authRoleGrantPermission', { name, perm });
    }
  }
  for (const user of state.users) {
    const name = user.name.toString();
    const hashedPassword = user.password.toString('base64');
    await propose(member, 'authUserAdd', {
      name,
      password: '',
      hashedPassword,
      options: user.options,
    });
    for (const role of user.roles) await propose(member, 'authUserGrantRole', { user: name, role });
  }
  if (state.isEnabled) await propose(member, 'authEnable', {});
}
