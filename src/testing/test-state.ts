import { ToolError } from '../base/tool-error.js';
import { isEtcdError } from '../protocol/proto/errors.js';
import { AlarmRequest_AlarmAction, AlarmType } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { nodePlatform } from '../server/platform.js';
import { prepareAuthState, ROOT, withRoot } from './auth-state.js';
import type { Majority } from './majority.js';
import type { Member } from './member.js';
import { type AuthState, type Checkpoint, NO_AUTH, type RootAccess } from './root-access.js';

const EMPTY = Buffer.alloc(0);
/** Selects all keys when it is used as both key and range end. */
const ALL_KEYS = Buffer.alloc(1);
/** The key that `compact` writes and deletes. */
const SCRATCH_KEY = 'etcdkit-fault-compact';
const PLAIN_PUT = { prevKv: false, ignoreValue: false, ignoreLease: false };
/** Requests that are made together. A member refuses requests when thousands are waiting. */
const MAX_REQUESTS = 500;
/** The lowest cost, so that logins are fast. The password is random and short-lived. */
const BCRYPT_COST = 4;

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

/**
 * Changes the data through ordinary requests, so that the revision keeps increasing and watchers
 * receive the changes.
 */
export class TestState {
  readonly #majority: Majority;
  lastCheckpoint: Checkpoint | undefined;
  /** What is left after a reset. */
  #emptyAuth = NO_AUTH;
  readonly #passwords = new Map<string, string>();
  /**
   * The revision after the last reset or rollback. The next reset or rollback removes the history
   * before this revision.
   */
  #endRevision = 0;

  constructor(majority: Majority) {
    this.#majority = majority;
  }

  /** Turns authentication on, with a user root that outlasts resets. */
  async requireLogin(password: string): Promise<void> {
    const hash = await nodePlatform.passwordHasher.hash(password, BCRYPT_COST);
    this.#passwords.set(hash, password);
    await this.#majority.atLeader(async (root) => {
      const logIn = await this.#prepareAuth(root, withRoot(await root.authState(), hash));
      await logIn();
      // etcd 3.4 takes only the password, and makes a hash of its own.
      const { users } = await root.authState();
      const stored = String(users.find(({ name }) => String(name) === ROOT)?.password);
      this.#passwords.set(stored, password);
      this.#emptyAuth = withRoot(NO_AUTH, stored);
    });
  }

  reset(): Promise<void> {
    return this.#majority.atLeader(async (root, leader) => {
      const restoreAuth = await this.#prepareAuth(root, this.#emptyAuth);
      const wasFull = await clearAlarms(root);
      await root.request('deleteRange', { key: ALL_KEYS, rangeEnd: ALL_KEYS, prevKv: false });
      await restoreLeases(root, new Map());
      await restoreAuth();
      await this.#removeHistory(leader, wasFull);
    });
  }

  /** @param maxCopiedBytes no checkpoint is made of a larger database on disk */
  checkpoint(maxCopiedBytes = Number.POSITIVE_INFINITY): Promise<void> {
    return this.#majority.atLeader(async (root, { dataDirectory }) => {
      if (dataDirectory !== undefined && (await root.usedBytes()) > maxCopiedBytes) return;
      this.lastCheckpoint = await root.checkpoint();
    });
  }

  async rollback(): Promise<void> {
    const checkpoint = this.#requireCheckpoint();
    await this.#majority.atLeader(async (root, leader) => {
      const restoreAuth = await this.#prepareAuth(root, checkpoint.auth);
      const { current, earlier } = await root.changesSince(checkpoint);
      const wasFull = await clearAlarms(root);
      for (const keys of batchesOf(current))
        await Promise.all(keys.map((key) => deleteKey(root, key)));
      // A real etcd takes no key or lease while its database is too large.
      if (wasFull) await this.#removeHistory(leader, wasFull);
      await restoreLeases(root, checkpoint.leases);
      // Locks and elections depend on the order in which keys were created.
      earlier.sort((a, b) => a.createRevision - b.createRevision);
      for (const keys of batchesOf(earlier)) {
        await root.inOrder(
          keys.map(
            ({ key, value, lease }) =>
              () =>
                root.request('put', { key, value, lease, ...PLAIN_PUT }),
          ),
        );
      }
      await restoreAuth();
      await this.#removeHistory(leader, false);
      this.lastCheckpoint = await root.checkpoint();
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
    const resumptions: (() => void)[] = [];
    try {
      await this.#majority.atLeader(async (root, leader) => {
        // Watches still get what was written before this call.
        await this.#majority.whenApplied(leader, 'all');
        for (const member of this.#majority.around(leader))
          resumptions.push(member.cutOffWatches());
        await root.compact(await addTwoRevisions(root));
      }, 'all');
    } finally {
      for (const resume of resumptions.reverse()) resume();
    }
  }

  /** Revokes all leases, as the leader does when their time is over. Returns whether there were any. */
  async expireLeases(): Promise<boolean> {
    let hadLeases = false;
    await this.#majority.atLeader(async (root) => {
      hadLeases ||= (await root.leases()).length > 0;
      await restoreLeases(root, new Map());
    });
    return hadLeases;
  }

  #requireCheckpoint(): Checkpoint {
    if (this.lastCheckpoint === undefined) throw new ToolError('failed', 'there is no checkpoint');
    return this.lastCheckpoint;
  }

  #prepareAuth(root: RootAccess, state: AuthState): Promise<() => Promise<void>> {
    return prepareAuthState(root, state, this.#passwords);
  }

  /**
   * Compacts up to the revision at which the previous reset or rollback ended, so that memory does
   * not grow with each test. Later history is kept so that watches can resume after a lost
   * connection. If the NOSPACE alarm was active, compacts all history and defragments the members.
   */
  async #removeHistory(leader: Member, wasFull: boolean): Promise<void> {
    const root = leader.asRoot();
    const current = await root.revision();
    const revision = wasFull ? current : this.#endRevision;
    this.#endRevision = current;
    if (revision > 1) await root.compact(revision);
    if (!wasFull) return;
    await this.#majority.whenApplied(leader, 'all');
    for (const member of this.#majority.around(leader)) await member.asRoot().defragment();
  }
}

