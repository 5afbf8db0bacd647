import { type KeyText, keyBytes, keyText } from '../base/bytes.js';
import { AuthRows } from '../member/auth/auth-rows.js';
import type { LocalMember } from '../member/local-member.js';
import type { Role, User } from '../protocol/proto/gen/authpb/auth.js';
import { AlarmRequest_AlarmAction, AlarmType } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import { keyOf } from '../protocol/proto/hot/key-value.js';
import type { EtcdServer } from '../server/server.js';
import type { BackendSnapshot } from '../storage/backend/backend.js';
import { FROM_KEY } from '../storage/mvcc/key-range.js';
import { isTombstoneKey } from '../storage/mvcc/revision-key.js';
import type { MvccStore } from '../storage/mvcc/store.js';
import { propose } from './propose.js';
import type { TestServer } from './test-server.js';

const FIRST_KEY = Buffer.alloc(0);
/** Selects all keys when it is used as both key and range end. */
const ALL_KEYS = Buffer.alloc(1);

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
   * Deletes the history and ends all open watches as if they had missed some events, so that
   * clients must read the keys again.
   */
  compact(): Promise<void>;
}

interface Checkpoint {
  readonly revision: number;
  /** The rows at the checkpoint. They are needed if the history is compacted later. */
  readonly rows: Pick<BackendSnapshot, 'range' | 'close'>;
  /** The time to live of each lease, in seconds. */
  readonly leases: ReadonlyMap<bigint, number>;
  readonly auth: AuthState;
}

/**
 * Changes the data through ordinary requests, so that the revision keeps increasing and watchers
 * receive the changes.
 */
export class TestState implements StateControl {
  readonly #servers: readonly Pick<TestServer, 'running' | 'dataDirectory'>[];
  #checkpoint: Checkpoint | undefined;
  /**
   * The revision after the last reset or rollback. The next reset or rollback removes the history
   * before this revision.
   */
  #endRevision = 0;

  /** @param servers all members of the cluster */
  constructor(servers: readonly Pick<TestServer, 'running' | 'dataDirectory'>[]) {
    this.#servers = servers;
  }

  async reset(): Promise<void> {
    const member = await this.#leader();
    const wasFull = await clearAlarms(member);
    if (member.store.keys > 0) {
      await propose(member, 'deleteRange', { key: ALL_KEYS, rangeEnd: ALL_KEYS, prevKv: false });
    }
    await restoreLeases(member, new Map());
    await restoreAuthState(member, NO_AUTH);
    await this.#removeHistory(member, wasFull);
  }

  async checkpoint(): Promise<void> {
    const member = await this.#leader();
    const { store, backend, lessor } = member;
    const revision = store.currentRevision;
    const leases = new Map(lessor.list().map(({ id, ttlSeconds }) => [id, ttlSeconds]));
    const auth = readAuthState(member);
    this.#checkpoint?.rows.close();
    this.#checkpoint = undefined;
    const snapshot = await backend.snapshot();
    const isOnDisk = this.#servers.some(({ dataDirectory }) => dataDirectory !== undefined);
    this.#checkpoint = { revision, leases, auth, rows: isOnDisk ? copyOf(snapshot) : snapshot };
  }

  async rollback(): Promise<void> {
    const checkpoint = this.#checkpoint;
    if (checkpoint === undefined) throw new Error('there is no checkpoint');
    const member = await this.#leader();
    const { store } = member;
    const earlier = earlierRows(store, checkpoint);
    const wasFull = await clearAlarms(member);
    const deletions: Promise<unknown>[] = [];
    const puts: KeyValue[] = [];
    for (const [key, row] of earlier) {
      const current = store.keyValueAt(key, store.currentRevision);
      if (row !== undefined && current?.equals(row)) continue;
      if (current !== undefined) {
        const request = { key: keyBytes(key), rangeEnd: FIRST_KEY, prevKv: false };
        deletions.push(propose(member, 'deleteRange', request));
      }
      if (row !== undefined) puts.push(KeyValue.decode(row));
    }
    await Promise.all(deletions);
    await restoreLeases(member, checkpoint.leases);
    // Locks and elections depend on the order in which keys were created.
    puts.sort((a, b) => a.createRevision - b.createRevision);
    const options = { prevKv: false, ignoreValue: false, ignoreLease: false };
    await Promise.all(
      puts.map(({ key, value, lease }) =>
        propose(member, 'put', { key, value, lease, ...options }),
      ),
    );
    await restoreAuthState(member, checkpoint.auth);
    await this.#removeHistory(member, wasFull);
    await this.checkpoint();
  }

