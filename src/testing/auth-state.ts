import { isDeepStrictEqual } from 'node:util';
import { AuthRows } from '../member/auth/auth-rows.js';
import { Role, User } from '../protocol/proto/gen/authpb/auth.js';
import type { Backend } from '../storage/backend/backend.js';
import type { AuthState, RootAccess } from './root-access.js';

/** The name of etcd's administrator, and of that user's role. */
export const ROOT = 'root';

/** Passwords by their hashes. */
export type KnownPasswords = ReadonlyMap<string, string>;

export function authStateIn(backend: Backend): AuthState {
  const rows = new AuthRows(backend);
  return { isEnabled: rows.isEnabled(), users: rows.users(), roles: rows.roles() };
}

/**
 * Returns the function that restores all users and roles if they differ from `state`, which ends
 * all logins.
 * @throws ToolError before anything is changed, if a user cannot be restored
 */
export async function prepareAuthState(
  root: RootAccess,
  state: AuthState,
  passwords: KnownPasswords,
): Promise<() => Promise<void>> {
  const now = await root.authState();
  if (isDeepStrictEqual(now, state)) return async () => {};
  // A user with the right password stays, because etcd 3.4 could not be given its hash again.
  const isIn = (users: readonly User[], user: User): boolean =>
    users.some((other) => isDeepStrictEqual({ ...other, roles: [] }, { ...user, roles: [] }));
  const additions = state.users
    .filter((user) => !isIn(now.users, user))
    .map((user) => root.prepareUser(user, passwords.get(String(user.password))));
  return async () => {
    if (now.isEnabled) await root.request('authDisable', {});
    for (const user of now.users) {
      const name = String(user.name);
      if (!isIn(state.users, user)) await root.request('authUserDelete', { name });
      else for (const role of user.roles) await root.request('authUserRevokeRole', { name, role });
    }
    await replaceRoles(root, now.roles, state.roles);
    for (const add of additions) await add();
    for (const { name, roles } of state.users) {
      for (const role of roles)
        await root.request('authUserGrantRole', { user: String(name), role });
    }
    if (state.isEnabled) await root.request('authEnable', {});
  };
}

async function replaceRoles(
  root: RootAccess,
  present: readonly Role[],
  wanted: readonly Role[],
): Promise<void> {
  for (const { name } of present) await root.request('authRoleDelete', { role: String(name) });
  for (const role of wanted) {
    const name = String(role.name);
    await root.request('authRoleAdd', { name });
    for (const perm of role.keyPermission) {
      await root.request('authRoleGrantPermission', { name, perm });
    }
  }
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
