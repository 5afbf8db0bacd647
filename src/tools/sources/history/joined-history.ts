import { EMPTY_BYTES, keyText } from '../../../base/bytes.js';
import { isVague, type TimeEvidence } from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import { CompactedError } from '../../../client/errors.js';
import { etcdError, isEtcdError } from '../../../protocol/proto/errors.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { LiveEntry } from '../../files/keys/live-entries.js';
import { isUncertainAt, type JoinedSource, originsOf } from '../abilities.js';
import { Completeness, type Shortfall } from '../completeness.js';
import {
  clipped,
  GapError,
  gapAround,
  revisionBefore,
  UnknownValueError,
  unlessUnknown,
} from '../gaps.js';
import { netChanges } from '../net-changes.js';
import {
  type ChangesRequest,
  type CountedChanges,
  fetchByKey,
  type HistoryPart,
  type KeyPage,
  type KeySource,
  keyAt,
  type PageRequest,
  type RequestOrigin,
  type RevisionSpan,
  type SourceChange,
  type SourceIdentity,
  type SourceRange,
  type SourceRevisions,
  type TimesRequest,
} from '../source.js';
import { type AssignedRange, type Extent, extentAt, lastOf } from './extent.js';
import { type JoinOptions, KnownExtents } from './known-extents.js';

/** All that some places know of one cluster, joined by revision. See DESIGN.md. */
export class JoinedHistory implements JoinedSource {
  readonly kind: KeySource['kind'];
  readonly name: string;
  readonly #cluster: KeySource | undefined;
  readonly #known: KnownExtents;
  readonly #onProgress: JoinOptions['onProgress'];

  private constructor(options: JoinOptions) {
    this.kind = options.cluster === undefined ? 'database' : 'cluster';
    this.name = options.name;
    this.#cluster = options.cluster;
    this.#known = new KnownExtents(options);
    this.#onProgress = options.onProgress;
  }

  /** @throws ToolError if a named place cannot be read, or has another history */
  static async open(options: JoinOptions): Promise<JoinedHistory> {
    const history = new JoinedHistory(options);
    try {
      await history.#known.openAll('named');
      if (options.cluster !== undefined || history.#known.all.length > 0) return history;
      throw new ToolError('io', 'none of the sources can be read');
    } catch (error) {
      await history.close();
      throw error;
    }
  }

  shortfalls(): Shortfall[] {
    const { sources, open } = this.#known;
    // Beside a cluster an unusable backup is only a warning, because what it hides shows as a gap.
    const ofStores = this.#cluster ? [] : open.flatMap(({ group }) => group.shortfalls);
    return [...sources.flatMap((source) => source.shortfalls()), ...ofStores];
  }

  async checked(): Promise<void> {
    for (const source of this.#known.sources) await source.checked();
  }

  async revisions(): Promise<SourceRevisions> {
    await this.#known.refresh();
    return this.#known.revisions;
  }

  async identity(): Promise<SourceIdentity> {
    return (await this.at(undefined)).identity();
  }

  extend(revision = 0): Promise<void> {
    return this.#known.reach(revision);
  }

  parts(from: number, to: number): HistoryPart[] {
    return clipped(this.#known.ranges, from, to).map(({ extent, ...span }) => ({
      ...span,
      isGap: extent === undefined,
      isLive: extent?.kind === 'cluster',
    }));
  }

