import { asBuffer, EMPTY_BYTES, type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { silentLogger } from '../../../base/logger.js';
import { bcryptPasswordHasher } from '../../../base/platform/passwords/bcrypt-password-hasher.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { isOfSeries } from '../../../base/release.js';
import { finish } from '../../../base/steps.js';
import { EtcdError } from '../../../protocol/proto/errors.js';
import { AlarmType, type TxnRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { keyOf } from '../../../protocol/proto/hot/key-value.js';
import { EMPTY_CONF_STATE } from '../../../raft/types.js';
import { type Backend, BUCKETS, type Bucket, type Row } from '../../../storage/backend/backend.js';
import { MemoryBackend } from '../../../storage/backend/memory.js';
import type { DeferredRows } from '../../../storage/backend/sorted-rows.js';
import { markScheduled, removeCompactionMarks } from '../../../storage/mvcc/compaction-marks.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { MvccStore } from '../../../storage/mvcc/store.js';
import {
  type Database,
  findBucket,
  type PageVisit,
  rowsOf,
} from '../../../storage/offline/database.js';
import { AlarmStore } from '../../alarm/alarm-store.js';
import { Quota } from '../../alarm/quota.js';
import { Applier } from '../../apply/applier.js';
import { authorizeApplied } from '../../apply/authorize.js';
import { encodeConfState } from '../../apply/conf-state-json.js';
import { ConsistentIndex } from '../../apply/consistent-index.js';
import {
  ANSWERS_ONLY,
  needsSteps,
  type SmallKind,
  type SteppedKind,
} from '../../apply/requests.js';
import { AuthStore } from '../../auth/auth-store.js';
import { Authorizer } from '../../auth/authorizer.js';
import { noTokens } from '../../auth/no-tokens.js';
import { plainPasswordHasher } from '../../auth/plain-password.js';
import { FollowStore } from '../../follow/follow-store.js';
import { Lessor } from '../../lease/lessor.js';
import { Cluster } from '../../membership/cluster.js';
import { dependsOnRelease, maySkipPermissions } from '../outcomes/admission.js';
import { type AppliedRequest, loggedRequestOf, operationOf } from '../outcomes/logged-request.js';

/** etcd's default, for the passwords that etcd 3.4 logs in plain text. */
const BCRYPT_COST = 10;
/** Rows are passed on when there are this many bytes of them. */
const BATCH_BYTES = 256 * 1024;

export const SMALL_BUCKETS = BUCKETS.filter((name) => name !== 'key');

export interface ReplayOptions {
  /** The state before the first entry; undefined for that of a new cluster. */
  readonly base?: Database | undefined;
  /** The keys of rows in `base` that are left out. */
  readonly omitted?: ReadonlySet<KeyText> | undefined;
  /** Whether all keys of `base` are left out. No entry may then change a key or revoke a lease. */
  readonly omitsKeys?: boolean;
  /** Gets all rows of keys in their order, those of `base` first. It must not keep them. */
  readonly onRows: (rows: readonly Row[]) => Promise<void>;
  /**
   * What the replay keeps of the rows: a set of the keys whose values requests may ask for, or an
   * empty backend in which to keep all rows.
   */
  readonly kept: ReadonlySet<KeyText> | Backend;
  /**
   * Whether to hash the plain passwords in a log of etcd 3.4. That is slow, and only needed for
   * logins.
   */
  readonly hashesPasswords?: boolean;
  readonly visit?: PageVisit | undefined;
}

/**
 * Applies log entries with the server's own code, without Raft or clients, and so makes the same
 * rows as the member did. To need little memory, it keeps only the index of the keys and the small
 * buckets, and hands each row to `onRows`, which writes it to a file or compares it. A compaction
 * is recorded, but removes no row.
 */
export class Replay {
  readonly backend: Backend;
  readonly store: MvccStore;
  readonly auth: AuthStore;
  /** The keys of the base whose lease does not exist. */
  readonly orphans = new Map<KeyText, { readonly lease: bigint; readonly revision: number }>();
  readonly #options: ReplayOptions;
  readonly #parts: ConstructorParameters<typeof Applier>[0] & { consistentIndex: ConsistentIndex };
  readonly #applier: Applier;

  private constructor(options: ReplayOptions, backend: Backend, store: MvccStore, lessor: Lessor) {
    const hashPlainPassword = options.hashesPasswords
      ? plainPasswordHasher(bcryptPasswordHasher, BCRYPT_COST)
      : () => '';
    const auth = new AuthStore({ backend, tokens: noTokens, hashPlainPassword });
    [this.backend, this.store, this.auth] = [backend, store, auth];
    this.#options = options;
    this.#parts = {
      ...{ backend, store, lessor, auth },
      consistentIndex: new ConsistentIndex(backend),
      alarms: new AlarmStore(backend),
      following: new FollowStore(backend, store),
      cluster: new Cluster(0n, 0n, backend),
      quota: new Quota(-1, () => 0),
      authorizer: new Authorizer(auth, lessor),
    };
    this.#applier = new Applier(this.#parts, silentLogger);
  }

  static async open(options: ReplayOptions): Promise<Replay> {
    const backend = 'has' in options.kept ? new PassingBackend(options.kept) : options.kept;
    const shared = { backend, clock: nodeClock, logger: silentLogger };
    const limits = { minimumTtlSeconds: 1, retryMillis: 1_000, persistsCheckpoints: () => true };
    const leases = new Lessor({ ...shared, ...limits });
    // Only a compaction calls `onFatal`, and none runs.
    const store = await MvccStore.open({ ...shared, leases, onFatal: () => {} });
    const replay = new Replay(options, backend, store, leases);
    await replay.#load();
    return replay;
  }

  get lessor(): Lessor {
    return this.#parts.lessor;
  }

  get alarms(): AlarmStore {
    return this.#parts.alarms;
  }

  /** Such as `3.5.0`; empty if unknown. */
  get version(): string {
    return this.backend.get('cluster', keyBytes('clusterVersion'))?.toString() ?? '';
  }

  /** Applies an entry. Returns false, and changes nothing, if its effect cannot be known. */
  apply(entry: EntryFields, logged = loggedRequestOf(entry)): boolean {
    const { consistentIndex } = this.#parts;
    consistentIndex.advance(entry.index, entry.term, entry.data.length > 0);
    // Changes of membership are not applied, because a replayed database gets new members when it
    // is restored. Only the row that such an entry leaves in the bucket `meta` is written.
    if (logged.kind === 'conf') consistentIndex.setConfState(encodeConfState(EMPTY_CONF_STATE));
    if (!('caller' in logged)) return logged.kind !== 'unreadable';
    if (this.#dependsOnRelease(logged)) return false;
    // The log's reader reuses the memory of an entry. Writes of keys copy their bytes, but a role
    // or a standby's copied rows would keep pointing into it, so all other requests get a copy.
    const copy = () => ({
      ...loggedRequestOf({ ...entry, data: Buffer.from(entry.data) }),
      caller: logged.caller,
    });
    this.#carryOut(operationOf(logged) ? logged : (copy() as AppliedRequest));
    return true;
  }

  /** Applies a transaction that is in no entry, with the permissions that a user has now. */
  write(request: TxnRequest, username: string): void {
    const caller = { username, authRevision: this.auth.revision };
    this.#carryOut({ kind: 'txn', request, caller, id: 0n });
  }

  /** Grants a lease that no entry grants. */
  grant(id: bigint, seconds: number): void {
    const caller = { username: 'root', authRevision: this.auth.revision };
    this.#carryOut({ kind: 'leaseGrant', request: { ID: id, TTL: seconds }, caller, id: 0n });
  }

  /**
   * Hands the collected rows on if there are enough. Call this between entries, and await its
   * result.
   */
  backpressure(): Promise<void> | undefined {
    const { backend } = this;
    if (!(backend instanceof PassingBackend)) return backend.backpressure();
    return backend.bytes < BATCH_BYTES ? undefined : this.#options.onRows(backend.takeRows());
  }

  /** Passes the last rows on. The small buckets are then complete. */
  async finish(): Promise<void> {
    const { backend } = this;
    await backend.commit();
    // etcd 3.4 never writes the row `confState`. Some of its patch releases conclude from that row
    // that a later release wrote the database, so it is removed.
    if (isOfSeries(this.version, '3.4')) backend.delete('meta', META.confState.key);
    if (backend instanceof PassingBackend) return this.#options.onRows(backend.takeRows());
    const snapshot = await backend.snapshot();
    try {
      for (const row of snapshot.range('key', Buffer.alloc(1))) await this.#options.onRows([row]);
    } finally {
      snapshot.close();
    }
  }

  /** Returns the revision of a key's last change, or 0 if the key does not exist. */
  modRevisionOf(key: KeyText): number {
    return this.store.reader.lookUp(key, this.store.currentRevision)?.main ?? 0;
  }

  /**
   * Replaces the recorded compaction with an earlier one at `revision`, or with none if that is 0.
   * A replay removes no rows, so this makes the history readable that the replayed entries
   * compacted.
   */
  markCompacted(revision: number): void {
    removeCompactionMarks(this.backend);
    if (revision > 0) markScheduled(this.backend, revision);
  }

  rowsOf(bucket: Bucket): Row[] {
    return [...this.backend.range(bucket, Buffer.alloc(1))];
  }

  async #load(): Promise<void> {
    const { base, onRows, visit, omitted, omitsKeys } = this.#options;
    const { backend, store, lessor, auth, alarms, following } = this.#parts;
    for (const name of SMALL_BUCKETS) {
      for (const row of base ? await rowsOf(base, name) : []) backend.put(name, ...row);
    }
    const restorer = store.newRestorer();
    const keys = base && !omitsKeys ? await findBucket(base, 'key') : undefined;
    const reuses = backend instanceof PassingBackend;
    for await (const batch of keys?.rows({ visit, reuses, blocks: reuses }) ?? []) {
      const rows = omitted?.size ? batch.filter(([key]) => !omitted.has(keyText(key))) : batch;
      for (const [key, value] of rows) {
        restorer.add(key, value);
        if (reuses) backend.keep(key, value);
        else backend.put('key', key, value);
      }
      await (reuses ? onRows(rows) : backend.backpressure());
    }
    lessor.restore();
    const { leases } = restorer.finish();
    store.adopt(restorer);
    for (const [key, lease] of leases) {
      if (!lessor.has(lease)) this.orphans.set(key, { lease, revision: this.modRevisionOf(key) });
    }
    await store.stopCompactions();
    for (const part of [auth, alarms, following]) part.restore();
  }

  /** Whether only some patch releases of the cluster's version would have permitted a request. */
  #dependsOnRelease(logged: AppliedRequest): boolean {
    const { authorizer, alarms } = this.#parts;
    const { version } = this;
    if (dependsOnRelease(version, authorizer, logged)) return true;
    // This is refused only if authentication is on already, and would then change nothing. etcd 3.4
    // commits its effect without its index, so a replay may well meet it a second time.
    if (logged.kind === 'authEnable') return false;
    if (
      !alarms.has(AlarmType.NOSPACE) ||
      ANSWERS_ONLY.has(logged.kind) ||
      !maySkipPermissions(version, logged)
    )
      return false;
    try {
      authorizeApplied(authorizer, this.auth, logged.kind, logged.request, logged.caller);
      return false;
    } catch (error) {
      if (error instanceof EtcdError) return true;
      throw error;
    }
  }

  #carryOut({ kind, request, caller }: AppliedRequest): void {
    if (ANSWERS_ONLY.has(kind)) return;
    try {
      if (needsSteps(kind, request)) {
        finish(this.#applier.applyInSteps(kind as SteppedKind, request as never, caller, false));
      } else this.#applier.apply(kind as SmallKind, request as never, caller, false);
    } catch (error) {
      // The member has refused the request too.
      if (!(error instanceof EtcdError)) throw error;
    }
    // A salvage may apply the grant of a lease that `base` has lost. The keys that had that lease
    // are then attached to it again, unless they were written since.
    for (const [key, { lease, revision }] of kind === 'leaseGrant' ? this.orphans : []) {
      if (!this.store.hasLease(lease)) continue;
      if (this.modRevisionOf(key) === revision) this.#parts.lessor.attach(lease, key);
      this.orphans.delete(key);
    }
    // When a standby copies its source anew, the store is reset, and would run compactions again.
    if (kind === 'follow') void this.store.stopCompactions();
  }
}

