import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { Role, User } from '../../../protocol/proto/gen/authpb/auth.js';
import { Lease } from '../../../protocol/proto/gen/leasepb/lease.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { Row } from '../../../storage/backend/backend.js';
import { RowFormError, rowNumber } from '../../../storage/backend/row-form.js';
import { metaFormOf, requireMetaForm } from '../../../storage/mvcc/meta-rows.js';
import {
  isRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
  subRevisionOf,
} from '../../../storage/mvcc/revision-key.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';

/**
 * A row of one of etcd's buckets, decoded by what that bucket stores. `dump-db` prints these, and
 * `db verify` takes a row that cannot be decoded for damage.
 */
export type DecodedRow =
  | {
      readonly kind: 'key';
      readonly main: number;
      readonly sub: number;
      readonly isTombstone: boolean;
      readonly keyValue: KeyValue;
    }
  | { readonly kind: 'lease'; readonly lease: Lease }
  | { readonly kind: 'role'; readonly role: Role }
  | { readonly kind: 'user'; readonly user: User }
  | { readonly kind: 'number'; readonly key: Buffer; readonly value: bigint }
  | {
      readonly kind: 'revision';
      readonly key: Buffer;
      readonly main: number;
      readonly sub: number;
    }
  /** Some values in the bucket `auth` are single bytes. */
  | { readonly kind: 'bytes'; readonly key: Buffer; readonly value: Buffer }
  | { readonly kind: 'text'; readonly key: Buffer; readonly value: Buffer };

/**
 * Decodes a row.
 * @throws DatabaseRowError if the row is not valid in its bucket
 */
export function decodeRow(file: string, bucket: string, row: Row): DecodedRow {
  try {
    return decoders[bucket]?.(row) ?? { kind: 'text', key: row[0], value: row[1] };
  } catch (error) {
    if (!(error instanceof DecodeError) && !(error instanceof RowFormError)) throw error;
    throw new DatabaseRowError(file, bucket, row[0], error.message);
  }
}

const decoders: Readonly<Record<string, (row: Row) => DecodedRow>> = {
  key: decodeKeyRow,
  lease: ([, value]) => ({ kind: 'lease', lease: Lease.decode(value) }),
  authRoles: ([, value]) => ({ kind: 'role', role: Role.decode(value) }),
  authUsers: ([, value]) => ({ kind: 'user', user: User.decode(value) }),
  auth: ([key, value]) =>
    key.toString('latin1') === 'authRevision'
      ? numberRow(key, value)
      : { kind: 'bytes', key, value },
  meta: decodeMetaRow,
};

/** @throws DecodeError, RowFormError */
function decodeKeyRow([key, value]: Row): DecodedRow {
  if (!isRevisionKey(key)) throw new RowFormError('the key is not a revision');
  return {
    kind: 'key',
    main: mainRevisionOf(key),
    sub: subRevisionOf(key),
    isTombstone: isTombstoneKey(key),
    keyValue: KeyValue.decode(value),
  };
}

function decodeMetaRow([key, value]: Row): DecodedRow {
  const form = metaFormOf(key);
  requireMetaForm({ form }, value);
  if (form === 'number') return numberRow(key, value);
  if (form === 'text') return { kind: 'text', key, value };
  return { kind: 'revision', key, main: mainRevisionOf(value), sub: subRevisionOf(value) };
}

function numberRow(key: Buffer, value: Buffer): DecodedRow {
  return { kind: 'number', key, value: rowNumber(value) };
}
