import { etcdError } from '../../protocol/proto/errors.js';
import {
  type Permission,
  Permission_Type,
  type Role,
  type User,
} from '../../protocol/proto/gen/authpb/auth.js';
import type { InternalAuthenticateRequest } from '../../protocol/proto/gen/etcdserverpb/raft_internal.js';
import type {
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Backend } from '../../storage/backend/backend.js';
import { AuthRows } from './auth-rows.js';
import { ANONYMOUS, type Caller, ROOT } from './caller.js';
import type { IndexRange, TokenProvider } from './token-provider.js';
import { isGrantableRange, mergePermissions, type UserPermissions } from './user-permissions.js';

const STANDARD_BASE64 = /^(?:[A-Za-z\d+/]{4})*(?:[A-Za-z\d+/]{2}==|[A-Za-z\d+/]{3}=)?$/;

/** The revision of a new store. */
const FIRST_REVISION = 1;

/** The permission that a RoleGet response shows for the root role. */
const ROOT_PERMISSION: Permission = {
  permType: Permission_Type.READWRITE,
  key: Buffer.alloc(0),
  rangeEnd: Buffer.of(0),
};

/** All users and roles, in the order of their names. */
export interface AuthContents {
  readonly enabled: boolean;
  readonly users: User[];
  readonly roles: Role[];
}

export interface AuthStoreOptions {
  readonly backend: Backend;
  readonly tokens: TokenProvider;
  /** Hashes a plain-text password from the log of a 3.4 member. */
  readonly hashPlainPassword: (username: string, password: string) => string;
}

/**
 * The users, the roles and whether authentication is enabled. This state is replicated: changes
 * come from the log and write the same rows on every member. Operations check for errors in etcd's
 * order (etcd: server/auth/store.go).
 */
export class AuthStore {
  readonly #options: AuthStoreOptions;
  readonly #rows: AuthRows;
  readonly #users = new Map<string, AuthUser>();
  readonly #roles = new Map<string, Role>();
  #enabled = false;
  #revision = 0;

  constructor(options: AuthStoreOptions) {
    this.#options = options;
    this.#rows = new AuthRows(options.backend);
  }

