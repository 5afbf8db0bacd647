/**
 * Works out the answer of `auth can-i`: whether the permissions of a user's roles allow reading or
 * writing a range of keys, and which permissions decide. etcd has no call that answers this, so its
 * rules are applied here, in the client.
 */

import { type KeyText, keyText } from '../../../base/bytes.js';
import { coverage, sharedPrefixLength } from '../../../base/key-coverage.js';
import type { KeyRange } from '../../../base/key-range-set.js';
import { type Permission, Permission_Type } from '../../../protocol/proto/gen/authpb/auth.js';
import type { Access, AccessDecision, Reason, Rule } from '../../output/access-decision.js';

/** The roles of a user with their permissions. */
export type RolePermissions = readonly {
  readonly role: string;
  readonly permissions: readonly Permission[];
}[];

/** The verdict for a user with the role root, whose permissions need not be looked at. */
export const MAY_EVERYTHING: AccessDecision = { allowed: true, reason: 'root', rules: [] };

/** The keys that a permission covers, together with that permission. */
interface RuleRange extends KeyRange {
  readonly rule: Rule;
}

/**
 * Decides whether the roles allow an access, by the rules that etcd applies when authentication is
 * enabled.
 */
export function judge(roles: RolePermissions, access: Access, wanted: KeyRange): AccessDecision {
  if (roles.length === 0) return refused('no-roles', []);
  const all = roles.flatMap(({ role, permissions }) =>
    permissions.map((permission) => ruleRange({ role, permission })),
  );
  if (all.length === 0) return refused('no-permissions', []);
  const fitting = all.filter(({ rule }) => allows(rule, access));
  const found = coverage(fitting, wanted);
  if (found.isCovered) return { allowed: true, reason: 'granted', rules: rulesOf(found.ranges) };
  const regardless = coverage(all, wanted);
  if (regardless.isCovered) return refused('other-access', regardless.ranges);
  if (found.ranges.length > 0) return refused('partly', found.ranges);
  return refused('elsewhere', [nearest(fitting.length > 0 ? fitting : all, wanted.key)]);
}

function ruleRange(rule: Rule): RuleRange {
  const { key, rangeEnd } = rule.permission;
  return { key: keyText(key), rangeEnd: keyText(rangeEnd), rule };
}

function allows({ permission: { permType } }: Rule, access: Access): boolean {
  return permType !== (access === 'read' ? Permission_Type.WRITE : Permission_Type.READ);
}

function refused(reason: Reason, ranges: readonly RuleRange[]): AccessDecision {
  return { allowed: false, reason, rules: rulesOf(ranges) };
}

function rulesOf(ranges: readonly RuleRange[]): Rule[] {
  return ranges.map(({ rule }) => rule);
}

/** Returns the range whose key shares the longest prefix with `key`. */
function nearest(ranges: readonly RuleRange[], key: KeyText): RuleRange {
  return ranges.reduce((best, range) =>
    sharedPrefixLength(range.key, key) > sharedPrefixLength(best.key, key) ? range : best,
  );
}
