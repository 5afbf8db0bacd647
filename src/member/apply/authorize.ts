import type { AuthStore } from '../auth/auth-store.js';
import type { Authorizer } from '../auth/authorizer.js';
import type { Caller } from '../auth/caller.js';
import type { AppliedKind, RequestOf } from './requests.js';

/** Kinds of requests that only an administrator may make. */
const FOR_ADMINS: ReadonlySet<AppliedKind> = new Set([
  'authEnable',
  'authDisable',
  'authUserAdd',
  'authUserDelete',
  'authUserChangePassword',
  'authUserGrantRole',
  'authUserRevokeRole',
  'authUserList',
  'authRoleAdd',
  'authRoleDelete',
  'authRoleGrantPermission',
  'authRoleRevokePermission',
  'authRoleList',
] as const);

/**
 * Checks whether the user named in an entry's header may make the request. All members of a cluster
 * must reach the same decision, so this function makes exactly the checks that etcd makes when it
 * applies an entry. Other checks run before the proposal.
 * @throws EtcdError UserEmpty, UserNotFound, AuthOldRevision, PermissionDenied
 */
export function authorizeApplied<Kind extends AppliedKind>(
  authorizer: Authorizer,
  auth: AuthStore,
  kind: Kind,
  request: RequestOf<Kind>,
  caller: Caller,
): void {
  if (FOR_ADMINS.has(kind)) {
    authorizer.requireAdmin(caller);
    return;
  }
  switch (kind) {
    case 'put':
      authorizer.requirePut(caller, request as RequestOf<'put'>);
      return;
    case 'deleteRange':
      authorizer.requireDelete(caller, request as RequestOf<'deleteRange'>);
      return;
    case 'txn':
      authorizer.requireTxn(caller, request as RequestOf<'txn'>);
      return;
    case 'leaseRevoke':
      authorizer.requireLeaseWrite(caller, (request as RequestOf<'leaseRevoke'>).ID);
      return;
    case 'authUserGet':
      requireAdminUnless(
        authorizer,
        caller,
        () => (request as RequestOf<'authUserGet'>).name === caller.username,
      );
      return;
    case 'authRoleGet':
      requireAdminUnless(authorizer, caller, () =>
        auth.hasRole(caller.username, (request as RequestOf<'authRoleGet'>).role),
      );
      return;
    default:
    // The other kinds are not checked when they are applied.
  }
}

/** Requires an administrator, unless the request concerns the caller's own user or roles. */
function requireAdminUnless(authorizer: Authorizer, caller: Caller, isOwn: () => boolean): void {
  try {
    authorizer.requireAdmin(caller);
  } catch (error) {
    if (!isOwn()) throw error;
  }
}
