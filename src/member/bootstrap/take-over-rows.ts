import { DecodeError } from '../../protocol/proto/decode-error.js';
import { Role, User } from '../../protocol/proto/gen/authpb/auth.js';
import { AlarmMember } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { Bucket } from '../../storage/backend/backend.js';
import { RowFormError, rowNumber } from '../../storage/backend/row-form.js';
import { BboltError } from '../../storage/bbolt/bbolt-error.js';
import type { StoredElement } from '../../storage/bbolt/leaf.js';
import { metaFormOf } from '../../storage/mvcc/meta-rows.js';
import { isTombstoneKey, REVISION_KEY_BYTES } from '../../storage/mvcc/revision-key.js';
import { shownRowKey } from '../../storage/offline/row-error.js';
import { decodeLease } from '../lease/lease-row.js';
import { decodeDowngrade } from '../membership/downgrade.js';
import { decodeMember } from '../membership/member.js';

const SEPARATOR = 0x5f;
/** Offset of the sub revision in a revision key, in bytes. */
const SUB_OFFSET = 9;

/**
 * Maps each bucket to a function that checks a row by decoding the parts that are read at startup.
 */
const CHECKS: Readonly<Partial<Record<Bucket, (key: Buffer, value: Buffer) => void>>> = {
  key(key, value) {
    requireRevision(key);
    KeyValue.decode(value);
  },
  lease: (_key, value) => void decodeLease(value),
  alarm: (key) => void AlarmMember.decode(key),
  auth(key, value) {
    if (key.toString('latin1') === 'authRevision') requireNumber(value);
  },
  authRoles: (_key, value) => void Role.decode(value),
  authUsers: (_key, value) => void User.decode(value),
  cluster(key, value) {
    if (key.toString('latin1') === 'downgrade') decodeDowngrade(value.toString());
  },
  members: (_key, value) => void decodeMember(value.toString()),
  members_removed: (key) => void BigInt(`0x${key.toString()}`),
  meta(key, value) {
    const form = metaFormOf(key);
    if (form === 'number') requireNumber(value);
    else if (form === 'revision') requireRevision(value);
  },
};

/**
 * Checks that the server can read a row of a bbolt database. bbolt files have no checksums. Without
 * this check, damage would only be noticed after the import, in our own database, and the error
 * could not name the damaged file.
 * @param path the path of the file, for the error message
 * @throws BboltError with the position of the row
 */
export function checkRow(path: string, bucket: Bucket, element: StoredElement): void {
  const { key, value, offset } = element;
  try {
    CHECKS[bucket]?.(key, value);
  } catch (error) {
    const isOfRow =
      error instanceof DecodeError || error instanceof RowFormError || error instanceof SyntaxError;
    if (!isOfRow) throw error;
    const reason = `bucket ${bucket}, row ${shownRowKey(key)}: ${error.message}`;
    throw new BboltError({ file: path, offset }, reason);
  }
}

function requireRevision(bytes: Buffer): void {
  const length = isTombstoneKey(bytes) ? REVISION_KEY_BYTES + 1 : REVISION_KEY_BYTES;
  if (bytes.length !== length || bytes[8] !== SEPARATOR) {
    throw new RowFormError(`cannot parse revision key: ${shownRowKey(bytes)}`);
  }
  requireSafe(bytes.readBigUInt64BE(0));
  requireSafe(bytes.readBigUInt64BE(SUB_OFFSET));
}

function requireNumber(bytes: Buffer): void {
  requireSafe(rowNumber(bytes));
}

/**
 * Rejects a number above the safe integer range. No counter gets that high, so such a number
 * indicates damage.
 */
function requireSafe(value: bigint): void {
  if (value > BigInt(Number.MAX_SAFE_INTEGER)) throw new RowFormError(`${value} is too large`);
}
