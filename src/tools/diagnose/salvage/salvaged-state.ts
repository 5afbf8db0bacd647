import { keyBytes, keyText } from '../../../base/bytes.js';
import { silentLogger } from '../../../base/logger.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { bcryptPasswordHasher } from '../../../base/platform/passwords/bcrypt-password-hasher.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { finish } from '../../../base/steps.js';
import { AlarmStore } from '../../../member/alarm/alarm-store.js';
import { ConsistentIndex } from '../../../member/apply/consistent-index.js';
import type { EntryApplier } from '../../../member/apply/entry-applier.js';
import { replayingApplier } from '../../../member/apply/replaying-applier.js';
import { AuthStore } from '../../../member/auth/auth-store.js';
import { noTokens } from '../../../member/auth/no-tokens.js';
import { plainPasswordHasher } from '../../../member/auth/plain-password.js';
import { FollowStore } from '../../../member/follow/follow-store.js';
import { Lessor } from '../../../member/lease/lessor.js';
import { Cluster } from '../../../member/membership/cluster.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { keyOf } from '../../../protocol/proto/hot/key-value.js';
import { EMPTY_CONF_STATE, type Entry } from '../../../raft/types.js';
import { LmdbBackend } from '../../../storage/backend/lmdb.js';
import { encodeMainRevision } from '../../../storage/mvcc/revision-key.js';
import { MvccStore } from '../../../storage/mvcc/store.js';

/** etcd's default, for the passwords that etcd 3.4 logs in plain text. */
const BCRYPT_COST = 10;

/** Opens the database in a directory for work that need not survive a crash. */
export function openScratchBackend(fs: Fs, directory: string): Promise<LmdbBackend> {
  return LmdbBackend.open({ fs, clock: nodeClock, directory, noSync: true });
}

/** The replicated state of a member without Raft, clients or members, in a scratch database. */
export class SalvagedState {
  readonly #backend: LmdbBackend;
  readonly #store: MvccStore;
  readonly #auth: AuthStore;
  readonly #index: ConsistentIndex;
  readonly #applier: EntryApplier;

  private constructor(backend: LmdbBackend, store: MvccStore, lessor: Lessor) {
    this.#backend = backend;
    this.#store = store;
    const hashPlainPassword = plainPasswordHasher(bcryptPasswordHasher, BCRYPT_COST);
    this.#auth = new AuthStore({ backend, tokens: noTokens, hashPlainPassword });
    this.#index = new ConsistentIndex(backend);
    const state = {
      backend,
      store,
      lessor,
      auth: this.#auth,
      consistentIndex: this.#index,
      alarms: new AlarmStore(backend),
      following: new FollowStore(backend, store),
      cluster: new Cluster(0n, 0n, backend),
    };
    for (const part of [state.auth, state.alarms, state.following]) part.restore();
    // The result gets its members when it is restored.
    const applyConfChange = () => EMPTY_CONF_STATE;
    this.#applier = replayingApplier(state, silentLogger, { clock: nodeClock, applyConfChange });
  }

  /** @param directory has the database, or nothing for the state of a new cluster */
  static async open(fs: Fs, directory: string): Promise<SalvagedState> {
    const backend = await openScratchBackend(fs, directory);
    try {
      const clock = nodeClock;
      const lessor = new Lessor({
        backend,
        clock,
        minimumTtlSeconds: 1,
        retryMillis: 1_000,
        persistsCheckpoints: () => true,
      });
      lessor.restore();
      // A failure of the backend also makes the next commit fail, which reports it.
      const onFatal = (): void => {};
      const logger = silentLogger;
      const store = await MvccStore.open({ backend, leases: lessor, clock, logger, onFatal });
      return new SalvagedState(backend, store, lessor);
    } catch (error) {
      await backend.close();
      throw error;
    }
  }

  get revision(): number {
    return this.#store.currentRevision;
  }

  get keys(): number {
    return this.#store.keys;
  }

  get authRevision(): number {
    return this.#auth.revision;
  }

  get isAuthEnabled(): boolean {
    return this.#auth.enabled;
  }

  /** Returns the revision of a key's last change, or 0 if the key does not exist. */
  modRevisionOf(key: string): number {
    return this.#store.reader.lookUp(key, this.revision)?.main ?? 0;
  }

  /** Applies an entry, whatever its index is. */
  async apply({ type, term, data }: EntryFields): Promise<void> {
    const entry = { type, term, index: this.#index.index + 1, data: Buffer.from(data) } as Entry;
    const steps = this.#applier.apply(entry);
    if (steps !== undefined) finish(steps);
    await this.#backend.backpressure();
  }

  /** Yields the key of each change after a revision. */
  *keysChangedAfter(revision: number): Generator<string> {
    for (const [, value] of this.#backend.range('key', encodeMainRevision(revision + 1))) {
      yield keyText(keyOf(value));
    }
  }

  async close(): Promise<void> {
    try {
      await this.#store.whenCompactionsEnd();
      await this.#store.close();
      // Some patch releases of 3.4 conclude from this row that a later release wrote the data.
      const version = this.#backend.get('cluster', keyBytes('clusterVersion'))?.toString();
      if (version?.startsWith('3.4.')) this.#backend.delete('meta', keyBytes('confState'));
      await this.#backend.commit();
    } finally {
      await this.#backend.close();
    }
  }
}
