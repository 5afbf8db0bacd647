import type { Join } from '../../../base/history-match.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { backupError } from '../../backup/backup-error.js';
import { lossOf } from '../../backup/reading/chain-reader.js';
import { extendTo } from '../abilities.js';
import { spanText } from '../gaps.js';
import { OtherHistoryError } from '../net-changes.js';
import type { KeySource, RevisionSpan, SourceRange, SourceRevisions } from '../source.js';
import {
  type AssignedRange,
  assignRanges,
  type Extent,
  type ExtentGroup,
  extentAt,
  extentOf,
  type GrowingLineage,
  lastOf,
  type Place,
  unprovenSpans,
} from './extent.js';
import { matchExtents } from './same-history.js';

/**
 * After this many failed reads, a whole place is left out, so that a broken store is not tried file
 * by file.
 */
const MAX_LOSSES = 4;

export interface JoinOptions {
  readonly name: string;
  /** The running cluster, if it is a part of the history. The caller closes it. */
  readonly cluster: KeySource | undefined;
  /** Without a cluster, at least one is `named`. */
  readonly places: readonly Place[];
  readonly scope: SourceRange;
  /**
   * Is called while stored changes are read, with the bytes of the files that have been read or
   * skipped so far, and the bytes of all files that the read covers.
   */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
}

interface OpenPlace {
  readonly place: Place;
  readonly group: ExtentGroup;
  /** The extents of the group, without what has turned out to be unreadable. */
  extents: readonly Extent[];
  /** Its joins with the cluster, and with the places that were open before it. */
  readonly joins: Join[];
  /** The number of failed reads. */
  losses: number;
}

/** A place that was accepted earlier, and the proof that it is of another history. */
type Refutation = [OpenPlace, OtherHistoryError];

/**
 * Keeps track of what a `JoinedHistory` can read. It opens a place only when a read needs revisions
 * that the open ones lack, checks that the place is of the same history, and drops what turns out
 * to be unreadable. After each such step it works out again which extent serves which revisions.
 *
 * If it is unknown whether a place has the same history, the place is joined, and a read of its
 * unproven revisions is a shortfall. If something points to a restore, it is left out.
 */
export class KnownExtents {
  all: readonly Extent[] = [];
  /** Which extent has the changes of which revisions, in order, with the gaps. */
  ranges: readonly AssignedRange[] = [];
  open: readonly OpenPlace[] = [];
  /** The extent of the running cluster, as of the last time it was asked. */
  live: Extent | undefined;
  readonly #options: JoinOptions;
  readonly #tried = new Set<Place>();
  /** The data directories whose logs have been read. */
  readonly #extended = new Set<KeySource>();
  /** What could not be used, by its text. See {@link obstacles}. */
  readonly #leftOut = new Map<string, Shortfall>();
  /** The unproven revisions, once some of them have been read. */
  #readUnproven: RevisionSpan | undefined;
  /** The first join before which unproven revisions were read, and the last revision read. */
  #firstDoubtfulJoin = Number.POSITIVE_INFINITY;
  #lastRead = 0;
  /**
   * Places that are no longer in use, because they were opened anew or have turned out to be of
   * another history. They are not closed yet, because running reads may still use them.
   */
  #retired: readonly OpenPlace[] = [];
  /**
   * The requests for the cluster's revisions are numbered, so that a late answer does not replace a
   * newer one.
   */
  #asked = 0;
  #answered = 0;
  /** The oldest revision back to which stores have been asked for their ancestors. */
  #reached = Number.POSITIVE_INFINITY;
  #unproven: readonly RevisionSpan[] = [];
  #isScopeLifted = false;
  /** Places are opened one at a time. This is the end of that queue. */
  #turn: Promise<unknown> = Promise.resolve();

  constructor(options: JoinOptions) {
    this.#options = options;
  }

  get revisions(): SourceRevisions {
    const current = this.live?.last ?? lastOf(this.all);
    const gaps = this.ranges.flatMap(({ extent, ...gap }) => (extent ? [] : gap));
    return { current, compacted: (this.ranges[0]?.from ?? current + 1) - 1, gaps };
  }

