import { isDeepStrictEqual } from 'node:util';
import { AuthRows } from '../member/auth/auth-rows.js';
import type { LocalMember } from '../member/local-member.js';
import { Role, User } from '../protocol/proto/gen/authpb/auth.js';
import { propose } from './propose.js';

/** The name of etcd's administrator, and of that user's role. */
export const ROOT = 'root';

/** The users and roles of a cluster, and whether it requires a login. */
export interface AuthState {
  readonly isEnabled: boolean;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

export const NO_AUTH: AuthState = { isEnabled: false, users: [], roles: [] };

export function readAuthState({ auth, backend }: LocalMember): AuthState {
  const rows = new AuthRows(backend);
  return { isEnabled: auth.enabled, users: rows.users(), roles: rows.roles() };
}

/** Restores all users and roles if they differ from `state`, which ends all logins. */
export async function restoreAuthState(member: LocalMember, state: AuthState): Promise<void> {
  const now = readAuthState(member);
  if (isDeepStrictEqual(now, state)) return;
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

/** Returns a state that requires a login, and in which root has this password. */
export function withRoot({ users, roles }: AuthState, passwordHash: string): AuthState {
  const name = Buffer.from(ROOT);
  const isOther = (each: User | Role): boolean => !each.name.equals(name);
  const password = Buffer.from(passwordHash);
  const root = User.create({ name, password, roles: [ROOT], options: { noPassword: false } });
  return {
    isEnabled: true,
    users: [...users.filter(isOther), root],
    roles: roles.every(isOther) ? [...roles, Role.create({ name })] : roles,
  };
}