  /** Loads the state from the backend. Gives a new store its first revision. */
  restore(): void {
    this.#enabled = this.#rows.isEnabled();
    this.#revision = this.#rows.revision();
    this.#users.clear();
    this.#roles.clear();
    for (const role of this.#rows.roles()) this.#roles.set(role.name.toString(), role);
    for (const user of this.#rows.users()) this.#setUser(user);
    if (this.#revision === 0) {
      this.#revision = FIRST_REVISION;
      this.#rows.putRevision(FIRST_REVISION);
    }
  }

  get enabled(): boolean {
    return this.#enabled;
  }

  /**
   * Increases with every change of users, roles or permissions, and when authentication is
   * disabled.
   */
  get revision(): number {
    return this.#revision;
  }

  /** The identity for requests that the server makes itself, such as revoking an expired lease. */
  rootCaller(): Caller {
    return this.#enabled ? { username: ROOT, authRevision: this.#revision } : ANONYMOUS;
  }

  user(name: string): AuthUser | undefined {
    return this.#users.get(name);
  }

  hasRole(username: string, role: string): boolean {
    return this.#users.get(username)?.row.roles.includes(role) === true;
  }

  /** Returns all users and roles as they are stored. */
  contents(): AuthContents {
    return { enabled: this.#enabled, users: this.#rows.users(), roles: this.#rows.roles() };
  }

  /** Replaces all users and roles. Tokens end as they would after the single changes. */
  replace({ enabled, users, roles }: AuthContents): void {
    const passwords = new Map(users.map(({ name, password }) => [name.toString(), password]));
    for (const [name, { row }] of this.#users) {
      if (passwords.get(name)?.equals(row.password) !== true) this.#options.tokens.dropUser(name);
      this.#rows.deleteUser(name);
    }
    for (const name of this.#roles.keys()) this.#rows.deleteRole(name);
    if (!enabled) this.#options.tokens.clear();
    for (const user of users) this.#rows.putUser(user);
    for (const role of roles) this.#rows.putRole(role);
    this.#rows.putEnabled(enabled);
    this.#bumpRevision();
    this.restore();
  }

  /**
   * Enables authentication. Does nothing if it is enabled. The revision stays the same.
   * @throws EtcdError RootUserNotExist, RootRoleNotExist
   */
  enable(): void {
    if (this.#enabled) return;
    const root = this.#users.get(ROOT);
    if (root === undefined) throw etcdError('RootUserNotExist');
    // The root user must have been granted the root role, but the role itself need not exist.
    if (!root.isAdmin) throw etcdError('RootRoleNotExist');
    this.#enabled = true;
    this.#rows.putEnabled(true);
  }

  /** Disables authentication. Does nothing if it is disabled. */
  disable(): void {
    if (!this.#enabled) return;
    this.#enabled = false;
    this.#rows.putEnabled(false);
    this.#options.tokens.clear();
    this.#bumpRevision();
  }

  /**
   * Returns a token for a user whose password was checked before the request went through the log.
   * @param index the index of the last non-empty log entry before the Authenticate entry
   * @param elsewhere the values that other members may have for `index`
   * @throws EtcdError AuthNotEnabled, AuthFailed, NoPasswordUser, VerifyOnly
   */
  authenticate(
    { name, simpleToken }: InternalAuthenticateRequest,
    index: number,
    elsewhere?: IndexRange,
  ): string {
    if (!this.#enabled) throw etcdError('AuthNotEnabled');
    const user = this.#users.get(name);
    if (user === undefined) throw etcdError('AuthFailed');
    if (!user.hasPassword) throw etcdError('NoPasswordUser');
    return this.#options.tokens.assign(name, this.#revision, simpleToken, index, elsewhere);
  }

  /** @throws EtcdError UserEmpty, UserAlreadyExist, NoPasswordUser (the hash is not base64) */
  addUser(request: AuthUserAddRequest): void {
    const { name, options } = request;
    if (name === '') throw etcdError('UserEmpty');
    if (this.#users.has(name)) throw etcdError('UserAlreadyExist');
    const noPassword = options?.noPassword === true;
    const password = noPassword ? Buffer.alloc(0) : this.#storedPassword(request);
    // etcd always writes the options, even if they are empty.
    this.#putUser({ name: Buffer.from(name), password, roles: [], options: { noPassword } });
    this.#noteChange();
  }

  /** @throws EtcdError InvalidAuthMgmt, UserNotFound */
  deleteUser(name: string): void {
    if (this.#enabled && name === ROOT) throw etcdError('InvalidAuthMgmt');
    this.#requireUser(name);
    this.#users.delete(name);
    this.#rows.deleteUser(name);
    this.#noteChange();
    this.#options.tokens.dropUser(name);
  }

  /** @throws EtcdError UserNotFound, NoPasswordUser (the hash is not base64) */
  changePassword(request: AuthUserChangePasswordRequest): void {
    const user = this.#requireUser(request.name);
    const password = user.hasPassword ? this.#storedPassword(request) : Buffer.alloc(0);
    this.#putUser({ ...user.row, password });
    this.#noteChange();
    this.#options.tokens.dropUser(request.name);
  }

  /** @throws EtcdError UserNotFound */
  userRoles(name: string): readonly string[] {
    return this.#requireUser(name).row.roles;
  }

  /** Returns the names of all users, sorted by their bytes. */
  userNames(): string[] {
    return sortedByBytes(this.#users.keys());
  }

  /**
   * Grants a role. Does nothing if the user has it.
   * @throws EtcdError UserNotFound, RoleNotFound
   */
  grantRole(username: string, role: string): void {
    const { row } = this.#requireUser(username);
    if (role !== ROOT && !this.#roles.has(role)) throw etcdError('RoleNotFound');
    if (row.roles.includes(role)) return;
    this.#putUser({ ...row, roles: sortedByBytes([...row.roles, role]) });
    this.#noteChange();
  }

  /** @throws EtcdError InvalidAuthMgmt, UserNotFound, RoleNotGranted */
  revokeRole(username: string, role: string): void {
    if (this.#enabled && username === ROOT && role === ROOT) throw etcdError('InvalidAuthMgmt');
    const { row } = this.#requireUser(username);
    if (!row.roles.includes(role)) throw etcdError('RoleNotGranted');
    this.#putUser(withoutRole(row, role));
    this.#noteChange();
  }

  /** @throws EtcdError RoleEmpty, RoleAlreadyExist */
  addRole(name: string): void {
    if (name === '') throw etcdError('RoleEmpty');
    if (this.#roles.has(name)) throw etcdError('RoleAlreadyExist');
    this.#putRole({ name: Buffer.from(name), keyPermission: [] });
    this.#noteChange();
  }

  /**
   * Deletes a role and revokes it from all users.
   * @throws EtcdError InvalidAuthMgmt, RoleNotFound
   */
  deleteRole(name: string): void {
    if (this.#enabled && name === ROOT) throw etcdError('InvalidAuthMgmt');
    this.#requireRole(name);
    this.#roles.delete(name);
    this.#rows.deleteRole(name);
    for (const { row } of [...this.#users.values()]) {
      if (row.roles.includes(name)) this.#putUser(withoutRole(row, name));
    }
    this.#noteChange();
  }

  /** @throws EtcdError RoleNotFound */
  rolePermissions(name: string): readonly Permission[] {
    const role = this.#requireRole(name);
    return name === ROOT ? [ROOT_PERMISSION] : role.keyPermission;
  }

  /** Returns the names of all roles, sorted by their bytes. */
  roleNames(): string[] {
    return sortedByBytes(this.#roles.keys());
  }

  /**
   * Adds a permission to a role. If the role already has a permission for the same range, only the
   * type changes. As in etcd, only the first permission with the same start key is compared. So if
   * a role has several ranges with the same start key, one of them can be added twice.
   * @throws EtcdError PermissionNotGiven, InvalidAuthMgmt, RoleNotFound
   */
  grantPermission({ name, perm }: AuthRoleGrantPermissionRequest): void {
    if (perm === undefined) throw etcdError('PermissionNotGiven');
    if (!isGrantableRange(perm.key, perm.rangeEnd)) throw etcdError('InvalidAuthMgmt');
    const role = this.#requireRole(name);
    this.#putRole({ ...role, keyPermission: withPermission(role.keyPermission, perm) });
    this.#noteChange();
  }

  /** @throws EtcdError RoleNotFound, PermissionNotGranted */
  revokePermission({ role: name, key, rangeEnd }: AuthRoleRevokePermissionRequest): void {
    const role = this.#requireRole(name);
    const rest = role.keyPermission.filter(
      (permission) => !key.equals(permission.key) || !rangeEnd.equals(permission.rangeEnd),
    );
    if (rest.length === role.keyPermission.length) throw etcdError('PermissionNotGranted');
    this.#putRole({ ...role, keyPermission: rest });
    this.#noteChange();
  }

  #storedPassword(request: { name: string; password: string; hashedPassword: string }): Buffer {
    return storedPassword(request, this.#options.hashPlainPassword);
  }

  #requireUser(name: string): AuthUser {
    const user = this.#users.get(name);
    if (user === undefined) throw etcdError('UserNotFound');
    return user;
  }

  #requireRole(name: string): Role {
    const role = this.#roles.get(name);
    if (role === undefined) throw etcdError('RoleNotFound');
    return role;
  }

  #putUser(row: User): void {
    this.#setUser(row);
    this.#rows.putUser(row);
  }

  #setUser(row: User): void {
    const user = new AuthUser(row, (roles) =>
      // Ignore roles that no longer exist.
      mergePermissions(roles.flatMap((name) => this.#roles.get(name)?.keyPermission ?? [])),
    );
    this.#users.set(row.name.toString(), user);
  }

  #putRole(row: Role): void {
    this.#roles.set(row.name.toString(), row);
    this.#rows.putRole(row);
  }

  #noteChange(): void {
    for (const user of this.#users.values()) user.forgetPermissions();
    this.#bumpRevision();
  }

  #bumpRevision(): void {
    this.#revision++;
    this.#rows.putRevision(this.#revision);
  }
}

function withoutRole(row: User, role: string): User {
  return { ...row, roles: row.roles.filter((name) => name !== role) };
}

/** Returns the permissions in key order, with `added` inserted or replacing an existing entry. */
function withPermission(permissions: readonly Permission[], added: Permission): Permission[] {
  const result = [...permissions];
  const first = result.findIndex(({ key }) => Buffer.compare(key, added.key) >= 0);
  const found = result[first];
  if (found?.key.equals(added.key) && found.rangeEnd.equals(added.rangeEnd)) {
    result[first] = { ...found, permType: added.permType };
    return result;
  }
  // Copy the keys. Otherwise the role would keep the whole log entry in memory.
  const { permType } = added;
  const copy = { permType, key: Buffer.from(added.key), rangeEnd: Buffer.from(added.rangeEnd) };
  return [...result, copy].sort((a, b) => Buffer.compare(a.key, b.key));
}

/** Sorts names by their UTF-8 bytes. JavaScript's default string order is different. */
function sortedByBytes(names: Iterable<string>): string[] {
  return [...names].sort((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
}

/** The auth store's in-memory record of a user, with the permissions of the user's roles. */
class AuthUser {
  readonly row: User;
  /**
   * Whether the user has the root role, which allows everything. The user's name does not matter.
   */
  readonly isAdmin: boolean;
  readonly #merge: (roles: readonly string[]) => UserPermissions;
  #permissions: UserPermissions | undefined;

  constructor(row: User, merge: (roles: readonly string[]) => UserPermissions) {
    this.row = row;
    this.isAdmin = row.roles.includes(ROOT);
    this.#merge = merge;
  }

  /** False for a user who logs in by certificate only. */
  get hasPassword(): boolean {
    return this.row.options?.noPassword !== true;
  }

  /**
   * The permissions of all roles of the user. Computed when they are first needed after a change.
   */
  get permissions(): UserPermissions {
    this.#permissions ??= this.#merge(this.row.roles);
    return this.#permissions;
  }

  forgetPermissions(): void {
    this.#permissions = undefined;
  }
}

/**
 * Returns the password hash for a user's row. Usually the member that received the request has
 * hashed the password. Log entries from etcd 3.4 hold the plain-text password, which is hashed
 * here.
 * @throws EtcdError NoPasswordUser if the hash is not base64, as in etcd
 */
function storedPassword(
  { name, password, hashedPassword }: { name: string; password: string; hashedPassword: string },
  hashPlainPassword: (username: string, password: string) => string,
): Buffer {
  if (password !== '' && hashedPassword === '') {
    return Buffer.from(hashPlainPassword(name, password));
  }
  // Go's decoder ignores line breaks.
  const text = hashedPassword.replaceAll(/[\r\n]/g, '');
  if (!STANDARD_BASE64.test(text)) throw etcdError('NoPasswordUser');
  return Buffer.from(text, 'base64');
}
