import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import type { RequestOf } from '../../member/apply/requests.js';
import type { LocalMember } from '../../member/local-member.js';
import type { User } from '../../protocol/proto/gen/authpb/auth.js';
import { type AlarmMember, AlarmType } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { BackendSnapshot } from '../../storage/backend/backend.js';
import { snapshotRows } from '../../storage/backend/row-source.js';
import { FROM_KEY } from '../../storage/mvcc/key-range.js';
import type { MvccStore } from '../../storage/mvcc/store.js';
import { authStateIn } from '../auth-state.js';
import {
  type AuthState,
  type Checkpoint,
  type KeyChanges,
  liveRows,
  ROOT_METHODS,
  type RootAccess,
  type RootRequest,
} from '../root-access.js';

/** Acts on a member in this process, without a connection. */
export class OwnRoot implements RootAccess {
  readonly #member: LocalMember;
  readonly #isOnDisk: boolean;

  constructor(member: LocalMember, isOnDisk: boolean) {
    this.#member = member;
    this.#isOnDisk = isOnDisk;
  }

  request<Kind extends RootRequest>(kind: Kind, request: RequestOf<Kind>): Promise<unknown> {
    const message = ROOT_METHODS[kind].request as {
      encode(request: unknown): { finish(): Uint8Array };
    };
    const payload = message.encode(request).finish();
    return this.#member.propose(kind, request, payload, this.#member.auth.rootCaller());
  }

  async inOrder(requests: readonly (() => Promise<unknown>)[]): Promise<void> {
    // Proposals enter the log in the order in which they are made.
    await Promise.all(requests.map((request) => request()));
  }

  async catchUp(): Promise<void> {
    await this.#member.linearizableRead();
  }

  async revision(): Promise<number> {
    return this.#member.store.currentRevision;
  }

  async has(key: Buffer): Promise<boolean> {
    const { store } = this.#member;
    return store.keyValueAt(keyText(key), store.currentRevision) !== undefined;
  }

  async alarms(): Promise<readonly AlarmMember[]> {
    return this.#member.alarms.list(AlarmType.NONE);
  }

  async leases(): Promise<readonly bigint[]> {
    return this.#member.lessor.list().map(({ id }) => id);
  }

  async renew(lease: bigint): Promise<boolean> {
    const { lessor } = this.#member;
    if (!lessor.has(lease)) return false;
    lessor.renew(lease);
    return true;
  }

  async authState(): Promise<AuthState> {
    return authStateIn(this.#member.backend);
  }

  prepareUser({ name, password, options }: User): () => Promise<unknown> {
    const hashedPassword = password.toString('base64');
    return () =>
      this.request('authUserAdd', { name: String(name), password: '', hashedPassword, options });
  }

  async usedBytes(): Promise<number> {
    return this.#member.backend.size().inUse;
  }

  async checkpoint(): Promise<Checkpoint> {
    const { store, backend, lessor } = this.#member;
    const revision = store.currentRevision;
    const leases = new Map(lessor.list().map(({ id, ttlSeconds }) => [id, ttlSeconds]));
    const auth = authStateIn(backend);
    const snapshot = await backend.snapshot();
    const rows = this.#isOnDisk ? copyOf(snapshot) : () => snapshotRows(snapshot);
    return { revision, leases, auth, rows };
  }

  async changesSince(checkpoint: Checkpoint): Promise<KeyChanges> {
    const { store } = this.#member;
    const changes: KeyChanges = { current: [], earlier: [] };
    for (const [key, row] of earlierRows(store, checkpoint)) {
      const current = store.keyValueAt(key, store.currentRevision);
      if (row !== undefined && current?.equals(row)) continue;
      if (current !== undefined) changes.current.push(keyBytes(key));
      if (row !== undefined) changes.earlier.push(KeyValue.decode(row));
    }
    return changes;
  }

  async compact(revision: number): Promise<void> {
    if (revision <= this.#member.store.compactRevision) return;
    await this.request('compaction', { revision, physical: false });
  }

  async defragment(): Promise<void> {
    await this.#member.store.whenCompactionsEnd();
    await this.#member.defragment();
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
  for (const [key, row] of liveRows(rows())) earlier.set(key, row);
  return earlier;
}