  /** The timelines of the open stores. */
  get lineages(): GrowingLineage[] {
    return this.open.flatMap(({ group, extents }) => (extents.length > 0 && group.lineage) || []);
  }

  /**
   * What may keep a read from knowing more: places and backups that could not be read (`unread`),
   * or are of no use (`unusable-backup`).
   */
  get obstacles(): Shortfall[] {
    // Beside the cluster, which has the latest state, a store's lost end is a gap like any other.
    const ofStores = this.open
      .flatMap(({ group }) => group.shortfalls)
      .filter(({ kind }) => this.live !== undefined || kind === 'unusable-backup')
      .map(({ text }): Shortfall => ({ kind: 'unusable-backup', text }));
    return [...this.#leftOut.values(), ...ofStores];
  }

  /** Has a shortfall if revisions were read that a restore may have discarded. */
  get doubts(): Shortfall[] {
    // Files that are read only up to a join say nothing about the history after it.
    const isJoinUsed = this.live !== undefined || this.#lastRead > this.#firstDoubtfulJoin;
    if (this.#readUnproven === undefined || !isJoinUsed) return [];
    const text = `cannot confirm that the later history continues from ${spanText(this.#readUnproven)}. No restore is known since then; if there was one, the result may include data that it discarded`;
    const hint =
      'with the store or one of its backups as the only --from, its states are read without that doubt';
    return [{ kind: 'unconfirmed', text, hint }];
  }

  /** Whether a restore may have discarded some of these revisions. */
  isUnproven(span: RevisionSpan): boolean {
    return this.#unproven.some(({ from, to }) => from <= span.to && span.from <= to);
  }

  get sources(): KeySource[] {
    return [...new Set(this.all.map(({ source }) => source))];
  }

  /**
   * Asks the cluster for its revisions again. The places are closed and opened anew in two cases.
   * One is that the cluster's revision has fallen, which means that it was restored. The other is
   * that the cluster has compacted revisions that the places did not have when they were opened,
   * because a backup follower may have stored those revisions since.
   */
  async refresh(): Promise<void> {
    const { live: before, open } = this;
    await this.#askCluster();
    if (before === undefined || this.live === undefined || open.length === 0) return;
    const { first, last } = this.live;
    const reached = lastOf(open.flatMap(({ extents }) => extents));
    if (last >= before.last && first <= Math.max(reached, before.first)) return;
    await this.#inTurn(async () => {
      // Another call has opened them anew while this one was waiting.
      if (this.open[0] !== open[0]) return;
      for (const { group } of this.#retired) await group.close();
      [this.#retired, this.open] = [this.open, []];
      const hadLogs = this.#extended.size > 0;
      this.#extended.clear();
      for (const { place } of this.#retired) await this.#open(place);
      await this.#addAncestors();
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
    if (this.hasAllChangesAfter(revision) && this.lineages.length === 0) return;
    await this.#inTurn(async () => {
      this.#reached = Math.min(this.#reached, revision);
      await this.#addAncestors();
      for (const place of this.#untried()) {
        if (this.hasAllChangesAfter(revision)) break;
        await this.#open(place);
        await this.#addAncestors();
      }
      await this.#readLogs(revision);
    });
  }

  /**
   * Drops the part of an extent that could not be read, so that the read can go on without it.
   * @throws the error, if {@link leaveOut} throws it, or if the extent belongs to no open place
   */
  lose(extent: Extent, error: unknown): void {
    const isOwner = ({ group }: OpenPlace): boolean =>
      group.extents.some(({ source }) => source === extent.source);
    const owner = this.open.find(isOwner);
    if (owner === undefined) throw error;
    if (!this.#preferOtherBackups(owner, extent, error)) this.#drop(owner, extent, error);
    this.#assignRanges();
  }

  /**
   * Notes that a place has failed.
   * @throws the error, if it is unexpected, or if the user has named the place. A named place with
   *   {@link Place.mayBeAway} that cannot be reached is only noted.
   */
  leaveOut(place: Place, error: unknown, consequence: string): void {
    const known = backupError(error);
    if (!(known instanceof ToolError)) throw error;
    if (place.role === 'named' && !(place.mayBeAway && known.kind === 'io')) throw error;
    const kind = known instanceof OtherHistoryError ? 'unusable-backup' : 'unread';
    const text = `${consequence}: ${known.message}`;
    this.#leftOut.set(text, { kind, text });
  }

  /** Call it before revisions are read from a place. */
  noteRead(read: RevisionSpan): void {
    const spans = this.#unproven;
    const joins = spans.flatMap(({ from, to }) => (from <= read.to && read.from <= to ? to : []));
    this.#lastRead = Math.max(this.#lastRead, read.to);
    if (joins.length === 0) return;
    this.#firstDoubtfulJoin = Math.min(this.#firstDoubtfulJoin, ...joins);
    this.#readUnproven = {
      from: Math.min(...spans.map(({ from }) => from)),
      to: Math.max(...spans.map(({ to }) => to)),
    };
  }

  liftScope(): void {
    this.#isScopeLifted = true;
    for (const source of this.sources) source.liftScope();
  }

  async close(): Promise<void> {
    await this.#turn;
    for (const { group } of [...this.#retired, ...this.open]) await group.close();
  }

  #untried(): Place[] {
    return this.#options.places.filter((place) => !this.#tried.has(place));
  }

  hasAllChangesAfter(revision: number): boolean {
    const { compacted, gaps = [] } = this.revisions;
    return compacted <= revision && gaps.every(({ to, isSkipped }) => isSkipped || to <= revision);
  }

  async #askCluster(): Promise<void> {
    const { cluster } = this.#options;
    if (cluster === undefined) return;
    const question = ++this.#asked;
    const live = await extentOf(cluster);
    if (question < this.#answered) return;
    [this.live, this.#answered] = [live, question];
    this.#assignRanges();
  }

  async #open(place: Place): Promise<void> {
    const identity = await (this.#options.cluster ?? this.all[0]?.source)?.identity();
    let group: ExtentGroup | undefined;
    let refuted: Refutation[] = [];
    try {
      group = await place.open(identity?.clusterId);
      // The cluster's revision is read after the place has been opened, so a place of the same
      // history cannot have a later revision than the cluster. If it has one, it is of another
      // history.
      await this.#askCluster();
      const opened = { place, group, extents: group.extents, joins: [], losses: 0 };
      for (const { source } of this.#isScopeLifted ? group.extents : []) source.liftScope();
      refuted = await this.#requireSameHistory(opened);
      this.open = [...this.open, opened];
    } catch (error) {
      await group?.close();
      this.leaveOut(place, error, `${place.name} is left out`);
    } finally {
      this.#assignRanges();
    }
    this.#tried.add(place);
    for (const [other] of refuted) {
      this.open = this.open.filter((each) => each !== other);
      this.#retired = [...this.#retired, other];
      this.#assignRanges();
    }
    for (const [other, error] of refuted)
      this.leaveOut(other.place, error, `${other.place.name} is left out`);
  }

  /**
   * Checks that a new place is of the same history as the cluster and the open places.
   *
   * A place is *proven* if it has revisions that the cluster still has, and agrees with the cluster
   * about them. An older place can be compared only across a gap, which may miss a difference. So
   * if the new place is proven, and disagrees with an open place that is not, the open place is the
   * wrong one. The result lists such places, and the caller removes them.
   * @throws OtherHistoryError if the new place is the one that does not fit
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

  /**
   * Returns why a place must not be joined with other extents. If the newest extent of the place
   * cannot be read, it is dropped and the one before it is compared.
   */
  async #compare(opened: OpenPlace, others: readonly Extent[]): Promise<string | undefined> {
    for (;;) {
      const newest = extentAt(opened.extents, lastOf(opened.extents));
      if (newest === undefined) return undefined;
      try {
        const match = await matchExtents(others, opened.extents, this.#options.scope);
        if (match.kind === 'different' || match.isSuspect) return match.reason;
        const revision = Math.min(newest.last, lastOf(others));
        opened.joins.push({ revision, provenRevision: match.provenRevision });
        return undefined;
      } catch (error) {
        // The key to decrypt the backups is missing or wrong, so trying an older backup would not
        // help.
        if (error instanceof ToolError && error.kind === 'invalid-input') throw error;
        this.#drop(opened, newest, error);
      }
    }
  }

  /**
   * Lets other backups stand in for a damaged one, and returns whether the read should be repeated.
   * The damaged one is not dropped: a read of revisions that only it has must fail, and must not
   * see a gap or an older state.
   */
  #preferOtherBackups(owner: OpenPlace, failed: Extent, error: unknown): boolean {
    if (!owner.place.triesOtherBackups || failed.isLastResort || !lossOf(error).isOfOneFile)
      return false;
    // Another read has failed at the same time.
    if (!owner.extents.includes(failed)) return true;
    const canStandIn = ({ source, first, last, isLastResort }: Extent): boolean =>
      source !== failed.source && !isLastResort && first <= failed.last && failed.first <= last;
    if (!owner.extents.some(canStandIn) || ++owner.losses >= MAX_LOSSES) return false;
    owner.extents = owner.extents.map((each) =>
      each.source === failed.source ? { ...each, isLastResort: true } : each,
    );
    return true;
  }

  /**
   * Removes what a failed read has shown to be unusable. If one file of changes has failed, the
   * revisions before that file stay. Otherwise all extents of that source go.
   */
  #drop(owner: OpenPlace, extent: Extent, error: unknown): void {
    if (error instanceof OtherHistoryError) throw error;
    this.leaveOut(owner.place, error, `a part of ${owner.place.name} is left out`);
    // Another read that failed at the same time has already dropped or shortened this extent.
    if (!owner.extents.includes(extent)) return;
    const { lastReadable } = lossOf(error);
    owner.extents = owner.extents.flatMap((each) => {
      if (each.source !== extent.source) return each;
      if (lastReadable === undefined) return [];
      each.reader?.cutAt(lastReadable);
      return each.first > lastReadable ? [] : { ...each, last: Math.min(each.last, lastReadable) };
    });
    if (++owner.losses < MAX_LOSSES) return;
    owner.extents = [];
    this.leaveOut(owner.place, error, `all of ${owner.place.name} is left out`);
  }

  /** Follows the timelines of the open stores back through their branch points. */
  async #addAncestors(): Promise<void> {
    for (const owner of this.open) {
      if (owner.extents.length === 0) continue;
      const added = await owner.group.lineage?.reachBack(this.#reached).catch((error: unknown) => {
        this.leaveOut(owner.place, error, `earlier timelines of ${owner.place.name} are left out`);
      });
      if (!added?.length) continue;
      for (const { source } of this.#isScopeLifted ? added : []) source.liftScope();
      owner.extents = [...owner.extents, ...added];
      this.#assignRanges();
    }
  }

  /** Reads the logs of open data directories, until all changes after a revision are known. */
  async #readLogs(revision: number): Promise<void> {
    for (const owner of this.open) {
      const source = owner.extents.find(({ kind }) => kind === 'log')?.source;
      if (source === undefined || this.#extended.has(source) || this.hasAllChangesAfter(revision))
        continue;
      this.#extended.add(source);
      try {
        await extendTo(source);
        owner.extents = [await extentOf(source)];
      } catch (error) {
        this.leaveOut(owner.place, error, `the WAL of ${owner.place.name} is left out`);
      }
      this.#assignRanges();
    }
  }

  #assignRanges(): void {
    this.all = [...(this.live ? [this.live] : []), ...this.open.flatMap(({ extents }) => extents)];
    const usable = this.open.filter(({ extents }) => extents.length > 0);
    this.#unproven = unprovenSpans(
      usable.flatMap(({ joins, group }) => joins.concat(group.joins ?? [])),
    );
    const restores = this.lineages.flatMap((lineage) => lineage.restores);
    const isSkipped = ({ from, to }: AssignedRange): boolean =>
      restores.some(
        ({ revision, isExact, bumpedTo = 0 }) => isExact && revision < from && to <= bumpedTo,
      );
    this.ranges = assignRanges(this.all).map((range) =>
      range.extent === undefined && isSkipped(range) ? { ...range, isSkipped: true } : range,
    );
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const result = this.#turn.then(work);
    this.#turn = Promise.allSettled([result]);
    return result;
  }
}
