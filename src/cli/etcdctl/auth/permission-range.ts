/** Parses the arguments of `role grant-permission` and `role revoke-permission` as etcdctl does. */

import { argumentBytes } from '../../../base/argument-bytes.js';
import { FROM_KEY_END, prefixEnd } from '../../../base/key-range.js';
import { Permission_Type } from '../../../protocol/proto/gen/authpb/auth.js';
import type { KeyRange, RangeFlags } from '../../args/key-range.js';
import { badArguments, type CommandFailure } from '../../exit.js';

const PERMISSION_TYPES: ReadonlyMap<string, Permission_Type> = new Map([
  ['READ', Permission_Type.READ],
  ['WRITE', Permission_Type.WRITE],
  ['READWRITE', Permission_Type.READWRITE],
]);

/**
 * Parses `read`, `write` or `readwrite`; case does not matter.
 * @throws CommandFailure
 */
export function permissionType(text: string): Permission_Type {
  const type = PERMISSION_TYPES.get(text.toUpperCase());
  if (type === undefined) throw badArguments(`invalid permission type: ${text}`);
  return type;
}

/**
 * Returns the key range of a permission that is granted or revoked. An empty key is sent as a zero
 * byte, and the end key is then ignored, as in etcdctl.
 * @throws CommandFailure
 */
export function permissionRange(key: string, end: string | undefined, flags: RangeFlags): KeyRange {
  if (key === '') {
    if (flags.prefix && flags['from-key']) throw bothFlags();
    const isOpen = flags.prefix || flags['from-key'];
    return { key: FROM_KEY_END, rangeEnd: isOpen ? FROM_KEY_END : Buffer.alloc(0) };
  }
  return { key: argumentBytes(key), rangeEnd: rangeEnd(argumentBytes(key), end, flags) };
}

function rangeEnd(key: Buffer, end: string | undefined, flags: RangeFlags): Buffer {
  if (end !== undefined) {
    if (flags.prefix) throw badArguments('unexpected endkey argument with --prefix flag');
    if (flags['from-key']) throw badArguments('unexpected endkey argument with --from-key flag');
    return argumentBytes(end);
  }
  if (flags.prefix && flags['from-key']) throw bothFlags();
  if (flags.prefix) return prefixEnd(key);
  return flags['from-key'] ? FROM_KEY_END : Buffer.alloc(0);
}

function bothFlags(): CommandFailure {
  return badArguments('--from-key and --prefix flags are mutually exclusive');
}
