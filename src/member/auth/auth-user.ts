import type { User } from '../../protocol/proto/gen/authpb/auth.js';
import { ROOT } from './caller.js';
import type { UserPermissions } from './user-permissions.js';

/** The auth store's in-memory record of a user, with the permissions of the user's roles. */
export class AuthUser {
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
