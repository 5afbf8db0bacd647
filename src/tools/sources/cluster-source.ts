import type { OperationOptions } from '../../base/operation.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Shortfall } from '../../base/shortfall.js';
import type { TimeEvidence } from '../../base/time-span.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { unlessRefused } from '../../client/errors.js';
import { compactedRevision } from '../../client/feed/past-events.js';
import { etcdError, isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { PastAccess } from '../past/past-access.js';
import { PastReader } from '../past/past-reader.js';
import type { CountingSource, DatabaseState, RunningSource } from './abilities.js';
import { ClusterLookups } from './cluster-lookups.js';
import type { WitnessMemory } from './lease-renewals.js';
import {
  ALL_KEYS,
  type ChangesRequest,
  changesOf,
  type KeyLookup,
  type KeyPage,
  type PageRequest,
  pageOfResponse,
  type RevisionSpan,
  rangeRequestOf,
  type SourceChange,
  type SourceIdentity,
  type SourceRange,
  type SourceRevisions,
  type TimesRequest,
} from './source.js';

/**
 * A watch for past changes may send nothing for this many times the timeout of an ordinary call,
 * before it counts as failed. It needs longer, because the server reads its whole history before it
 * sends the first event.
 */
const SILENT_CALLS = 3;
/** How long such a watch may send nothing if ordinary calls have no timeout. */
const DEFAULT_SILENCE_MILLIS = 15_000;

export interface ClusterSourceOptions extends OperationOptions, Pick<PastAccess, 'onNotice'> {
  readonly client: Client;
  /** The endpoints as the user typed them. */
  readonly name: string;
  /** Returns the options of a call that starts now. */
  readonly callOptions?: (() => CallOptions) | undefined;
  /** Keys that the user may read; default: all. */
  readonly scope?: SourceRange | undefined;
  /**
   * Whether the member may answer from its local data, which may be slightly stale. Such reads also
   * work without a leader. Default: false.
   */
  readonly serializable?: boolean | undefined;
  readonly clock?: Pick<Clock, 'monotonicMillis' | 'setTimer'> | undefined;
}

/**
 * The keys of a running cluster. States are read with range requests, and changes by the route that
 * costs the cluster least. That may be a temporary snapshot, which is kept until the source is closed.
 */
export class ClusterSource implements CountingSource, RunningSource {
  readonly kind = 'cluster';
  readonly name: string;
  readonly #client: Client;
  readonly #callOptions: () => CallOptions;
  readonly #scope: SourceRange;
  readonly #serializable: boolean;
  readonly #lookups = new ClusterLookups(this);
  readonly #access: PastAccess;
  readonly #past: PastReader;
  readonly #leases: WitnessMemory = { witnesses: new Map() };
  #lastCompacted = 0;

  constructor(options: ClusterSourceOptions) {
    const { client, name, callOptions, scope, serializable } = options;
    this.name = name;
    this.#client = client;
    this.#callOptions = callOptions ?? (() => ({}));
    this.#scope = scope ?? ALL_KEYS;
    this.#serializable = serializable ?? false;
    this.#access = pastAccessOf(options);
    this.#past = new PastReader(this.#access);
  }

  /** See `ClientTransport.connectionsMade`. */
  get connections(): number {
    return this.#client.caller.transport.connectionsMade ?? 0;
  }

  async revisions(): Promise<SourceRevisions> {
    const probe = { key: this.#scope.key, limit: 1, keysOnly: true };
    const { header } = await this.#client.kv.range(probe, this.#callOptions());
    const current = header?.revision ?? 0;
    const revisions = { current, compacted: await this.#compacted(current) };
    await this.#past.review(revisions);
    return revisions;
  }

  async page(request: PageRequest): Promise<KeyPage> {
    const { range, revision, keysOnly } = request;
    if (revision && range.rangeEnd.length === 0 && !keysOnly) {
      const fromCluster = async () => (await this.countedPage(request)).keyValues[0];
      const found = await this.#past.keyAt(range.key, revision, fromCluster);
      return { revision, keyValues: found ? [found] : [], rest: undefined };
    }
    const { count: _, ...page } = await this.countedPage(request);
    return page;
  }

  async countedPage(request: PageRequest): Promise<KeyPage & { readonly count: number }> {
    const response = await this.#client.kv.range(
      { ...rangeRequestOf(request), serializable: this.#serializable },
      { ...this.#callOptions(), expected: 'Compacted' },
    );
    return { ...pageOfResponse(request, response), count: response.count };
  }

  async count(range: SourceRange, revision = 0): Promise<number> {
    const request = { ...range, revision, countOnly: true };
    return (await this.#client.kv.range(request, this.#callOptions())).count;
  }

  lookUp(lookups: readonly KeyLookup[]): Promise<(KeyValue | undefined)[]> {
    return this.#lookups.lookUp(lookups);
  }

  async identity(): Promise<SourceIdentity> {
    const { kv, maintenance, cluster } = this.#client;
    const options = () => ({ ...this.#callOptions(), expected: 'any' }) as const;
    const { header } = await kv.range(
      { key: this.#scope.key, keysOnly: true },
      this.#callOptions(),
    );
    const status = await unlessRefused(maintenance.status(options()));
    const list = await unlessRefused(cluster.memberList(false, options()));
    return {
      clusterId: header?.clusterId,
      members: list?.members.map(({ ID }) => ID),
      position: status && {
        revision: status.header?.revision ?? 0,
        term: Number(status.raftTerm),
        index: Number(status.raftIndex),
      },
    };
  }

  async *changes({ range, from = 0, to }: ChangesRequest): AsyncGenerator<SourceChange[]> {
    const { current, compacted } = await this.revisions();
    if (from > 0 && from <= compacted) throw etcdError('Compacted');
    const startRevision = Math.max(from, compacted + 1);
    const revision = Math.min(to ?? current, current);
    if (startRevision > revision) return;
    const request = { range, from: startRevision, to: revision, current };
    for await (const events of this.#past.events(request)) yield changesOf(events);
  }

  async isCostly(range: SourceRange, span: RevisionSpan): Promise<boolean> {
    const { current } = await this.revisions();
    return this.#past.isCostly({ range, ...span, current });
  }

  async databaseState(): Promise<DatabaseState> {
    const status = await this.#client.maintenance.status(this.#callOptions());
    const { header, raftAppliedIndex, dbSize, dbSizeInUse } = status;
    const stamp = [header?.revision, raftAppliedIndex, dbSize, dbSizeInUse].join();
    return { stamp, bytes: Number(dbSize), header };
  }

  async leaseSeconds(ID: bigint): Promise<number | undefined> {
    const { TTL, grantedTTL } = await this.#client.lease.timeToLive({ ID }, this.#callOptions());
    return TTL < 0 ? undefined : grantedTTL;
  }

  async *times(revisions: SourceRevisions, request: TimesRequest): AsyncGenerator<TimeEvidence> {
    const { clusterTimes } = await import('./cluster-times.js');
    const access = { client: this.#client, callOptions: this.#callOptions };
    yield* clusterTimes(this, access, revisions, request, this.#leases);
  }

  /**
   * Returns the revision of the last compaction. etcd tells it only when it cancels a watch that
   * starts before that revision, and that answer is slow to come. So the revision that was found
   * last time is checked first, with two quick reads: it is still right if it can be read and the
   * revision before it cannot.
   */
  async #compacted(current: number): Promise<number> {
    const last = this.#lastCompacted;
    const isPossible = last > 1 && last <= current;
    if (isPossible && !(await this.#isCompacted(last)) && (await this.#isCompacted(last - 1)))
      return last;
    const hasCompacted = await this.#isCompacted(1);
    this.#lastCompacted = hasCompacted ? await compactedRevision(this.#access, this.#scope.key) : 0;
    return this.#lastCompacted;
  }

  async #isCompacted(revision: number): Promise<boolean> {
    try {
      const probe = { key: this.#scope.key, revision, limit: 1, keysOnly: true };
      await this.#client.kv.range(probe, { ...this.#callOptions(), expected: 'Compacted' });
      return false;
    } catch (error) {
      if (!isEtcdError(error, 'Compacted')) throw error;
      return true;
    }
  }

  /**
   * Does nothing, because the scope does not limit the reads of a cluster. This class uses the
   * scope only when it asks for revisions, where the request must name a key that the user may
   * read.
   */
  liftScope(): void {}

  /** Returns none: a cluster answers in full, or the call fails. */
  shortfalls(): Shortfall[] {
    return [];
  }

  async checked(): Promise<void> {}

  /** The client belongs to the caller. */
  close(): Promise<void> {
    return this.#past.close();
  }
}

function pastAccessOf(options: ClusterSourceOptions): PastAccess {
  const { client, clock = nodeClock, callOptions, signal, onProgress, onNotice } = options;
  const silenceMillis = (): number => {
    const { timeoutMillis, deadlineMillis = 0 } = callOptions?.() ?? {};
    const callMillis = timeoutMillis ?? deadlineMillis - clock.monotonicMillis();
    return callMillis > 0 ? SILENT_CALLS * callMillis : DEFAULT_SILENCE_MILLIS;
  };
  return {
    client,
    clock,
    signal,
    onProgress,
    onNotice,
    callOptions: () => ({ timeoutMillis: silenceMillis(), ...callOptions?.() }),
    get silenceMillis() {
      return silenceMillis();
    },
  };
}
