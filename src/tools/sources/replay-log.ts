import { join } from 'node:path';
import { silentLogger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { finish } from '../../base/steps.js';
import { AlarmStore } from '../../member/alarm/alarm-store.js';
import { ConsistentIndex } from '../../member/apply/consistent-index.js';
import type { EntryApplier } from '../../member/apply/entry-applier.js';
import { replayingApplier } from '../../member/apply/replaying-applier.js';
import { decodeLoggedRequest } from '../../member/apply/store-request.js';
import { AuthStore } from '../../member/auth/auth-store.js';
import { noTokens } from '../../member/auth/no-tokens.js';
import { FollowStore } from '../../member/follow/follow-store.js';
import { Lessor } from '../../member/lease/lessor.js';
import { Cluster } from '../../member/membership/cluster.js';
import { CompactionRequest, TxnRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { ConfChange, ConfChangeType, EntryType } from '../../protocol/proto/gen/raftpb/raft.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../storage/backend/lmdb.js';
import { MvccStore } from '../../storage/mvcc/store.js';
import type { LogReader } from '../logs/log-reader.js';

const NO_VOTERS = {
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

/**
 * Builds a database from a log that begins with the first entry of its cluster, by applying all
 * committed entries as a member does. Compactions are skipped unless they could affect a
 * transaction, so the result contains changes that the member itself has compacted.
 * @param log must have no gaps
 * @param directory an empty directory for the database
 * @returns the path of the database
 * @throws WalError, ErrnoException
 */
export async function replayLog(fs: Fs, log: LogReader, directory: string): Promise<string> {
  const replay = await Replay.open(fs, directory);
  try {
    await log.entries((entry) => {
      // The saved commit index can lag behind the entries. A single voter commits every entry
      // that it writes, so in that case also apply the entries after the commit index.
      if (entry.status !== 'committed' && replay.voters !== 1) return undefined;
      return replay.apply({ ...entry, data: Buffer.from(entry.data) });
    });
  } finally {
    await replay.close();
  }
  return join(directory, LMDB_FILE_NAME);
}

/** The replicated state of a member, without Raft or clients. */
class Replay {
  readonly #backend: LmdbBackend;
  readonly #store: MvccStore;
  readonly #entries: EntryApplier;
  readonly #voters = new Set<bigint>();
  /** The revision of the last compaction that was skipped. */
  #compactRevision = 0;

  private constructor(backend: LmdbBackend, store: MvccStore, entries: EntryApplier) {
    this.#backend = backend;
    this.#store = store;
    this.#entries = entries;
  }

  static async open(fs: Fs, directory: string): Promise<Replay> {
    const clock = nodeClock;
    const backend = await LmdbBackend.open({ fs, clock, directory, noSync: true });
    const lessor = new Lessor({
      backend,
      clock,
      minimumTtlSeconds: 1,
      retryMillis: 1_000,
      persistsCheckpoints: () => false,
    });
    const fail = (error: unknown): void => {
      throw error;
    };
    const logger = silentLogger;
    const store = await MvccStore.open({ backend, leases: lessor, clock, logger, onFatal: fail });
    const auth = new AuthStore({ backend, tokens: noTokens, hashPlainPassword: () => '' });
    const consistentIndex = new ConsistentIndex(backend);
    const state = {
      backend,
      following: new FollowStore(backend, store),
      store,
      lessor,
      auth,
      consistentIndex,
      alarms: new AlarmStore(backend),
      cluster: new Cluster(0n, 0n, backend),
    };
    const entries = replayingApplier(state, logger, { clock, applyConfChange: () => NO_VOTERS });
    return new Replay(backend, store, entries);
  }

  /** Number of voting members. */
  get voters(): number {
    return this.#voters.size;
  }

  async apply(entry: Parameters<EntryApplier['apply']>[0]): Promise<void> {
    if (entry.type === EntryType.EntryConfChange) this.#countVoters(ConfChange.decode(entry.data));
    const request =
      entry.type === 0 && entry.data.length > 0 ? decodeLoggedRequest(entry.data) : undefined;
    if (request?.kind === 'compaction') {
      const { revision } = CompactionRequest.decode(request.request);
      const isValid = revision <= this.#store.currentRevision;
      if (isValid) this.#compactRevision = Math.max(this.#compactRevision, revision);
      return;
    }
    if (request?.kind === 'txn' && readsPast(TxnRequest.decode(request.request))) {
      // Apply the skipped compaction now, because a transaction that reads a compacted revision
      // must fail, as it did originally.
      const { compactRevision } = this.#store;
      if (this.#compactRevision > compactRevision) await this.#store.compact(this.#compactRevision);
    }
    const steps = this.#entries.apply(entry);
    if (steps !== undefined) finish(steps);
    await this.#backend.backpressure();
  }

  #countVoters({ type = ConfChangeType.ConfChangeAddNode, nodeId = 0n }: ConfChange): void {
    if (type === ConfChangeType.ConfChangeAddNode) this.#voters.add(nodeId);
    if (type === ConfChangeType.ConfChangeRemoveNode) this.#voters.delete(nodeId);
  }

  async close(): Promise<void> {
    await this.#store.close();
    await this.#backend.close();
  }
}

/** Whether a transaction may read an earlier revision. */
function readsPast({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].some(({ request }) => {
    if (request?.$case === 'requestRange') return request.value.revision > 0;
    return request?.$case === 'requestTxn' && readsPast(request.value);
  });
}