  async counts({ from, to }: RevisionSpan): Promise<CountedChanges[]> {
    const counted: CountedChanges[] = [];
    for (const { extent, ...span } of clipped(this.#known.ranges, from, to)) {
      try {
        counted.push(...((await extent?.counts?.(span)) ?? []));
      } catch (error) {
        await this.#replace(extent, error);
      }
    }
    return counted;
  }

  async at(revision: number | undefined): Promise<KeySource> {
    if (revision === undefined && this.#cluster !== undefined) return this.#cluster;
    return (await this.#extentAt(revision)).source;
  }

  async page(request: PageRequest): Promise<KeyPage> {
    const { range, revision, keysOnly } = request;
    if (revision === undefined) return (await this.at(revision)).page(request);
    if (range.rangeEnd.length > 0)
      return this.#reading(revision, ({ source }) => source.page(request));
    const found =
      (await this.#unchangedSince(range.key, revision)) ?? (await this.#keyAt(range.key, revision));
    const keyValues = found ? [keysOnly ? { ...found, value: EMPTY_BYTES } : found] : [];
    return { revision, keyValues, rest: undefined };
  }

  before(change: SourceChange, isNeeded = false): Promise<KeyValue | undefined> {
    const reading = this.#keyAt(change.keyValue.key, revisionBefore(change));
    if (!isNeeded) return unlessUnknown(reading);
    return reading.catch((error: unknown) => {
      // A purged log lacks the earlier values of many keys that nobody wants back.
      if (error instanceof UnknownValueError) return undefined;
      throw error;
    });
  }

  async count(range: SourceRange, revision?: number): Promise<number> {
    if (revision === undefined) return (await this.at(revision)).count(range);
    return this.#reading(revision, ({ source }) => source.count(range, revision));
  }

  async *summaries(range: SourceRange, revision?: number): AsyncGenerator<LiveEntry> {
    yield* (await this.at(revision)).summaries(range, revision);
  }

  fetch(entries: readonly LiveEntry[], revision: number): Promise<KeyValue[]> {
    return this.#reading(revision, ({ source }) => fetchByKey(source, entries, revision));
  }

  async *changes(request: ChangesRequest): AsyncGenerator<readonly SourceChange[]> {
    const { range, from = 0, acceptsLoss } = request;
    const known = this.#known;
    if (request.to === undefined || request.to > (known.live?.last ?? 0)) await known.refresh();
    if (from > 0) await known.reach(from - 1);
    const { current, compacted } = known.revisions;
    if (from > 0 && from <= compacted && !acceptsLoss) throw etcdError('Compacted');
    const progress = new Progress(Math.max(from, compacted + 1));
    const to = await this.#lastOfInterest(
      range,
      progress.next,
      Math.min(request.to ?? current, current),
    );
    const tracked = { ...request, onStoredBytes: this.#tracker(progress.next, to) };
    for (;;) {
      const assigned = known.ranges.find((each) => each.to >= progress.next);
      const [span] = assigned ? clipped([assigned], progress.next, to) : [];
      // Another read may have found a backup unreadable.
      const isLost = progress.next <= to && span?.from !== progress.next;
      if (isLost && !acceptsLoss) throw etcdError('Compacted');
      if (assigned === undefined || span === undefined) return;
      const reading = { extent: assigned.extent };
      try {
        for await (const changes of this.#changesIn(assigned, span, tracked, reading))
          yield progress.fresh(changes);
        progress.moveTo(span.to + 1);
      } catch (error) {
        await this.#replace(reading.extent, error);
        progress.rewind();
        await known.reach(progress.next - 1);
        const parts = this.parts(progress.next, span.to);
        const isWhole = parts[0]?.from === progress.next && parts.every(({ isGap }) => !isGap);
        if (!isWhole && !acceptsLoss) throw error;
      }
    }
  }

  async leaseSeconds(id: bigint): Promise<number | undefined> {
    // Writers ask this to learn whether a lease is alive.
    if (this.#cluster !== undefined) return this.#cluster.leaseSeconds(id);
    for (const source of this.#known.sources) {
      const seconds = await source.leaseSeconds(id);
      if (seconds !== undefined) return seconds;
    }
    return undefined;
  }

  async origins(range: SourceRange): Promise<ReadonlyMap<number, RequestOrigin>> {
    await this.#known.openAll('member');
    const origins = new Map<number, RequestOrigin>();
    for (const source of this.#known.sources) {
      for (const entry of await originsOf(source, range)) origins.set(...entry);
    }
    return origins;
  }

  /** Records come before estimates. A reader that has enough stops, so that no place is opened. */
  async *times(_: SourceRevisions, request: TimesRequest): AsyncGenerator<TimeEvidence> {
    const known = this.#known;
    const { first: compacted = 0, last: current = 0 } = known.live ?? {};
    const estimates: TimeEvidence[] = [];
    for await (const evidence of this.#cluster?.times({ current, compacted }, request) ?? []) {
      if (evidence.spans.every(isVague)) estimates.push(evidence);
      else yield evidence;
    }
    await known.openAll('backups');
    if (known.all.every(({ kind }) => kind !== 'stored changes')) await known.openAll('member');
    // Stored changes bring their times along, so only the others need them from here.
    const listed = request.listed ?? (request.moments ? undefined : {});
    const asked = { ...request, listed: listed && { ...listed, after: compacted } };
    const isFollowed = ({ extents }: { readonly extents: readonly Extent[] }): number =>
      Number(extents.some(({ kind }) => kind === 'stored changes'));
    // A place of which nothing could be read may be of another history.
    const usable = known.open.filter(({ extents }) => extents.length > 0);
    for (const { place, group } of usable.toSorted((a, b) => isFollowed(b) - isFollowed(a))) {
      try {
        yield* group.times(asked);
      } catch (error) {
        known.warn(place, error, `times of ${place.name} are missing`);
      }
    }
    yield* estimates;
  }

  liftScope(): void {
    this.#known.liftScope();
  }

  close(): Promise<void> {
    return this.#known.close();
  }

  /** Returns a function that reports how far a read of the stored changes of some revisions is. */
  #tracker(from: number, to: number): ChangesRequest['onStoredBytes'] {
    const onProgress = this.#onProgress;
    if (onProgress === undefined) return undefined;
    let [done, total] = [0, 0];
    for (const { extent, ...span } of clipped(this.#known.ranges, from, to))
      total += extent?.storedBytes?.(span) ?? 0;
    return (bytes) => {
      done += bytes;
      if (bytes > 0) onProgress(Math.min(done, total), total);
    };
  }

  /** @throws GapError, EtcdError Compacted or FutureRev */
  async #extentAt(wanted: number | undefined): Promise<Extent> {
    const known = this.#known;
    if (known.all.length === 0) await known.refresh();
    const revision = wanted ?? lastOf(known.all);
    if (known.live !== undefined && revision >= known.live.first) return known.live;
    const near = extentAt(known.all, revision);
    if (near !== undefined && near.kind !== 'log') return near;
    await known.reach(revision);
    const extent = extentAt(known.all, revision);
    if (extent !== undefined) return extent;
    const gap = gapAround(known.revisions, revision);
    if (gap !== undefined) throw new GapError(revision, gap);
    throw etcdError(revision > known.revisions.current ? 'FutureRev' : 'Compacted');
  }

  async #reading<T>(revision: number, read: (extent: Extent) => Promise<T>): Promise<T> {
    for (;;) {
      const extent = await this.#extentAt(revision);
      try {
        return await read(extent);
      } catch (error) {
        await this.#replace(extent, error);
      }
    }
  }

  /** @throws the error of a read, unless the extents have changed so that it is worth repeating */
  async #replace(extent: Extent | undefined, error: unknown): Promise<void> {
    if (extent === undefined || error instanceof UnknownValueError) throw error;
    if (extent.source !== this.#cluster) return this.#known.lose(extent, error);
    if (!isEtcdError(error, 'Compacted') && !(error instanceof CompactedError)) throw error;
    await this.#known.refresh();
    if (this.#known.live?.first === extent.first) throw error;
  }

  /** Returns a key that the cluster has had since a compacted revision. That needs no backup. */
  async #unchangedSince(key: Buffer, revision: number): Promise<KeyValue | undefined> {
    if (this.#known.all.length === 0) await this.#known.refresh();
    const { live } = this.#known;
    if (live === undefined || revision >= live.first) return undefined;
    const present = await keyAt(live.source, key);
    return present !== undefined && present.modRevision <= revision ? present : undefined;
  }

  /** A single key that the cluster still has needs no search after its last change. */
  async #lastOfInterest(range: SourceRange, from: number, to: number): Promise<number> {
    const { live } = this.#known;
    if (live === undefined || from > live.first || range.rangeEnd.length > 0) return to;
    return Math.min(to, (await keyAt(live.source, range.key))?.modRevision ?? to);
  }

  #keyAt(key: Buffer, revision: number): Promise<KeyValue | undefined> {
    return this.#reading(revision, async (extent) => {
      const isUnknown = await isUncertainAt(
        extent.source,
        { key, rangeEnd: EMPTY_BYTES },
        revision,
      );
      return isUnknown
        ? this.#olderThan(extent, key, revision)
        : keyAt(extent.source, key, revision);
    });
  }

  /** Takes a key that a log has not seen written from a backup that ends within the log. */
  async #olderThan(log: Extent, key: Buffer, revision: number): Promise<KeyValue | undefined> {
    const earlier = this.#known.all.filter(({ kind, last }) => kind !== 'log' && last < revision);
    const backup = extentAt(earlier, lastOf(earlier));
    if (backup !== undefined && backup.last >= log.first) {
      const request = {
        range: { key, rangeEnd: EMPTY_BYTES },
        from: backup.last + 1,
        to: revision,
      };
      let count = 0;
      for await (const changes of log.source.changes(request)) count += changes.length;
      const found = await keyAt(backup.source, key, backup.last);
      const logged = Completeness.soFar(log.source);
      const mayHaveExpired = Boolean(found?.lease) && logged.has('caveat');
      if (count === 0 && !logged.has('missing-in-log') && !mayHaveExpired) return found;
    }
    throw new UnknownValueError(log.source, key, revision);
  }

  /** @param reading gets the extent that a failure is due to */
  async *#changesIn(
    assigned: AssignedRange,
    { from, to }: RevisionSpan,
    request: ChangesRequest,
    reading: { extent: Extent | undefined },
  ): AsyncGenerator<readonly SourceChange[]> {
    const { range } = request;
    if (assigned.extent !== undefined)
      return yield* assigned.extent.source.changes({ ...request, from, to });
    const open = async (revision: number) => {
      reading.extent = await this.#extentAt(revision);
      const { source } = reading.extent;
      await source.page({ range, revision, limit: 1, keysOnly: true });
      return { source, revision };
    };
    yield* netChanges(await open(assigned.from - 1), await open(assigned.to), range, { from, to });
  }
}

/** How far the changes have been yielded, so that another extent can take over within a revision. */
class Progress {
  /** The first revision that may have further changes. */
  next: number;
  #keys: Buffer[] = [];
  #yielded: ReadonlySet<string> | undefined;

  constructor(next: number) {
    this.next = next;
  }

  moveTo(revision: number): void {
    [this.next, this.#keys, this.#yielded] = [revision, [], undefined];
  }

  /** Call it before {@link next} is read again. */
  rewind(): void {
    this.#yielded = new Set(this.#keys.map((key) => keyText(key)));
  }

  /** Returns the changes that have not been yielded. */
  fresh(changes: readonly SourceChange[]): SourceChange[] {
    return changes.filter(({ keyValue: { key, modRevision } }) => {
      if (modRevision > this.next) this.moveTo(modRevision);
      if (this.#yielded?.has(keyText(key))) return false;
      this.#keys.push(key);
      return true;
    });
  }
}
