/** The answer of `auth can-i`, as the printers get it. */

import type { Permission } from '../../protocol/proto/gen/authpb/auth.js';

export const ACCESS_KINDS = ['read', 'write'] as const;

export type Access = (typeof ACCESS_KINDS)[number];

/** A permission and the role that has it. */
export interface Rule {
  readonly role: string;
  readonly permission: Permission;
}

/** Why an access is allowed or denied. */
export type Reason =
  /** The user has the role root. */
  | 'root'
  /** The permissions cover the whole range. */
  | 'granted'
  | 'no-roles'
  | 'no-permissions'
  /**
   * The permissions cover the whole range, but some of them allow only the opposite kind of access
   * (reading instead of writing, or vice versa).
   */
  | 'other-access'
  /** The permissions for this kind of access cover only a part of the range. */
  | 'partly'
  /**
   * No permission for this kind of access covers any part of the range. The nearest permission is
   * reported.
   */
  | 'elsewhere';

/** Whether a user may read or write a range, and why. */
export interface AccessDecision {
  readonly allowed: boolean;
  readonly reason: Reason;
  /** The permissions that the reason refers to. */
  readonly rules: readonly Rule[];
}
