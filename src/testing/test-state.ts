import { type KeyText, keyBytes, keyText } from '../base/bytes.js';
import { ToolError } from '../base/tool-error.js';
import type { LocalMember } from '../member/local-member.js';
import { isEtcdError } from '../protocol/proto/errors.js';
import { AlarmRequest_AlarmAction, AlarmType } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import { keyOf } from '../protocol/proto/hot/key-value.js';
import type { BackendSnapshot, RowBatch } from '../storage/backend/backend.js';
import { snapshotRows } from '../storage/backend/row-source.js';
import { FROM_KEY } from '../storage/mvcc/key-range.js';
import { isTombstoneKey } from '../storage/mvcc/revision-key.js';
import type { MvccStore } from '../storage/mvcc/store.js';
import {
  type AuthState,
  NO_AUTH,
  readAuthState,
  restoreAuthState,
  withRoot,
} from './auth-state.js';
import type { Majority } from './majority.js';
import { propose } from './propose.js';

const FIRST_KEY = Buffer.alloc(0);
/** Selects all keys when it is used as both key and range end. */
const ALL_KEYS = Buffer.alloc(1);
/** The key that `compact` writes and deletes. */
const SCRATCH_KEY = 'etcdkit-fault-compact';
const PLAIN_PUT = { prevKv: false, ignoreValue: false, ignoreLease: false };
/** Requests that are proposed together. A member refuses requests when thousands are waiting. */
const MAX_PROPOSALS = 500;

/**
 * Methods that change the data between tests. Clients see the changes as if another client had made
 * them.
 */
export interface StateControl {
  /** Deletes all keys, leases, users and roles, and clears alarms. */
  reset(): Promise<void>;
  /** Remembers the keys, leases, users and roles for `rollback`. Replaces the last checkpoint. */
  checkpoint(): Promise<void>;
  /**
   * Undoes all changes since the checkpoint. The checkpoint can be used again afterwards.
   * @throws Error if there is no checkpoint
   */
  rollback(): Promise<void>;
  /**
   * Makes two revisions that no open watch gets, and deletes the history. The watches end, and
   * cannot be resumed, so clients must read the keys again.
   */
  compact(): Promise<void>;
}

export interface Checkpoint {
  readonly revision: number;
  /** The database at the checkpoint, for a restore or if the history is compacted later. */
  readonly rows: () => Iterable<RowBatch>;
  /** The time to live of each lease, in seconds. */
  readonly leases: ReadonlyMap<bigint, number>;
  readonly auth: AuthState;
}

/**
 * Changes the data through ordinary requests, so that the revision keeps increasing and watchers
 * receive the changes.
 */
export class TestState {
  readonly #majority: Majority;
  readonly #isOnDisk: boolean;
  lastCheckpoint: Checkpoint | undefined;
  /** What is left after a reset. */
  #emptyAuth = NO_AUTH;
  /**
   * The revision after the last reset or rollback. The next reset or rollback removes the history
   * before this revision.
   */
  #endRevision = 0;

  constructor(majority: Majority, isOnDisk: boolean) {
    this.#majority = majority;
    this.#isOnDisk = isOnDisk;
  }

