import { type KeyText, keyText } from '../../../base/bytes.js';
import { Role, User } from '../../../protocol/proto/gen/authpb/auth.js';
import { Lease } from '../../../protocol/proto/gen/leasepb/lease.js';
import type { Bucket, Row } from '../../../storage/backend/backend.js';

/*
 * Compares the leases, users and roles of two states: of two members, or of a database and a replay
 * of its log. Equal states need not have equal bytes, so each kind of row is compared by its
 * meaning.
 */

/**
 * A member raises a short TTL to its minimum, which is 1.5 times its election timeout. That timeout
 * is at most 50 s, and may differ between members, so all TTLs up to 75 s count as equal.
 */
const MAX_MINIMUM_TTL = 75;
/** The part of a bcrypt hash that holds its version, cost and salt. */
const SALTED_LENGTH = 29;

/** What a database is compared with. */
type Source = 'replay' | 'member';

type BucketReader = (bucket: Bucket) => readonly Row[] | Promise<readonly Row[]>;

/**
 * Whether two rows with the same key mean the same, although releases and flags affect their bytes.
 */
type Equivalence = (one: Buffer, other: Buffer, source: Source) => boolean;

function by(meaning: (row: Buffer) => unknown): Equivalence {
  return (one, other) => JSON.stringify(meaning(one)) === JSON.stringify(meaning(other));
}

const PARTS: readonly (readonly [Bucket, name: string, Equivalence?])[] = [
  ['lease', 'leases', by((row) => Math.max(Lease.decode(row).TTL, MAX_MINIMUM_TTL))],
  ['auth', 'settings of authentication'],
  ['authUsers', 'users', by((row) => User.decode(row).roles.sort())],
  ['authRoles', 'roles', by(permissionsOf)],
  ['authUsers', 'passwords', hasSamePassword],
];

/** Compares the leases, users and roles of two states, and names the first part that differs. */
export async function differentPart(
  first: BucketReader,
  second: BucketReader,
  source: Source,
): Promise<string | undefined> {
  for (const [bucket, name, isSame] of PARTS) {
    const [one, other] = [await rowsByKey(first, bucket), await rowsByKey(second, bucket)];
    for (const key of [...one.keys(), ...other.keys()]) {
      const [a, b] = [one.get(key), other.get(key)];
      if (!a || !b || isSame?.(a, b, source) === false) return name;
    }
  }
  return undefined;
}

/** Like {@link differentPart}, for one row of two members. Undefined stands for an absent row. */
export function differenceInRow(
  bucket: Bucket,
  one: Buffer | undefined,
  other: Buffer | undefined,
): string | undefined {
  const [a, b] = [one, other].map((row) => (bucket !== 'auth' || row?.[0] === 1 ? row : undefined));
  if (a === undefined && b === undefined) return undefined;
  return PARTS.find(
    ([name, , isSame]) => name === bucket && (!a || !b || isSame?.(a, b, 'member') === false),
  )?.[1];
}

/**
 * Of the bucket `auth`, only the row that says "authentication is on" is returned. Its other row
 * only counts changes.
 */
async function rowsByKey(read: BucketReader, bucket: Bucket): Promise<Map<KeyText, Buffer>> {
  const rows = (await read(bucket)).filter(([, value]) => bucket !== 'auth' || value[0] === 1);
  return new Map(rows.map(([key, value]) => [keyText(key), value]));
}

function permissionsOf(role: Buffer): string[] {
  const texts = Role.decode(role).keyPermission.map(
    ({ permType, key, rangeEnd }) => `${permType} ${keyText(key)} ${keyText(rangeEnd)}`,
  );
  return [...new Set(texts)].sort();
}

/**
 * Whether the rows of a user may have the same password.
 *
 * etcd 3.4 logs passwords in plain text, and each member hashes them with a salt of its own. So two
 * members' hashes may differ in both salt and digest for the same password. Only hashes that agree
 * in one of the two parts and differ in the other show a fault. A replay stores an empty hash for
 * such a password, which matches any.
 */
function hasSamePassword(one: Buffer, other: Buffer, source: Source): boolean {
  const [a = '', b = ''] = [one, other].map((row) => keyText(User.decode(row).password));
  if (source === 'replay') return a === b || a === '' || b === '';
  const isSameSalt = a.slice(0, SALTED_LENGTH) === b.slice(0, SALTED_LENGTH);
  return isSameSalt === (a.slice(SALTED_LENGTH) === b.slice(SALTED_LENGTH));
}
