import { isSystemError } from '../../../base/platform/errno.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import type { Row } from '../../../storage/backend/backend.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import {
  type Database,
  findBucket,
  isDatabaseDamage,
  rowsOf,
} from '../../../storage/offline/database.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { openMeta } from '../../../storage/offline/meta-reader.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';

/*
 * Reads from a member's database what `LogOutcomes` needs to work out the outcomes of the requests
 * in its log: the revision, leases, users and alarms after one known entry.
 */

/** At most this many leases are read. Whether any other lease exists then counts as unknown. */
const MAX_LEASES = 200_000;

/** The buckets that decide whether a request is refused. */
export const ADMISSION_BUCKETS = ['alarm', 'auth', 'authRoles', 'authUsers'] as const;

/** What a member's database says about the state after one entry of its log. */
export interface StoredFacts {
  readonly path: string;
  /** Index of the last entry that the database has. */
  readonly appliedIndex: number;
  /** False for etcd 3.4, whose database may also have later entries, if these changed no key. */
  readonly isIndexExact: boolean;
  readonly revision: number;
  readonly compacted: number;
  /** The cluster's version; empty if unknown. */
  readonly version: string;
  readonly members: ReadonlySet<bigint>;
  readonly removedMembers: ReadonlySet<bigint>;
  readonly leases: ReadonlySet<bigint>;
  readonly hasAllLeases: boolean;
  /** Rises with each change of a user or a role. */
  readonly authRevision: number;
  readonly admissionRows: Readonly<Record<(typeof ADMISSION_BUCKETS)[number], readonly Row[]>>;
  /**
   * Set when the database itself is being checked against the log. It says which facts to rely on:
   * - `all-rows`: all of them.
   * - `logged-rows`: all, except for rows whose value no request puts, which may be damaged.
   * - `users-and-leases`: only the users, leases and alarms, and neither revision nor rows.
   */
  readonly trusted?: 'all-rows' | 'logged-rows' | 'users-and-leases' | undefined;
}

/** Whether an error says that a database is missing, damaged or closed to this user. */
export function isUnusable(error: unknown): error is Error {
  return (
    error instanceof DatabaseRowError ||
    error instanceof DecodeError ||
    isDatabaseDamage(error) ||
    isSystemError(error)
  );
}

export async function factsOf(database: Database): Promise<StoredFacts> {
  const meta = await openMeta(database);
  const cluster = await findBucket(database, 'cluster');
  const authRevision = await (await findBucket(database, 'auth'))?.get(Buffer.from('authRevision'));
  const { currentRevision, compactRevision } = await openKeyspace(database);
  const idsOf = async (name: string): Promise<Set<bigint>> => {
    const names = (await rowsOf(database, name)).map(([key]) => key.toString());
    return new Set(names.filter((id) => /^[0-9a-f]+$/.test(id)).map((id) => BigInt(`0x${id}`)));
  };
  const leases = await rowsOf(database, 'lease', MAX_LEASES);
  return {
    path: database.path,
    appliedIndex: (await meta.getIfSound(META.appliedIndex)) ?? 0,
    isIndexExact: (await meta.bytes(META.term)) !== undefined,
    revision: currentRevision,
    compacted: Math.max(0, compactRevision),
    version: (await cluster?.get(Buffer.from('clusterVersion')))?.toString() ?? '',
    members: await idsOf('members'),
    removedMembers: await idsOf('members_removed'),
    leases: new Set(leases.flatMap(([key]) => (key.length === 8 ? key.readBigInt64BE() : []))),
    hasAllLeases: leases.length < MAX_LEASES,
    authRevision: authRevision?.length === 8 ? Number(authRevision.readBigUInt64BE()) : 0,
    admissionRows: {
      alarm: await rowsOf(database, 'alarm'),
      auth: await rowsOf(database, 'auth'),
      authRoles: await rowsOf(database, 'authRoles'),
      authUsers: await rowsOf(database, 'authUsers'),
    },
  };
}