  /** Turns authentication on, with a user root that outlasts resets. */
  requireLogin(passwordHash: string): Promise<void> {
    this.#emptyAuth = withRoot(NO_AUTH, passwordHash);
    return this.#majority.atLeader((member) =>
      restoreAuthState(member, withRoot(readAuthState(member), passwordHash)),
    );
  }

  reset(): Promise<void> {
    return this.#majority.atLeader(async (member) => {
      const wasFull = await clearAlarms(member);
      if (member.store.keys > 0) {
        await propose(member, 'deleteRange', { key: ALL_KEYS, rangeEnd: ALL_KEYS, prevKv: false });
      }
      await restoreLeases(member, new Map());
      await restoreAuthState(member, this.#emptyAuth);
      await this.#removeHistory(member, wasFull);
    });
  }

  /** @param maxCopiedBytes no checkpoint is made of a larger database on disk */
  checkpoint(maxCopiedBytes = Number.POSITIVE_INFINITY): Promise<void> {
    return this.#majority.atLeader(async (member) => {
      if (this.#isOnDisk && member.backend.size().inUse > maxCopiedBytes) return;
      await this.#remember(member);
    });
  }

  async rollback(): Promise<void> {
    const checkpoint = this.#requireCheckpoint();
    await this.#majority.atLeader(async (member) => {
      const { store } = member;
      const earlier = earlierRows(store, checkpoint);
      const wasFull = await clearAlarms(member);
      const deletions: Buffer[] = [];
      const puts: KeyValue[] = [];
      for (const [key, row] of earlier) {
        const current = store.keyValueAt(key, store.currentRevision);
        if (row !== undefined && current?.equals(row)) continue;
        if (current !== undefined) deletions.push(keyBytes(key));
        if (row !== undefined) puts.push(KeyValue.decode(row));
      }
      await inBatches(deletions, (key) => deleteKey(member, key));
      await restoreLeases(member, checkpoint.leases);
      // Locks and elections depend on the order in which keys were created.
      puts.sort((a, b) => a.createRevision - b.createRevision);
      await inBatches(puts, ({ key, value, lease }) =>
        propose(member, 'put', { key, value, lease, ...PLAIN_PUT }),
      );
      await restoreAuthState(member, checkpoint.auth);
      await this.#removeHistory(member, wasFull);
      await this.#remember(member);
    });
  }

  /** Returns the database of the checkpoint, from which the members are about to start again. */
  rewind(): Checkpoint['rows'] {
    this.#endRevision = 0;
    return this.#requireCheckpoint().rows;
  }

  /**
   * A client that has seen revision R resumes at R + 1, which etcd refuses only after a compaction
   * at R + 2 or later.
   */
  async compact(): Promise<void> {
    const suspended: (() => void)[] = [];
    try {
      await this.#majority.atLeader(async (member) => {
        const { store } = member;
        // Watches still get what was written before this call.
        await this.#majority.whenApplied(member, 'all');
        for (const { watches } of this.#majority.around(member)) suspended.push(watches.suspend());
        await addTwoRevisions(member);
        await propose(member, 'compaction', { revision: store.currentRevision, physical: false });
      }, 'all');
    } finally {
      for (const resume of suspended) resume();
    }
  }

  /** Revokes all leases, as the leader does when their time is over. Returns whether there were any. */
  async expireLeases(): Promise<boolean> {
    let hadLeases = false;
    await this.#majority.atLeader((member) => {
      hadLeases ||= member.lessor.size > 0;
      return restoreLeases(member, new Map());
    });
    return hadLeases;
  }

  #requireCheckpoint(): Checkpoint {
    if (this.lastCheckpoint === undefined) throw new ToolError('failed', 'there is no checkpoint');
    return this.lastCheckpoint;
  }

  async #remember(member: LocalMember): Promise<void> {
    const { store, backend, lessor } = member;
    const revision = store.currentRevision;
    const leases = new Map(lessor.list().map(({ id, ttlSeconds }) => [id, ttlSeconds]));
    const auth = readAuthState(member);
    const snapshot = await backend.snapshot();
    const rows = this.#isOnDisk ? copyOf(snapshot) : () => snapshotRows(snapshot);
    this.lastCheckpoint = { revision, leases, auth, rows };
  }

  /**
   * Compacts up to the revision at which the previous reset or rollback ended, so that memory does
   * not grow with each test. Later history is kept so that watches can resume after a lost
   * connection. If the NOSPACE alarm was active, compacts all history and defragments the members.
   */
  async #removeHistory(member: LocalMember, wasFull: boolean): Promise<void> {
    const { currentRevision, compactRevision } = member.store;
    const revision = wasFull ? currentRevision : this.#endRevision;
    this.#endRevision = currentRevision;
    if (revision > Math.max(1, compactRevision)) {
      await propose(member, 'compaction', { revision, physical: false });
    }
    if (!wasFull) return;
    await this.#majority.whenApplied(member, 'all');
    for (const { member: each } of this.#majority.around(member)) {
      await each.store.whenCompactionsEnd();
      await each.defragment();
    }
  }
}

