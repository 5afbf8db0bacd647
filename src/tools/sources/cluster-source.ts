import { keyBytes } from '../../base/bytes.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { TimeEvidence } from '../../base/time-span.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import {
  compactedRevision,
  PastEvents,
  type PastEventsOptions,
} from '../../client/feed/past-events.js';
import { etcdError, isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { hashOf } from '../files/keys/key-row.js';
import type { LiveEntry } from '../files/keys/live-entries.js';
import { summaryOf } from './entry-summary.js';
import {
  ALL_KEYS,
  type ChangesRequest,
  changesOf,
  type KeyPage,
  type KeySource,
  keyAt,
  keyPages,
  type PageRequest,
  pageOfResponse,
  rangeRequestOf,
  type SourceChange,
  type SourceDamage,
  type SourceRange,
  type SourceRevisions,
  type TimesRequest,
} from './source.js';

/** Number of keys that are read at the same time. */
const CONCURRENT_READS = 16;
/**
 * A watch that owes events may be silent for this many time limits of a call, because the server
 * reads its whole history before it sends the first event.
 */
const SILENT_CALLS = 3;
/** The limit of that silence if calls have no time limit. */
const DEFAULT_SILENCE_MILLIS = 15_000;

export interface ClusterSourceOptions {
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

/** The keys of a running cluster. */
export class ClusterSource implements KeySource {
  readonly kind = 'cluster';
  readonly damage: readonly SourceDamage[] = [];
  readonly name: string;
  readonly #client: Client;
  readonly #callOptions: () => CallOptions;
  readonly #scope: SourceRange;
  readonly #serializable: boolean;
  readonly #clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;

  constructor(options: ClusterSourceOptions) {
    const { client, name, callOptions, scope, clock, serializable } = options;
    this.name = name;
    this.#client = client;
    this.#callOptions = callOptions ?? (() => ({}));
    this.#scope = scope ?? ALL_KEYS;
    this.#serializable = serializable ?? false;
    this.#clock = clock ?? nodeClock;
  }

  async revisions(): Promise<SourceRevisions> {
    const probe = { key: this.#scope.key, limit: 1, keysOnly: true };
    const { header } = await this.#client.kv.range(probe, this.#callOptions());
    const current = header?.revision ?? 0;
    return { current, compacted: await this.#compacted() };
  }

  async page(request: PageRequest): Promise<KeyPage> {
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

  async *summaries(range: SourceRange, revision?: number): AsyncGenerator<LiveEntry> {
    for await (const { keyValues } of keyPages(this, { range, revision })) {
      for (const keyValue of keyValues) yield summaryOf(keyValue, hashOf(keyValue.value));
    }
  }

  async fetch(entries: readonly LiveEntry[], revision: number): Promise<KeyValue[]> {
    const found: (KeyValue | undefined)[] = [];
    for (let at = 0; at < entries.length; at += CONCURRENT_READS) {
      const some = entries.slice(at, at + CONCURRENT_READS);
      const reads = some.map(({ key }) => keyAt(this, keyBytes(key), revision));
      found.push(...(await Promise.all(reads)));
    }
    return found.filter((keyValue) => keyValue !== undefined);
  }

  async *changes({ range, from = 0, to }: ChangesRequest): AsyncGenerator<SourceChange[]> {
    const { current, compacted } = await this.revisions();
    if (from > 0 && from <= compacted) throw etcdError('Compacted');
    const startRevision = Math.max(from, compacted + 1);
    const revision = Math.min(to ?? current, current);
    if (startRevision > revision) return;
    for await (const events of new PastEvents(
      this.#watchOptions(),
      range,
      startRevision,
      revision,
    )) {
      yield changesOf(events);
    }
  }

  async leaseSeconds(ID: bigint): Promise<number | undefined> {
    const { TTL, grantedTTL } = await this.#client.lease.timeToLive({ ID }, this.#callOptions());
    return TTL < 0 ? undefined : grantedTTL;
  }

  async *times(revisions: SourceRevisions, request: TimesRequest): AsyncGenerator<TimeEvidence> {
    const { clusterTimes } = await import('./cluster-times.js');
    const access = { client: this.#client, callOptions: this.#callOptions };
    yield* clusterTimes(this, access, revisions, request);
  }

  #watchOptions(): PastEventsOptions {
    const { timeoutMillis, deadlineMillis = 0 } = this.#callOptions();
    const callMillis = timeoutMillis ?? deadlineMillis - this.#clock.monotonicMillis();
    const silenceMillis = callMillis > 0 ? SILENT_CALLS * callMillis : DEFAULT_SILENCE_MILLIS;
    return {
      client: this.#client,
      clock: this.#clock,
      callOptions: () => ({ timeoutMillis: silenceMillis, ...this.#callOptions() }),
      silenceMillis,
    };
  }

  async #compacted(): Promise<number> {
    const { key } = this.#scope;
    try {
      const first = { key, revision: 1, limit: 1, keysOnly: true };
      await this.#client.kv.range(first, { ...this.#callOptions(), expected: 'Compacted' });
      return 0;
    } catch (error) {
      if (!isEtcdError(error, 'Compacted')) throw error;
    }
    return compactedRevision(this.#watchOptions(), key);
  }

  /** Does nothing: the client belongs to the caller. */
  async close(): Promise<void> {}
}
