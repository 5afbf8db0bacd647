import { ToolError } from '../../../base/tool-error.js';
import { backupError } from '../../backup/backup-error.js';
import { SegmentDamage } from '../../backup/segments/continuation.js';
import { SegmentRefusal } from '../../backup/segments/segment-store.js';
import { extendTo } from '../abilities.js';
import { OtherHistoryError } from '../net-changes.js';
import type { KeySource, SourceRange, SourceRevisions } from '../source.js';
import {
  type AssignedRange,
  assignRanges,
  type Extent,
  type ExtentGroup,
  extentAt,
  extentOf,
  lastOf,
  type Place,
} from './extent.js';
import { disagreement } from './same-history.js';

/** A place of which this many extents could not be read is given up. */
const MAX_LOSSES = 4;

export interface JoinOptions {
  readonly name: string;
  /** The running cluster, if it is a part of the history. The caller closes it. */
  readonly cluster: KeySource | undefined;
  /** Without a cluster, at least one is `named`. */
  readonly places: readonly Place[];
  readonly scope: SourceRange;
  /** Gets the bytes of stored changes that a read has passed, and those that it will pass in all. */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly onNotice?: ((line: string) => void) | undefined;
}

interface OpenPlace {
  readonly place: Place;
  readonly group: ExtentGroup;
  /** Those of the group that can be read. */
  extents: readonly Extent[];
  losses: number;
}

type Refutation = [OpenPlace, OtherHistoryError];

/** The extents of one history that have been found so far. */
export class KnownExtents {
  all: readonly Extent[] = [];
  ranges: readonly AssignedRange[] = [];
  open: readonly OpenPlace[] = [];
  /** What the cluster had when it was last asked. */
  live: Extent | undefined;
  readonly #options: JoinOptions;
  readonly #tried = new Set<Place>();
  readonly #extended = new Set<KeySource>();
  readonly #told = new Set<string>();
  /** The places that were replaced or refuted. Reads may still use them. */
  #retired: readonly OpenPlace[] = [];
  /** The questions to the cluster are numbered, so that a late answer does not replace a newer one. */
  #asked = 0;
  #answered = 0;
  #isLifted = false;
  #turn: Promise<unknown> = Promise.resolve();

  constructor(options: JoinOptions) {
    this.#options = options;
  }

  get revisions(): SourceRevisions {
    const current = this.live?.last ?? lastOf(this.all);
    const gaps = this.ranges.flatMap(({ from, to, extent }) => (extent ? [] : { from, to }));
    return { current, compacted: (this.ranges[0]?.from ?? current + 1) - 1, gaps };
  }

  get sources(): KeySource[] {
    return [...new Set(this.all.map(({ source }) => source))];
  }

  /** Asks the cluster again, and also the places if it has left them behind or was restored. */
  async refresh(): Promise<void> {
    const { live: before, open } = this;
    await this.#askCluster();
    if (before === undefined || this.live === undefined || open.length === 0) return;
    const { first, last } = this.live;
    const reached = lastOf(open.flatMap(({ extents }) => extents));
    if (last >= before.last && first <= Math.max(reached, before.first)) return;
    await this.#inTurn(async () => {
      if (this.open[0] !== open[0]) return;
      for (const { group } of this.#retired) await group.close();
      [this.#retired, this.open] = [this.open, []];
      const hadLogs = this.#extended.size > 0;
      this.#extended.clear();
      for (const { place } of this.#retired) await this.#open(place);
      if (hadLogs) await this.#readLogs(0);
    });
  }

  /** @throws ToolError if a named place cannot be read, or has another history */
  openAll(role: Place['role']): Promise<void> {
    return this.#inTurn(async () => {
      for (const place of this.#untried()) if (place.role === role) await this.#open(place);
    });
  }

  /** Opens places, and then logs, until all changes after a revision are known. */
  async reach(revision: number): Promise<void> {
    if (this.live === undefined) await this.#askCluster();
    if (this.#isWhole(revision)) return;
    await this.#inTurn(async () => {
      for (const place of this.#untried()) if (!this.#isWhole(revision)) await this.#open(place);
      await this.#readLogs(revision);
    });
  }

  /**
   * Goes on without what could not be read, with a warning.
   * @throws the error, if the user has named the extent's place, or the error is not the extent's
   */
  lose(extent: Extent, error: unknown): void {
    const isOwner = ({ group }: OpenPlace): boolean =>
      group.extents.some(({ source }) => source === extent.source);
    const owner = this.open.find(isOwner);
    if (owner === undefined) throw error;
    this.#drop(owner, extent, error);
    this.#arrange();
  }

  /** @throws the error, unless the history can do without the place */
  warn(place: Place, error: unknown, consequence: string): void {
    const known = backupError(error);
    if (!(known instanceof ToolError)) throw error;
    if (place.role === 'named' && !(place.mayBeAway && known.kind === 'io')) throw error;
    this.#tell(`Warning: ${consequence}: ${known.message}`);
  }

  #tell(line: string): void {
    if (!this.#told.has(line)) this.#options.onNotice?.(line);
    this.#told.add(line);
  }

  liftScope(): void {
    this.#isLifted = true;
    for (const source of this.sources) source.liftScope();
  }