/** Copies the rows into memory, because a server closes its database file when it stops. */
function copyOf(snapshot: BackendSnapshot): Checkpoint['rows'] {
  try {
    const batches = [...snapshotRows(snapshot)];
    return () => batches;
  } finally {
    snapshot.close();
  }
}

async function inBatches<Item>(
  items: readonly Item[],
  request: (item: Item) => Promise<unknown>,
): Promise<void> {
  for (let at = 0; at < items.length; at += MAX_PROPOSALS) {
    await Promise.all(items.slice(at, at + MAX_PROPOSALS).map(request));
  }
}

function deleteKey(member: LocalMember, key: Buffer): Promise<unknown> {
  return propose(member, 'deleteRange', { key, rangeEnd: FIRST_KEY, prevKv: false });
}

/** Writes and deletes a key that does not exist. Alarms, which would refuse that, are raised again. */
async function addTwoRevisions(member: LocalMember): Promise<void> {
  const { store } = member;
  let name = SCRATCH_KEY;
  while (store.keyValueAt(name, store.currentRevision) !== undefined) name += '+';
  const key = keyBytes(name);
  const alarms = member.alarms.list(AlarmType.NOSPACE);
  const setAlarms = (action: AlarmRequest_AlarmAction) =>
    alarms.map((alarm) => propose(member, 'alarm', { action, ...alarm }));
  await Promise.all([
    ...setAlarms(AlarmRequest_AlarmAction.DEACTIVATE),
    propose(member, 'put', { key, value: FIRST_KEY, lease: 0n, ...PLAIN_PUT }).catch(
      (error: unknown) => {
        // As in etcd, the write that exceeds the quota is applied all the same.
        if (!isEtcdError(error, 'NoSpace')) throw error;
      },
    ),
    deleteKey(member, key),
    ...setAlarms(AlarmRequest_AlarmAction.ACTIVATE),
  ]);
}

/** Clears all alarms. Returns whether the NOSPACE alarm was active. */
async function clearAlarms(member: LocalMember): Promise<boolean> {
  const wasFull = member.alarms.has(AlarmType.NOSPACE);
  const action = AlarmRequest_AlarmAction.DEACTIVATE;
  for (const alarm of member.alarms.list(AlarmType.NONE)) {
    await propose(member, 'alarm', { action, ...alarm });
  }
  return wasFull;
}

/**
 * Revokes the leases that are not in `leases`. Each lease in `leases` is renewed, or granted again
 * if it no longer exists.
 */
async function restoreLeases(
  member: LocalMember,
  leases: ReadonlyMap<bigint, number>,
): Promise<void> {
  const { lessor } = member;
  const revoked = lessor.list().filter(({ id }) => !leases.has(id));
  await inBatches(revoked, ({ id }) =>
    propose(member, 'leaseRevoke', { ID: id }).catch((error: unknown) => {
      // The lease may have ended meanwhile.
      if (!isEtcdError(error, 'LeaseNotFound')) throw error;
    }),
  );
  for (const [ID, TTL] of leases) {
    if (lessor.has(ID)) lessor.renew(ID);
    else await propose(member, 'leaseGrant', { ID, TTL });
  }
}

/**
 * Returns the keys that may have changed since a checkpoint, with their rows at that time. The row
 * is undefined if the key did not exist.
 */
function earlierRows(
  store: MvccStore,
  { revision, rows }: Checkpoint,
): ReadonlyMap<KeyText, Buffer | undefined> {
  const earlier = new Map<KeyText, Buffer | undefined>();
  if (store.compactRevision <= revision) {
    for (const { events } of store.changesFrom(revision + 1)) {
      for (const { key } of events) {
        if (!earlier.has(key)) earlier.set(key, store.keyValueAt(key, revision));
      }
    }
    return earlier;
  }
  // Some of the changes have been compacted, so return all keys.
  for (const { key } of store.reader.select('', FROM_KEY, store.currentRevision, 0)) {
    earlier.set(key, undefined);
  }
  for (const batch of rows()) {
    if (batch.bucket !== 'key') continue;
    for (const [rowKey, row] of batch.rows) {
      // An empty row only marks a raised revision.
      if (row.length > 0)
        earlier.set(keyText(keyOf(row)), isTombstoneKey(rowKey) ? undefined : row);
    }
  }
  return earlier;
}