  async compact(): Promise<void> {
    const member = await this.#leader();
    const { currentRevision: revision, compactRevision } = member.store;
    if (revision > compactRevision) {
      await propose(member, 'compaction', { revision, physical: false });
    }
    for (const server of this.#running()) {
      await server.member.linearizableRead();
      server.watches.cancelAsCompacted();
    }
  }

  #running(): EtcdServer[] {
    return this.#servers.flatMap(({ running }) => running ?? []);
  }

  /** Returns the leader once it has applied all changes that clients know of. */
  async #leader(): Promise<LocalMember> {
    const members = this.#running().map(({ member }) => member);
    if (members[0] === undefined) throw new Error('the server is not running');
    // An isolated member either has no leader, or still believes that it is the leader.
    await Promise.race(members.map((member) => member.whenLeader()));
    const [leader] = members
      .filter(({ isLeader }) => isLeader)
      .sort((one, other) => other.term - one.term);
    if (leader === undefined) throw new Error('the cluster has no leader');
    await leader.linearizableRead();
    return leader;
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
    for (const { member: each } of this.#running()) {
      await each.store.whenCompactionsEnd();
      await each.defragment();
    }
  }
}

/** Copies the rows into memory, because a server closes its database file when it stops. */
function copyOf(snapshot: BackendSnapshot): Checkpoint['rows'] {
  const rows = [...snapshot.range('key', FIRST_KEY)];
  snapshot.close();
  return { range: () => rows, close: () => {} };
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
  await Promise.all(revoked.map(({ id }) => propose(member, 'leaseRevoke', { ID: id })));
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
  for (const [rowKey, row] of rows.range('key', FIRST_KEY)) {
    earlier.set(keyText(keyOf(row)), isTombstoneKey(rowKey) ? undefined : row);
  }
  return earlier;
}

/** The users and roles of a cluster, and whether it requires a login. */
interface AuthState {
  readonly isEnabled: boolean;
  readonly users: readonly User[];
  readonly roles: readonly Role[];
  /** The revision of the auth store at which the users and roles were read. */
  readonly revision: number;
}

const NO_AUTH: AuthState = { isEnabled: false, users: [], roles: [], revision: 1 };

function readAuthState({ auth, backend }: LocalMember): AuthState {
  const rows = new AuthRows(backend);
  const { enabled: isEnabled, revision } = auth;
  return { isEnabled, revision, users: rows.users(), roles: rows.roles() };
}

/** Restores all users and roles if they have changed since `state` was read. */
async function restoreAuthState(member: LocalMember, state: AuthState): Promise<void> {
  const { auth } = member;
  if (auth.revision === state.revision && auth.enabled === state.isEnabled) return;
  const now = readAuthState(member);
  if (now.isEnabled) await propose(member, 'authDisable', {});
  for (const { name } of now.users) {
    await propose(member, 'authUserDelete', { name: name.toString() });
  }
  for (const { name } of now.roles) {
    await propose(member, 'authRoleDelete', { role: name.toString() });
  }
  for (const role of state.roles) {
    const name = role.name.toString();
    await propose(member, 'authRoleAdd', { name });
    for (const perm of role.keyPermission) {
      await propose(member, 'authRoleGrantPermission', { name, perm });
    }
  }
  for (const user of state.users) {
    const name = user.name.toString();
    const hashedPassword = user.password.toString('base64');
    await propose(member, 'authUserAdd', {
      name,
      password: '',
      hashedPassword,
      options: user.options,
    });
    for (const role of user.roles) await propose(member, 'authUserGrantRole', { user: name, role });
  }
  if (state.isEnabled) await propose(member, 'authEnable', {});
}