function batchesOf<Item>(items: readonly Item[]): Item[][] {
  return Array.from({ length: Math.ceil(items.length / MAX_REQUESTS) }, (_, at) =>
    items.slice(at * MAX_REQUESTS, (at + 1) * MAX_REQUESTS),
  );
}

function deleteKey(root: RootAccess, key: Buffer): Promise<unknown> {
  return root.request('deleteRange', { key, rangeEnd: EMPTY, prevKv: false });
}

/**
 * Writes and deletes a key that does not exist, and returns the revision after that. Alarms, which
 * would refuse the write, are raised again.
 */
async function addTwoRevisions(root: RootAccess): Promise<number> {
  let key = Buffer.from(SCRATCH_KEY);
  while (await root.has(key)) key = Buffer.from(`${key}+`);
  const before = await root.revision();
  const alarms = (await root.alarms()).filter(({ alarm }) => alarm === AlarmType.NOSPACE);
  const setAlarms = (action: AlarmRequest_AlarmAction) =>
    alarms.map((alarm) => () => root.request('alarm', { action, ...alarm }));
  await root.inOrder([
    ...setAlarms(AlarmRequest_AlarmAction.DEACTIVATE),
    () =>
      root
        .request('put', { key, value: EMPTY, lease: 0n, ...PLAIN_PUT })
        .catch((error: unknown) => {
          // A write that exceeds the quota may be applied all the same. The revision tells.
          if (!isEtcdError(error, 'NoSpace')) throw error;
        }),
    () => deleteKey(root, key),
    ...setAlarms(AlarmRequest_AlarmAction.ACTIVATE),
  ]);
  const after = await root.revision();
  if (after >= before + 2) return after;
  const message = 'compact needs two writes, which etcd refuses because its database is full';
  throw new ToolError('failed', message);
}

/** Clears all alarms. Returns whether the NOSPACE alarm was active. */
async function clearAlarms(root: RootAccess): Promise<boolean> {
  const alarms = await root.alarms();
  const action = AlarmRequest_AlarmAction.DEACTIVATE;
  for (const alarm of alarms) await root.request('alarm', { action, ...alarm });
  return alarms.some(({ alarm }) => alarm === AlarmType.NOSPACE);
}

/**
 * Revokes the leases that are not in `leases`. Each lease in `leases` is renewed, or granted again
 * if it no longer exists.
 */
async function restoreLeases(root: RootAccess, leases: ReadonlyMap<bigint, number>): Promise<void> {
  const revoke = (ID: bigint) =>
    root.request('leaseRevoke', { ID }).catch((error: unknown) => {
      // The lease may have ended meanwhile.
      if (!isEtcdError(error, 'LeaseNotFound')) throw error;
    });
  const revoked = (await root.leases()).filter((id) => !leases.has(id));
  for (const ids of batchesOf(revoked)) await Promise.all(ids.map(revoke));
  for (const [ID, TTL] of leases) {
    if (!(await root.renew(ID))) await root.request('leaseGrant', { ID, TTL });
  }
}
