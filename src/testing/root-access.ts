import { type KeyText, keyText } from '../base/bytes.js';
import type { RequestOf } from '../member/apply/requests.js';
import type { Role, User } from '../protocol/proto/gen/authpb/auth.js';
import type { AlarmMember } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import { keyOf } from '../protocol/proto/hot/key-value.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { RowBatch } from '../storage/backend/backend.js';
import { isTombstoneKey } from '../storage/mvcc/revision-key.js';

const { auth, kv, lease, maintenance } = SERVICES;

/** The requests that change the data between tests, by their names in a log entry. */
export const ROOT_METHODS = {
  alarm: maintenance.alarm,
  authDisable: auth.authDisable,
  authEnable: auth.authEnable,
  authRoleAdd: auth.roleAdd,
  authRoleDelete: auth.roleDelete,
  authRoleGrantPermission: auth.roleGrantPermission,
  authUserAdd: auth.userAdd,
  authUserDelete: auth.userDelete,
  authUserGrantRole: auth.userGrantRole,
  authUserRevokeRole: auth.userRevokeRole,
  compaction: kv.compact,
  deleteRange: kv.deleteRange,
  leaseGrant: lease.leaseGrant,
  leaseRevoke: lease.leaseRevoke,
  put: kv.put,
} as const;

export type RootRequest = keyof typeof ROOT_METHODS;

/** The users and roles of a cluster, and whether it requires a login. */
export interface AuthState {
  readonly isEnabled: boolean;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
}

export const NO_AUTH: AuthState = { isEnabled: false, users: [], roles: [] };

export interface Checkpoint {
  readonly revision: number;
  /** The database at the checkpoint, for a restore or if the history is compacted later. */
  readonly rows: () => Iterable<RowBatch>;
  /** The time to live of each lease, in seconds. */
  readonly leases: ReadonlyMap<bigint, number>;
  readonly auth: AuthState;
}

/** The keys that differ from a checkpoint. A key that has changed is in both lists. */
export interface KeyChanges {
  /** Keys that exist now, and did not exist in this form at the checkpoint. */
  readonly current: Buffer[];
  /** Keys of the checkpoint that do not exist in this form any more. */
  readonly earlier: KeyValue[];
}

/** Acts on one member as the user root, whichever users and passwords a test has set up. */
export interface RootAccess {
  /** Resolves when the member has applied the request. */
  request<Kind extends RootRequest>(kind: Kind, request: RequestOf<Kind>): Promise<unknown>;
  /** Makes requests so that they are applied in this order. */
  inOrder(requests: readonly (() => Promise<unknown>)[]): Promise<void>;
  /** Waits until the member has applied all changes that clients know of. */
  catchUp(): Promise<void>;
  revision(): Promise<number>;
  has(key: Buffer): Promise<boolean>;
  alarms(): Promise<readonly AlarmMember[]>;
  leases(): Promise<readonly bigint[]>;
  /** Returns false if the lease does not exist. */
  renew(lease: bigint): Promise<boolean>;
  authState(): Promise<AuthState>;
  /**
   * Returns the function that adds a user with its hash, but without its roles.
   * @param password the password of that hash, if it is known
   * @throws ToolError if the member cannot add this user
   */
  prepareUser(user: User, password: string | undefined): () => Promise<unknown>;
  usedBytes(): Promise<number>;
  checkpoint(): Promise<Checkpoint>;
  changesSince(checkpoint: Checkpoint): Promise<KeyChanges>;
  /** Removes the history before a revision, unless it is gone already. */
  compact(revision: number): Promise<void>;
  /** Gives back the space of what has been compacted. */
  defragment(): Promise<void>;
}

/** Returns the keys that exist in the rows of a database, each with its encoded `KeyValue`. */
export function liveRows(batches: Iterable<RowBatch>): Map<KeyText, Buffer> {
  const live = new Map<KeyText, Buffer>();
  for (const { bucket, rows } of batches) {
    if (bucket !== 'key') continue;
    for (const [rowKey, row] of rows) {
      // An empty row only marks a raised revision.
      if (row.length === 0) continue;
      if (isTombstoneKey(rowKey)) live.delete(keyText(keyOf(row)));
      else live.set(keyText(keyOf(row)), row);
    }
  }
  return live;
}