  async close(): Promise<void> {
    await this.#turn;
    for (const { group } of [...this.#retired, ...this.open]) await group.close();
  }

  #untried(): Place[] {
    return this.#options.places.filter((place) => !this.#tried.has(place));
  }

  #isWhole(revision: number): boolean {
    const { compacted, gaps = [] } = this.revisions;
    return compacted <= revision && gaps.every(({ to }) => to <= revision);
  }

  async #askCluster(): Promise<void> {
    const { cluster } = this.#options;
    if (cluster === undefined) return;
    const question = ++this.#asked;
    const live = await extentOf(cluster);
    if (question < this.#answered) return;
    [this.live, this.#answered] = [live, question];
    this.#arrange();
  }

  async #open(place: Place): Promise<void> {
    const identity = await (this.#options.cluster ?? this.all[0]?.source)?.identity();
    let group: ExtentGroup | undefined;
    let refuted: Refutation[] = [];
    try {
      group = await place.open(identity?.clusterId);
      // The cluster is asked last, so that no place of its own history is ahead of it.
      await this.#askCluster();
      const opened = { place, group, extents: group.extents, losses: 0 };
      for (const { source } of this.#isLifted ? group.extents : []) source.liftScope();
      refuted = await this.#requireSameHistory(opened);
      this.open = [...this.open, opened];
      for (const { text } of this.live ? group.shortfalls : []) this.#tell(`Warning: ${text}`);
    } catch (error) {
      await group?.close();
      this.warn(place, error, `${place.name} is left out`);
    } finally {
      this.#arrange();
    }
    this.#tried.add(place);
    for (const [other] of refuted) {
      this.open = this.open.filter((each) => each !== other);
      this.#retired = [...this.#retired, other];
      this.#arrange();
    }
    for (const [other, error] of refuted)
      this.warn(other.place, error, `${other.place.name} is left out`);
  }

  /**
   * A place that agrees with the cluster where that still has its history is proven. It overrules
   * those that have only fitted across a gap, which are returned.
   */
  async #requireSameHistory(opened: OpenPlace): Promise<Refutation[]> {
    const { live } = this;
    const { name } = opened.place;
    const misfit = live && (await this.#compare(opened, [live]));
    if (live && misfit) throw new OtherHistoryError(name, live.source.name, misfit);
    const isProven = ({ extents }: OpenPlace): boolean =>
      live !== undefined && lastOf(extents) >= live.first;
    const refuted: Refutation[] = [];
    for (const other of this.open) {
      if (isProven(opened) && isProven(other)) continue;
      const reason = await this.#compare(opened, other.extents);
      if (reason === undefined) continue;
      const error = new OtherHistoryError(name, other.place.name, reason);
      if (!isProven(opened)) throw error;
      refuted.push([other, error]);
    }
    return refuted;
  }

  /** If the newest extent of the place cannot be read, the one before it is compared. */
  async #compare(opened: OpenPlace, others: readonly Extent[]): Promise<string | undefined> {
    for (;;) {
      const newest = extentAt(opened.extents, lastOf(opened.extents));
      if (newest === undefined) return undefined;
      try {
        return await disagreement(others, opened.extents, this.#options.scope);
      } catch (error) {
        // The key of the backups is missing or wrong.
        if (error instanceof ToolError && error.kind === 'invalid-input') throw error;
        this.#drop(opened, newest, error);
      }
    }
  }

  #drop(owner: OpenPlace, extent: Extent, error: unknown): void {
    if (error instanceof OtherHistoryError) throw error;
    this.warn(owner.place, error, `a part of ${owner.place.name} is left out`);
    // Several reads may have failed at the same time.
    if (!owner.extents.includes(extent)) return;
    const cause = error instanceof ToolError ? error.cause : undefined;
    const isOfFile = cause instanceof SegmentDamage || cause instanceof SegmentRefusal;
    const sound = isOfFile ? cause.segment.firstRevision - 1 : -1;
    owner.extents = owner.extents.flatMap((each) => {
      if (each.source !== extent.source) return each;
      if (isOfFile) each.cutAt?.(sound);
      return each.first > sound ? [] : { ...each, last: Math.min(each.last, sound) };
    });
    if (++owner.losses < MAX_LOSSES) return;
    owner.extents = [];
    this.warn(owner.place, error, `all of ${owner.place.name} is left out`);
  }

  async #readLogs(revision: number): Promise<void> {
    for (const owner of this.open) {
      const source = owner.extents.find(({ kind }) => kind === 'log')?.source;
      if (source === undefined || this.#extended.has(source) || this.#isWhole(revision)) continue;
      this.#extended.add(source);
      try {
        await extendTo(source);
        owner.extents = [await extentOf(source)];
      } catch (error) {
        this.warn(owner.place, error, `the log of ${owner.place.name} is left out`);
      }
      this.#arrange();
    }
  }

  #arrange(): void {
    this.all = [...(this.live ? [this.live] : []), ...this.open.flatMap(({ extents }) => extents)];
    this.ranges = assignRanges(this.all);
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const result = this.#turn.then(work);
    this.#turn = Promise.allSettled([result]);
    return result;
  }
}
