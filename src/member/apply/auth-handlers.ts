import type { LogFields, Logger } from '../../base/logger.js';
import { type Permission, Permission_Type } from '../../protocol/proto/gen/authpb/auth.js';
import type { AuthStore } from '../auth/auth-store.js';
import type { IndexRange } from '../auth/token-provider.js';
import type { AuthKind, RequestOf, ResultOf, RevisionResult } from './requests.js';

export interface AuthHandlersOptions {
  readonly auth: AuthStore;
  /** Returns the revision of the key store, for response headers. */
  readonly atRevision: () => RevisionResult;
  /** Returns `ConsistentIndex.beforeEntry`, the log index that simple tokens contain. */
  readonly indexBefore: () => number;
  /** Returns the values that other members may have for that index. Default: the same. */
  readonly indexBeforeElsewhere?: () => IndexRange;
  /** Receives a log line for each change, with etcd's message and fields. */
  readonly logger: Logger;
}

export type AuthHandlers = {
  readonly [Kind in AuthKind]: (request: RequestOf<Kind>) => ResultOf<Kind>;
};

const PERMISSION_NAMES = new Map(
  Object.entries(Permission_Type).map(([name, value]) => [value, name]),
);

/** Returns the functions that apply requests to the auth store. */
export function authHandlers(options: AuthHandlersOptions): AuthHandlers {
  const { auth, atRevision, indexBefore, logger } = options;
  const changed = (message: string, fields?: LogFields): RevisionResult => {
    logger.info(message, fields);
    return atRevision();
  };
  const rolesOf = (name: string): readonly string[] => auth.user(name)?.row.roles ?? [];
  return {
    authEnable() {
      if (auth.enabled) {
        return changed('authentication is already enabled; ignored auth enable request');
      }
      auth.enable();
      return changed('enabled authentication');
    },
    authDisable() {
      if (!auth.enabled) return atRevision();
      auth.disable();
      return changed('disabled authentication');
    },
    authStatus: () => ({
      ...atRevision(),
      enabled: auth.enabled,
      authRevision: auth.revision,
    }),
    authenticate: (request) => ({
      ...atRevision(),
      token: auth.authenticate(request, indexBefore(), options.indexBeforeElsewhere?.()),
    }),
    authUserAdd(request) {
      auth.addUser(request);
      return changed('added a user', { 'user-name': request.name });
    },
    authUserDelete({ name }) {
      const roles = rolesOf(name);
      auth.deleteUser(name);
      return changed('deleted a user', { 'user-name': name, 'user-roles': roles });
    },
    authUserChangePassword(request) {
      const { name } = request;
      auth.changePassword(request);
      const fields = { 'user-name': name, 'user-roles': rolesOf(name) };
      return changed('changed a password of a user', fields);
    },
    authUserGrantRole({ user, role }) {
      const hadRole = auth.hasRole(user, role);
      auth.grantRole(user, role);
      const fields = { 'user-name': user, 'user-roles': rolesOf(user) };
      if (!hadRole) {
        return changed('granted a role to a user', { ...fields, 'added-role-name': role });
      }
      const refused = { ...fields, 'duplicate-role-name': role };
      logger.warn('ignored grant role request to a user', refused);
      return atRevision();
    },
    authUserRevokeRole({ name, role }) {
      const roles = rolesOf(name);
      auth.revokeRole(name, role);
      return changed('revoked a role from a user', {
        'user-name': name,
        'old-user-roles': roles,
        'new-user-roles': rolesOf(name),
        'revoked-role-name': role,
      });
    },
    authUserGet: ({ name }) => ({ ...atRevision(), roles: [...auth.userRoles(name)] }),
    authUserList: () => ({ ...atRevision(), users: auth.userNames() }),
    authRoleAdd({ name }) {
      auth.addRole(name);
      return changed('created a role', { 'role-name': name });
    },
    authRoleDelete({ role }) {
      auth.deleteRole(role);
      return changed('deleted a role', { 'role-name': role });
    },
    authRoleGrantPermission(request) {
      auth.grantPermission(request);
      const { name, perm } = request;
      // etcd's log message says "user" although the permission is granted to a role.
      return changed('granted/updated a permission to a user', {
        'user-name': name,
        'permission-name': perm && PERMISSION_NAMES.get(perm.permType),
        key: perm?.key.toString(),
        'range-end': perm?.rangeEnd.toString(),
      });
    },
    authRoleRevokePermission(request) {
      auth.revokePermission(request);
      return changed('revoked a permission on range', {
        'role-name': request.role,
        key: request.key.toString(),
        'range-end': request.rangeEnd.toString(),
      });
    },
    authRoleGet: ({ role }) => {
      const permissions: Permission[] = [...auth.rolePermissions(role)];
      return { ...atRevision(), permissions };
    },
    authRoleList: () => ({ ...atRevision(), roles: auth.roleNames() }),
  };
}