/**
 * The backend of a replay. It holds the small buckets in memory. Rows of the bucket `key` only pass
 * through it, except for the newest row of each key whose value a request may ask for.
 */
class PassingBackend extends MemoryBackend {
  bytes = 0;
  readonly #rows: Row[] = [];
  readonly #keys: ReadonlySet<KeyText>;
  readonly #newest = new Map<KeyText, KeyText>();
  readonly #kept = new Map<KeyText, Buffer>();

  constructor(keys: ReadonlySet<KeyText>) {
    super();
    this.#keys = keys;
  }

  /**
   * Returns an empty value for a row of the bucket `key` that was not kept. The server's code reads
   * such a row only to build a response, and a replay discards all responses.
   */
  override get(bucket: Bucket, key: Uint8Array): Buffer | undefined {
    return bucket === 'key'
      ? (this.#kept.get(keyText(key)) ?? EMPTY_BYTES)
      : super.get(bucket, key);
  }

  override put(bucket: Bucket, key: Uint8Array | KeyText, value: Uint8Array): void {
    if (bucket !== 'key') {
      super.put(bucket, key, value);
      return;
    }
    const row: Row = [typeof key === 'string' ? keyBytes(key) : Buffer.from(key), asBuffer(value)];
    this.keep(...row);
    this.#rows.push(row);
    this.bytes += value.length;
  }

  override append(bucket: Bucket, rows: DeferredRows<Buffer>): void {
    const { keys, values } = rows.createRows();
    for (const [at, key] of keys.entries()) this.put(bucket, key, values[at] as Buffer);
  }

  keep(rowKey: Buffer, value: Buffer): void {
    const key = this.#keys.size === 0 ? '' : keyText(keyOf(value));
    if (!this.#keys.has(key)) return;
    this.#kept.delete(this.#newest.get(key) ?? '');
    this.#newest.set(key, keyText(rowKey));
    this.#kept.set(keyText(rowKey), Buffer.from(value));
  }

  takeRows(): readonly Row[] {
    this.bytes = 0;
    return this.#rows.splice(0);
  }
}
