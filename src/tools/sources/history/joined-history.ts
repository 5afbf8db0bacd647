import { EMPTY_BYTES, keyText } from '../../../base/bytes.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { isVague, type TimeEvidence } from '../../../base/time-span.js';
import { ToolError } from '../../../base/tool-error.js';
import { CompactedError } from '../../../client/errors.js';
import { etcdError, isEtcdError } from '../../../protocol/proto/errors.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { backupError } from '../../backup/backup-error.js';
import {
  type CurrentTimeline,
  hasLog,
  isUncertainAt,
  type JoinedSource,
  originsOf,
} from '../abilities.js';
import { Completeness } from '../completeness.js';
import { DatabaseSource } from '../database-source.js';
import {
  clipped,
  GapError,
  gapAround,
  revisionBefore,
  UnknownValueError,
  unlessUnknown,
} from '../gaps.js';
import type { Restore } from '../lineage.js';
import { netChanges } from '../net-changes.js';
import {
  type ChangesRequest,
  type CountedChanges,
  type HistoryPart,
  type KeyLookup,
  type KeyPage,
  type KeySource,
  keyAt,
  lookUpByKey,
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
import { findNewLog } from './same-history.js';

/**
 * One history of a cluster, joined by revision from the running cluster, its backups, snapshots and
 * logs. It is a `KeySource` like any other, so `history`, `revert` and the page need not know where
 * a revision comes from. Each read goes to the best extent that has the revision (`extent.ts`). If
 * that read fails, the extent is dropped and the read is repeated with what is left. ../DESIGN.md
 * follows an example.
 */
export class JoinedHistory implements JoinedSource {
  readonly kind: KeySource['kind'];
  readonly name: string;
  readonly #cluster: KeySource | undefined;
  readonly #known: KnownExtents;
  readonly #onProgress: JoinOptions['onProgress'];
  /** The oldest revision after which a caller has wanted to know the changes. */
  #wantedAfter = Number.POSITIVE_INFINITY;
  #hasReadChanges = false;
  /** Whether a caller has asked for a state that no place has. */
  #hasMissedState = false;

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
      const reasons = history.obstacles().map(({ text }) => `\n${text}`);
      throw new ToolError('io', `none of the sources can be read${reasons.join('')}`);
    } catch (error) {
      await history.close();
      throw error;
    }
  }

  shortfalls(): Shortfall[] {
    const { sources, open, doubts, obstacles } = this.#known;
    const found = [...sources.flatMap((source) => this.#shortfallsOf(source)), ...doubts];
    if (this.#cluster === undefined) {
      // Without a running cluster, what a store has lost at its end and a place that is away may
      // both hide the latest state.
      const ofStores = open.flatMap(({ group }) => group.shortfalls);
      found.push(...ofStores.filter(({ kind }) => kind !== 'unusable-backup'));
      found.push(...obstacles.filter(({ kind }) => kind === 'unread'));
    }
    return this.#lacksSomething ? [...found, ...obstacles] : found;
  }

  joinDoubts(span?: RevisionSpan): Shortfall[] {
    return span === undefined || this.#known.isUnproven(span) ? this.#known.doubts : [];
  }

  obstacles(): Shortfall[] {
    const { obstacles, lineages } = this.#known;
    const origins = lineages.flatMap(({ unknownOrigin: text }): Shortfall[] =>
      text === undefined ? [] : [{ kind: 'lost-changes', text }],
    );
    return [...obstacles, ...origins];
  }

  async glance<T>(read: () => Promise<T>): Promise<T | undefined> {
    const wanted = [this.#wantedAfter, this.#hasReadChanges, this.#hasMissedState] as const;
    try {
      return await read();
    } catch (error) {
      const isLost = error instanceof CompactedError || isEtcdError(error, 'Compacted');
      if (isLost || backupError(error) instanceof ToolError) return undefined;
      throw error;
    } finally {
      [this.#wantedAfter, this.#hasReadChanges, this.#hasMissedState] = wanted;
    }
  }

  async endAt(revision: number): Promise<void> {
    for (const source of this.#known.sources) await source.endAt?.(revision);
  }

  /** Whether a read has wanted more than the places have. Only then can an obstacle matter. */
  get #lacksSomething(): boolean {
    // Revision 1 is the empty store.
    const hasAllChanges = this.#known.hasAllChangesAfter(Math.max(1, this.#wantedAfter));
    return this.#hasMissedState || (this.#hasReadChanges && !hasAllChanges);
  }

  /** That a database may be out of date does not matter if another source goes on from its end. */
  #shortfallsOf(source: KeySource): readonly Shortfall[] {
    const { all, revisions } = this.#known;
    const own = all.filter((extent) => extent.source === source);
    const end = Math.max(0, ...own.map(({ last }) => last));
    if (this.#cluster === undefined && end === revisions.current) return source.shortfalls();
    const explainsGap =
      this.#lacksSomething && revisions.gaps?.some(({ from }) => from === end + 1);
    return source.shortfalls().flatMap((each): Shortfall[] => {
      if (each !== lagOf(source)) return [each];
      return explainsGap ? [{ kind: 'missing-in-log', text: each.text }] : [];
    });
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
    this.#wantedAfter = Math.min(this.#wantedAfter, revision);
    return this.#known.reach(revision);
  }

  parts(from: number, to: number): HistoryPart[] {
    return clipped(this.#known.ranges, from, to).map(({ extent, ...span }) => ({
      ...span,
      isGap: extent === undefined,
      isLive: extent?.kind === 'cluster',
    }));
  }

  restores(): readonly Restore[] {
    return this.#known.lineages.find(({ restores }) => restores.length > 0)?.restores ?? [];
  }

  async timeline(): Promise<CurrentTimeline | undefined> {
    const known = this.#known;
    await known.openAll('backups');
    const [lineage, ...others] = known.lineages;
    // Each store numbers its own timelines, so a number helps only if they agree.
    if (lineage === undefined || others.some(({ number }) => number !== lineage.number))
      return undefined;
    // A cluster that was restored to its latest backup fits that backup. But it gives other changes
    // the revisions that were lost.
    const stored = known.open.flatMap(({ group, extents }) => (group.lineage ? extents : []));
    const end = extentAt(stored, lastOf(stored)) as Extent;
    const { live } = known;
    const mayHaveEnded =
      live !== undefined &&
      live.last > end.last &&
      findNewLog(await end.source.identity(), await live.source.identity()) !== undefined;
    return {
      number: lineage.number,
      mayHaveEnded,
      lastSharedWith: async (other) =>
        Math.min(await lineage.lastSharedWith(other), mayHaveEnded ? end.last : Infinity),
    };
  }

  async requireNotDropped(millis: number, revision: number): Promise<void> {
    for (const lineage of this.#known.lineages) await lineage.requireNotDropped(millis, revision);
  }

  async counts({ from, to }: RevisionSpan): Promise<CountedChanges[]> {
    const counted: CountedChanges[] = [];
    for (const { extent, ...span } of clipped(this.#known.ranges, from, to)) {
      try {
        counted.push(...((await extent?.reader?.counts(span)) ?? []));
      } catch (error) {
        await this.#prepareRetry(extent, error);
      }
    }
    return counted;
  }

  async at(revision: number | undefined): Promise<KeySource> {
    if (revision === undefined && this.#cluster !== undefined) return this.#cluster;
    return (await this.#extentAt(revision)).source;
  }

  async placeAt(revision: number | undefined): Promise<string | undefined> {
    const source = await this.at(revision);
    const hasSource = (extent: Extent): boolean => extent.source === source;
    return this.#known.open.find(({ extents }) => extents.some(hasSource))?.place.name;
  }

  async page(request: PageRequest): Promise<KeyPage> {
    const { range, revision, keysOnly } = request;
    if (revision === undefined)
      return this.#readingLatest((source, latest) => source.page({ ...request, revision: latest }));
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
      // An unreadable backup is an error here, but a value that a log does not show is not. A log
      // whose old files are purged lacks the earlier values of many keys, and that must not stop a
      // revert of the others.
      if (error instanceof UnknownValueError) return undefined;
      throw error;
    });
  }

  async count(range: SourceRange, revision?: number): Promise<number> {
    if (revision === undefined)
      return this.#readingLatest((source, latest) => source.count(range, latest));
    return this.#reading(revision, ({ source }) => source.count(range, revision));
  }

  /** Passes on the first lookups that lie in one extent. */
  async lookUp(lookups: readonly KeyLookup[]): Promise<(KeyValue | undefined)[]> {
    const [first] = lookups;
    if (first === undefined) return [];
    const { live, all } = this.#known;
    const liveFirst = live?.first ?? Number.POSITIVE_INFINITY;
    const isInFile = live === undefined && (extentAt(all, first.revision)?.kind ?? 'log') !== 'log';
    // Other keys may be found without a backup, or be unknown to a log, see `page`.
    if (!first.isListed && first.revision < liveFirst && !isInFile)
      return lookUpByKey(this, lookups, 1);
    return this.#reading(first.revision, (extent) => {
      const end = lookups.findIndex(
        ({ revision, isListed }) =>
          isListed !== first.isListed ||
          (revision >= liveFirst ? live : extentAt(all, revision)) !== extent,
      );
      const same = end < 0 ? lookups : lookups.slice(0, Math.max(1, end));
      for (const { revision } of extent === live ? [] : same)
        this.#known.noteRead({ from: revision, to: revision });
      return extent.source.lookUp(same);
    });
  }

  async *changes(request: ChangesRequest): AsyncGenerator<readonly SourceChange[]> {
    const { acceptsLoss } = request;
    const { from, to } = await this.#spanToRead(request);
    this.#hasReadChanges = true;
    this.#wantedAfter = Math.min(this.#wantedAfter, from - 1);
    const position = new ReadPosition(from);
    const tracked = { ...request, onStoredBytes: this.#progressListener(from, to) };
    for (;;) {
      const assigned = this.#known.ranges.find((each) => each.to >= position.next);
      const [span] = assigned ? clipped([assigned], position.next, to) : [];
      // The next revision is gone if another read has meanwhile found its backup unreadable.
      const isLost = position.next <= to && span?.from !== position.next;
      if (isLost && !acceptsLoss) throw etcdError('Compacted');
      if (assigned === undefined || span === undefined) return;
      const reading = { extent: assigned.extent };
      try {
        for await (const changes of this.#changesIn(assigned, span, tracked, reading))
          yield position.fresh(changes);
        position.moveTo(span.to + 1);
      } catch (error) {
        await this.#prepareRetry(reading.extent, error);
        position.rewind();
        const isCovered = await this.#canRead({ from: position.next, to: span.to });
        if (!isCovered && !acceptsLoss) throw error;
      }
    }
  }

  /**
   * Opens the places that a request needs, and returns the revisions that can have its changes.
   * @throws EtcdError Compacted
   */
  async #spanToRead({ range, from = 0, to, acceptsLoss }: ChangesRequest): Promise<RevisionSpan> {
    const known = this.#known;
    if (to === undefined || to > (known.live?.last ?? 0)) await known.refresh();
    if (from > 0) await known.reach(from - 1);
    const { current, compacted } = known.revisions;
    if (from > 0 && from <= compacted && !acceptsLoss) throw etcdError('Compacted');
    const first = Math.max(from, compacted + 1);
    const last = await this.#lastOfInterest(range, first, Math.min(to ?? current, current));
    return { from: first, to: last };
  }

  /** Opens further places if that is needed, and returns whether a span then has no gap. */
  async #canRead({ from, to }: RevisionSpan): Promise<boolean> {
    await this.#known.reach(from - 1);
    const parts = this.parts(from, to);
    return parts[0]?.from === from && parts.every(({ isGap, isSkipped }) => isSkipped || !isGap);
  }

  async leaseSeconds(id: bigint): Promise<number | undefined> {
    // Only the running cluster is asked if there is one, because commands that write use the answer
    // to learn whether a lease is still alive.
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

  /**
   * Yields evidence about the times of revisions, the best first: the exact times that the cluster
   * has, then the times from backups and files, and last the cluster's rough estimates. A caller
   * stops as soon as it has enough, so the backups and files are often not opened at all.
   */
  async *times(_: SourceRevisions, request: TimesRequest): AsyncGenerator<TimeEvidence> {
    const known = this.#known;
    const { first: compacted = 0, last: current = 0 } = known.live ?? {};
    const estimates: TimeEvidence[] = [];
    for await (const evidence of this.#cluster?.times({ current, compacted }, request) ?? []) {
      if (evidence.spans.every(isVague)) estimates.push(evidence);
      else yield evidence;
    }
    await known.openAll('backups');
    // A restored cluster may still have changes whose times only an earlier timeline has stored.
    if (known.live !== undefined && request.listed !== undefined) await known.reach(compacted);
    if (known.all.every(({ kind }) => kind !== 'stored changes')) await known.openAll('member');
    // `listed` names the changes that the caller will show with their times; `{}` means all. A
    // change that is read from a store carries its own time. So the places are asked only for the
    // times of the changes that are read from the cluster, which are those after its compaction.
    const listed = request.listed ?? (request.moments ? undefined : {});
    const asked = { ...request, listed: listed && { ...listed, after: compacted } };
    const hasStoredChanges = ({ extents }: { readonly extents: readonly Extent[] }): number =>
      Number(extents.some(({ kind }) => kind === 'stored changes'));
    // A place without a readable extent is skipped. It could not be compared with the others, so
    // its times may be those of another history.
    const usable = known.open.filter(({ extents }) => extents.length > 0);
    for (const { place, group } of usable.toSorted(
      (a, b) => hasStoredChanges(b) - hasStoredChanges(a),
    )) {
      try {
        yield* group.times(asked);
      } catch (error) {
        known.leaveOut(place, error, `times of ${place.name} are missing`);
      }
    }
    yield* estimates;
  }

  async holdStates(): Promise<void> {
    for (const source of this.#known.sources) await source.holdStates?.();
  }

  liftScope(): void {
    this.#known.liftScope();
  }

  close(): Promise<void> {
    return this.#known.close();
  }

  /** Returns a function that reports how far a read of the stored changes of some revisions is. */
  #progressListener(from: number, to: number): ChangesRequest['onStoredBytes'] {
    const onProgress = this.#onProgress;
    if (onProgress === undefined) return undefined;
    let [done, total] = [0, 0];
    for (const { extent, ...span } of clipped(this.#known.ranges, from, to))
      total += extent?.reader?.storedBytes(span) ?? 0;
    return (bytes) => {
      done += bytes;
      if (bytes > 0) onProgress(Math.min(done, total), total);
    };
  }

  /**
   * Returns the extent from which the keys of a revision are read (default: the newest). If only a
   * log has the revision so far, further places are opened first, because a state that is rebuilt
   * from a log may lack keys.
   * @throws GapError, EtcdError Compacted or FutureRev
   */
  async #extentAt(wanted: number | undefined): Promise<Extent> {
    const known = this.#known;
    if (known.all.length === 0) await known.refresh();
    const revision = wanted ?? lastOf(known.all);
    if (known.live !== undefined && revision >= known.live.first) return known.live;
    const near = extentAt(known.all, revision);
    if (near === undefined || near.kind === 'log') await known.reach(revision);
    const extent = extentAt(known.all, revision);
    if (extent !== undefined) {
      known.noteRead({ from: revision, to: revision });
      return extent;
    }
    this.#hasMissedState = true;
    const gap = gapAround(known.revisions, revision);
    if (gap !== undefined) throw new GapError(revision, gap);
    throw etcdError(revision > known.revisions.current ? 'FutureRev' : 'Compacted');
  }

  /**
   * Returns the latest revision of a history of backups without a cluster. A read must name it,
   * because the backup that has it may go on with revisions that a restore has dropped.
   */
  #storedEnd(): number | undefined {
    const { lineages, all } = this.#known;
    return this.#cluster === undefined && lineages.length > 0 ? lastOf(all) : undefined;
  }

  async #readingLatest<T>(read: (source: KeySource, revision?: number) => Promise<T>): Promise<T> {
    const end = this.#storedEnd();
    if (end === undefined) return read(await this.at(undefined));
    return this.#reading(end, ({ source }) => read(source, end));
  }

  /** Runs a read of one state, and repeats it with another extent if it fails. */
  async #reading<T>(revision: number, read: (extent: Extent) => Promise<T>): Promise<T> {
    for (;;) {
      const extent = await this.#extentAt(revision);
      try {
        return await read(extent);
      } catch (error) {
        await this.#prepareRetry(extent, error);
      }
    }
  }

  /**
   * Handles a failed read, so that it can be repeated: drops a backup that cannot be read, or asks
   * the cluster again if it has compacted meanwhile.
   * @throws the error, if repeating the read would not help
   */
  async #prepareRetry(extent: Extent | undefined, error: unknown): Promise<void> {
    if (extent === undefined || error instanceof UnknownValueError) throw error;
    if (extent.source !== this.#cluster) return this.#known.lose(extent, error);
    if (!isEtcdError(error, 'Compacted') && !(error instanceof CompactedError)) throw error;
    await this.#known.refresh();
    if (this.#known.live?.first === extent.first) throw error;
  }

  /**
   * A shortcut for reading a key at a revision that the cluster has compacted. If the key's present
   * version was written at or before that revision, the key has not changed since, so no backup
   * needs to be fetched. Returns that version, or undefined if the shortcut does not apply.
   */
  async #unchangedSince(key: Buffer, revision: number): Promise<KeyValue | undefined> {
    if (this.#known.all.length === 0) await this.#known.refresh();
    const { live } = this.#known;
    if (live === undefined || revision >= live.first) return undefined;
    const present = await keyAt(live.source, key);
    return present !== undefined && present.modRevision <= revision ? present : undefined;
  }

  /**
   * Returns the last revision to read. For a single key that the cluster still has, that is its
   * last change, so the later backups are skipped.
   */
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

  /**
   * Returns a key whose value a log does not show, because it was last written before the log
   * begins. If a backup ends within the log, and the log has no change of the key after that, the
   * backup has the value. That does not hold if the log is incomplete, or if the key has a lease
   * that may have expired unseen.
   * @throws UnknownValueError
   */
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
      const mayHaveExpired = Boolean(found?.lease) && logged.has('unconfirmed');
      if (count === 0 && !logged.has('missing-in-log') && !mayHaveExpired) return found;
    }
    throw new UnknownValueError(log.source, key, revision);
  }

  /**
   * Yields the changes of a span from its extent, or the net changes if it lies in a gap.
   * @param reading is set to the extent that is being read, so that the caller knows which has
   *   failed
   */
  async *#changesIn(
    assigned: AssignedRange,
    { from, to }: RevisionSpan,
    request: ChangesRequest,
    reading: { extent: Extent | undefined },
  ): AsyncGenerator<readonly SourceChange[]> {
    const { range } = request;
    if (assigned.extent !== undefined) {
      const { source } = assigned.extent;
      if (source !== this.#cluster) this.#known.noteRead({ from, to });
      return yield* source.changes({ ...request, from, to });
    }
    if (assigned.isSkipped) return;
    const open = async (revision: number) => {
      reading.extent = await this.#extentAt(revision);
      const { source } = reading.extent;
      // This small read makes the source fetch the state now. If that fails, `reading` names the
      // extent that is to blame. A failure inside `netChanges` could come from either of the two.
      await source.page({ range, revision, limit: 1, keysOnly: true });
      return { source, revision };
    };
    yield* netChanges(await open(assigned.from - 1), await open(assigned.to), range, { from, to });
  }
}

/** Returns the shortfall that says that a member's database may lack its last changes. */
function lagOf(source: KeySource): Shortfall | undefined {
  const database = hasLog(source) ? source.database : source;
  return database instanceof DatabaseSource ? database.lag : undefined;
}

/**
 * Remembers how far the changes have been yielded. If an extent fails in the middle of a revision
 * with many changes, another one reads that revision again, and the keys that were already yielded
 * must be skipped.
 */
class ReadPosition {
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

  /** Call it before the revision {@link next} is read a second time. */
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
