import { type KeyText, keyBytes } from '../../base/bytes.js';
import { errorMessage } from '../../base/errors.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { pause } from '../../base/platform/time/pause.js';
import { ToolError } from '../../base/tool-error.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import {
  isExtensible,
  isJoined,
  originsOf,
  partsIn,
  sourceAt,
} from '../../tools/sources/abilities.js';
import { ClusterSource } from '../../tools/sources/cluster-source.js';
import { GapError, gapAround, gapsIn } from '../../tools/sources/gaps.js';
import { timelineFlags } from '../../tools/sources/restores.js';
import {
  type KeySource,
  prefixRange,
  type RequestOrigin,
  type SourceRevisions,
} from '../../tools/sources/source.js';
import {
  type Chronology,
  isExact,
  narrowed,
  type TimeBounds,
} from '../../tools/sources/time/chronology.js';
import { isMoment, type Moment, parseMoment } from '../../tools/sources/time/moment.js';
import { readChronology } from '../../tools/sources/time/read-chronology.js';
import { chosenStateOf } from '../../tools/sources/time/time-report.js';
import { ChangeIndex } from './change-index.js';
import type { Point, Span, Time } from './page/api.js';
import type { Query } from './page/query.js';

/**
 * How long the source's current and compacted revisions are cached. The page makes several requests
 * to draw one view, and they then ask the cluster only once.
 */
const REVISIONS_MILLIS = 500;
/**
 * How long a request waits for the times of revisions. If reading them takes longer, the view is
 * drawn without them, and is drawn again when they arrive.
 */
const TIMES_MILLIS = 100;
/**
 * While the page shows a running cluster, the times of its revisions are read again and again.
 * Pauses between the readings keep them to this fraction of the elapsed time: a reading of 1 s is
 * repeated after 20 s at the earliest.
 */
const TIMES_SHARE = 0.05;
/**
 * When the page shows "the last hour" of a running cluster, the start time is a little later with
 * each request. The backups around that time are read again only when it has moved by this much.
 */
const MOMENT_MILLIS = 10_000;
/**
 * The *first view* is the range of revisions that the page shows when it opens. It has at most this
 * many `revisions`, and about this many `changes` and `bytes`. The newest `probed` revisions are
 * read first, to estimate how many revisions fit into the last two limits.
 */
const FIRST_VIEW = { probed: 10, revisions: 2000, changes: 10_000, bytes: 16 * 1024 * 1024 };
/**
 * An open page asks more often than this. In a longer pause a restore may go unnoticed, because a
 * proxy keeps the connection.
 */
const UNWATCHED_MILLIS = 5000;

interface ShownSourceOptions {
  readonly keys: KeySource;
  /** Opens a cluster's keys anew after a restore, because a source has caches of its own. */
  readonly reopen?: (() => Promise<KeySource>) | undefined;
  /** Only the keys with this prefix are read. */
  readonly prefix: KeyText;
  readonly separator: KeyText;
  readonly decoding: DecodeOptions;
}

/** One reading of the times of revisions. */
interface TimesReading {
  readonly reading: Promise<void>;
  /** The current and the shown revisions when it began. */
  readonly revision: number;
  readonly shown: Span | undefined;
  /** When the next one may begin. Infinite until this one has ended. */
  dueAt: number;
}

/**
 * The source that the page shows, with what all its requests share and cache: the range of
 * revisions, their times, who made them, and the recent changes. It also turns the parameters of a
 * request, such as `from=2h`, into revisions.
 */
export class ShownSource {
  /** It is replaced together with the history, as is {@link index}. */
  keys: KeySource;
  readonly prefix: KeyText;
  readonly separator: KeyText;
  readonly decoding: DecodeOptions;
  index: ChangeIndex;
  /** Rises when the history is replaced. What is cached of the source belongs to one value of it. */
  history = 0;
  /** Undefined until it has been read. */
  chronology: Chronology | undefined;
  /** Grows each time the times have been read, so that the page knows when to draw again. */
  timesVersion = 0;
  timesFailure: string | undefined;
  originsFailure: string | undefined;
  /** Ties the commands on the page to the timeline that it shows. It is read with the times. */
  timelineFlags: readonly string[] = [];
  readonly #reopen: ShownSourceOptions['reopen'];
  #current = 0;
  #compacted = 0;
  #isReplaced = false;
  #connections = 0;
  /** When the revisions were last read. Undefined after a failure. */
  #seenAt: number | undefined;
  /** Whether a view has been drawn with times that were older than its revisions. */
  #owesTimes = false;
  /**
   * The gaps that the source has last reported, as JSON. When they change, {@link index} is
   * emptied.
   */
  #gaps = '[]';
  /** The oldest revision for which {@link reach} has been called. */
  #reached = Number.POSITIVE_INFINITY;
  /** The times that were last read around one moment, see {@link #chronologyNear}. */
  #near: { readonly millis: number; readonly chronology: Promise<Chronology> } | undefined;
  /** How far the cluster's clock is ahead of this machine's, in ms. */
  #clockOffset = 0;
  #revisions: { readonly answer: Promise<SourceRevisions>; validUntil: number } | undefined;
  #times: TimesReading | undefined;
  /** The revisions that the page has shown. A long history may have only rough times for others. */
  #shown: Span | undefined;
  #firstRevision: Promise<number> | undefined;
  #origins: Promise<ReadonlyMap<number, RequestOrigin>> | undefined;

  constructor({ keys, reopen, prefix, separator, decoding }: ShownSourceOptions) {
    this.#reopen = reopen;
    this.keys = keys;
    this.prefix = prefix;
    this.separator = separator;
    this.decoding = decoding;
    this.index = new ChangeIndex(keys);
  }

  revisions(): Promise<SourceRevisions> {
    if (this.#revisions === undefined || this.#revisions.validUntil < nodeClock.monotonicMillis()) {
      const asked = { answer: this.#readRevisions(), validUntil: Number.POSITIVE_INFINITY };
      const expire = (): void => {
        asked.validUntil = nodeClock.monotonicMillis() + REVISIONS_MILLIS;
      };
      asked.answer.then(expire, expire);
      this.#revisions = asked;
    }
    return this.#revisions.answer;
  }

  /** Call it if something else shows that the history has been replaced. */
  noteReplaced(): void {
    this.#isReplaced = true;
  }

  async #readRevisions(): Promise<SourceRevisions> {
    const wasAway = nodeClock.monotonicMillis() - (this.#seenAt ?? -Infinity) > UNWATCHED_MILLIS;
    this.#seenAt = undefined;
    if (this.#isReplaced) await this.#replaceHistory();
    let revisions = await this.keys.revisions();
    if (revisions.current < this.#current || !(await this.#reviewChanges(wasAway))) {
      await this.#replaceHistory();
      revisions = await this.keys.revisions();
    }
    this.#seenAt = nodeClock.monotonicMillis();
    const gaps = JSON.stringify(revisions.gaps ?? []);
    if (gaps !== this.#gaps) this.index.forget();
    this.index.forgetUpTo(revisions.compacted);
    // A read has opened backups or a log, whose revisions have no times yet.
    if (revisions.compacted < this.#compacted) this.#times = undefined;
    [this.#current, this.#compacted, this.#gaps] = [revisions.current, revisions.compacted, gaps];
    return revisions;
  }

  /**
   * Returns false if a cluster contradicts the changes that have been read from it. If there is
   * only an occasion for a restore, such as a restart, they are dropped, and so read again.
   */
  async #reviewChanges(wasAway: boolean): Promise<boolean> {
    const cluster = this.keys.kind === 'cluster' && (await sourceAt(this.keys, undefined));
    if (!(cluster instanceof ClusterSource)) return true;
    const { witnesses, lastRevision } = this.index;
    const { connections } = cluster;
    const hasReconnected = connections !== this.#connections;
    const shared = await witnesses.sharedRevision(cluster, wasAway || hasReconnected);
    this.#connections = connections;
    if (shared === undefined) return false;
    if (lastRevision > 0 && (hasReconnected || (wasAway && shared < lastRevision))) {
      this.#forgetChanges();
      this.timesVersion++;
    }
    return true;
  }

  async #replaceHistory(): Promise<void> {
    const old = this.keys;
    this.#isReplaced = true;
    this.keys = (await this.#reopen?.()) ?? old;
    this.#isReplaced = false;
    this.history++;
    this.#current = 0;
    this.#reached = Number.POSITIVE_INFINITY;
    this.timelineFlags = [];
    this.#shown = this.#firstRevision = this.#origins = this.originsFailure = undefined;
    this.#forgetChanges();
    if (old !== this.keys) await old.close();
  }

  /** The index is not emptied but replaced, so that reads under way cannot fill it again. */
  #forgetChanges(): void {
    this.index = new ChangeIndex(this.keys);
    this.chronology = this.#times = this.#near = undefined;
  }

  /** Whether backups or a log that have not been opened yet may have older changes. */
  get mayHaveOlder(): boolean {
    return isExtensible(this.keys) && this.#reached > 1;
  }

  /**
   * Like {@link revisions}, but first opens further backups and logs if they are needed to read the
   * history from `revision` on.
   */
  async reach(revision: number): Promise<SourceRevisions> {
    const known = await this.revisions();
    if (!isExtensible(this.keys)) return known;
    this.#reached = Math.min(this.#reached, revision);
    if (revision >= known.compacted && gapsIn(known, revision, known.current).length === 0)
      return known;
    await this.keys.extend(revision);
    this.#revisions = undefined;
    return this.revisions();
  }

  /**
   * Returns the gaps that overlap a span. Call it after reading the span, because a backup that
   * turns out to be unreadable becomes a gap.
   */
  gapsOf({ from, to }: Span): Span[] {
    const parts = partsIn(this.keys, 0, this.#current);
    return parts
      .filter((part) => part.isGap && !part.isSkipped && part.from <= to && part.to >= from)
      .map((gap) => ({ from: gap.from, to: gap.to }));
  }

  /**
   * Returns the revision at which the newest part of a joined history begins, or undefined for any
   * other source. That part comes from a single source, usually the running cluster, so it is cheap
   * to read.
   */
  newestPart(): number | undefined {
    if (!isJoined(this.keys)) return undefined;
    return this.keys.parts(0, this.#current).at(-1)?.from ?? this.#current + 1;
  }

  /** Starts to read the times of new revisions. Resolves when the latest reading has ended. */
  readTimes(): Promise<void> {
    const started = nodeClock.monotonicMillis();
    const last = this.#times;
    const isDone = last?.revision === this.#current && this.timesFailure === undefined;
    const shown = this.#shown;
    const lacksShown = last?.shown !== shown && Number.isFinite(last?.dueAt);
    const rests = last !== undefined && !lacksShown && (isDone || started < last.dueAt);
    this.#owesTimes = rests && (!isDone || last.shown !== shown);
    if (rests) return last.reading;
    const { keys, index, decoding } = this;
    const read = async (): Promise<void> => {
      try {
        const revisions = shown ?? { from: this.#current, to: this.#current };
        const chronology = await readChronology(keys, { decoding, revisions });
        const flags = await timelineFlags(keys);
        if (index !== this.index) return;
        this.chronology = chronology;
        this.#clockOffset = chronology.clockOffsetMillis;
        this.timelineFlags = flags;
        this.timesFailure = undefined;
      } catch (error) {
        if (index !== this.index) return;
        this.timesFailure = `Times may be missing: ${errorMessage(error)}`;
      }
      this.timesVersion++;
      times.dueAt = started + (nodeClock.monotonicMillis() - started) / TIMES_SHARE;
    };
    const times = {
      reading: read(),
      revision: this.#current,
      shown,
      dueAt: Number.POSITIVE_INFINITY,
    };
    this.#times = times;
    return times.reading;
  }

  /** Reads the times that a view has had to do without. Other views, such as Health, cause none. */
  catchUpTimes(): void {
    if (this.#owesTimes) void this.readTimes();
  }

  /**
   * Starts to update {@link chronology}, and waits a short while for that.
   * @param shown the revisions whose times are needed
   */
  async awaitTimes(signal: AbortSignal, shown?: Span): Promise<void> {
    if (shown !== undefined && this.keys.kind === 'cluster') this.#widenShown(shown);
    await Promise.race([this.readTimes(), pause(TIMES_MILLIS, { clock: nodeClock, signal })]);
  }

  #widenShown({ from, to }: Span): void {
    // A view of the newest revisions grows with the cluster.
    const end = to < this.#current ? to : Number.POSITIVE_INFINITY;
    const known = this.#shown ?? { from: Number.POSITIVE_INFINITY, to: 0 };
    if (from < known.from || end > known.to)
      this.#shown = { from: Math.min(from, known.from), to: Math.max(end, known.to) };
  }

  /** Undefined until the times have been read. */
  get hasTimes(): boolean | undefined {
    return this.chronology && this.chronology.evidence.length > 0;
  }

  timeOf(revision: number, stored?: TimeBounds): Time {
    const unknown = { notBefore: undefined, notAfter: undefined };
    const bounds = narrowed(this.chronology?.boundsOf(revision) ?? unknown, stored);
    return { ...bounds, isExact: isExact(bounds) };
  }

  /** Returns who made each revision, if the source has a log. */
  async origins(): Promise<ReadonlyMap<number, RequestOrigin> | undefined> {
    this.#origins ??= originsOf(this.keys, prefixRange(keyBytes(this.prefix))).catch(
      (error: unknown) => {
        this.originsFailure = `Users are missing, because the WAL cannot be read: ${errorMessage(error)}`;
        return new Map();
      },
    );
    return this.#origins;
  }

  /** @throws ToolError if the key or prefix is not among those that are shown */
  within(key: KeyText = this.prefix): KeyText {
    if (key.startsWith(this.prefix)) return key;
    throw new ToolError('invalid-argument', 'this key is outside of --prefix');
  }

  /** Returns the state that a number or a time stands for. A time is judged as by `get --time`. */
  async point(text: string): Promise<Point> {
    if (/^\d+$/.test(text)) return this.#pointOf(Number(text), Number(text));
    let latest = 0;
    const { revision } = await chosenStateOf(
      this.keys,
      { state: {}, moment: await this.#momentOf(text) },
      {
        decoding: this.decoding,
        // The page goes on to show other states.
        readsLater: true,
        onEstimate: ({ high }) => {
          latest = high;
        },
      },
    );
    // That may have opened backups, and met newer revisions.
    this.#revisions = undefined;
    return this.#pointOf(revision, Math.max(revision, latest));
  }

  /** Like {@link point}, for the end of a period, which may be a rough estimate. */
  async endOfPeriod(text: string): Promise<Point> {
    const { low, high, millis } = await this.#revisionsAt(text);
    await this.reach(low);
    if (millis !== undefined && isJoined(this.keys)) await this.keys.requireNotDropped(millis, low);
    return this.#pointOf(low, high);
  }

  async #pointOf(low: number, high: number): Promise<Point> {
    const revisions = await this.reach(low);
    const { current, compacted } = revisions;
    const gap = gapAround(revisions, low);
    if (gap !== undefined) throw new GapError(low, gap);
    if (low > current) {
      throw new ToolError('invalid-argument', `the last revision is ${current}, not ${low}`);
    }
    if (high < compacted) throw compactedError(compacted);
    const revision = Math.max(1, low, compacted);
    return { revision, latest: Math.min(high, current), time: this.timeOf(revision) };
  }

  /**
   * Returns the span that the parameters `from` and `to` of a request name, without its compacted
   * revisions. `from` may be a revision or a time.
   */
  async span(query: Query, signal: AbortSignal): Promise<Span> {
    const { current } = await this.revisions();
    const to = Math.min(current, revisionOf(query.to) ?? current);
    let from = revisionOf(/^\d+$/.test(query.from ?? '') ? query.from : undefined) ?? 0;
    if (query.from === undefined && (this.keys.kind === 'cluster' || isJoined(this.keys))) {
      const first = await this.#firstOfFirstView(signal);
      if (first <= to) from = first;
      else from = to - (current - first);
    } else if (query.from !== undefined && from === 0) {
      from = (await this.#revisionsAt(query.from)).low + 1;
    }
    const { compacted } = await this.reach(from > 0 ? Math.min(from - 1, to) : to);
    if (to < compacted) throw compactedError(compacted);
    // Revision 1 is the empty store.
    return { from: Math.max(2, compacted + 1, from), to };
  }

  async #revisionsAt(
    text: string,
  ): Promise<{ readonly low: number; readonly high: number; readonly millis?: number }> {
    if (/^\d+$/.test(text)) return { low: Number(text), high: Number(text) };
    const { millis, ageMillis } = await this.#momentOf(text);
    if (millis > nodeClock.wallMillis())
      throw new ToolError('invalid-argument', 'this time is in the future');
    // The times of revisions come from the cluster's clock, so an age such as `2h` is counted back
    // from the present time on that clock, and not on this machine's.
    const offset = ageMillis === undefined ? 0 : this.#clockOffset;
    const chronology = await this.#chronologyNear(millis + offset);
    if (chronology?.evidence.length) return { ...chronology.revisionsAt(millis + offset), millis };
    throw this.#noTimes();
  }

  async #momentOf(text: string): Promise<Moment> {
    const now = nodeClock.wallMillis();
    const typed = keyBytes(text).toString();
    await this.revisions();
    await this.readTimes();
    // The error for an invalid time suggests valid ones, which would be refused next.
    if (this.hasTimes === false && !isMoment(typed)) throw this.#noTimes();
    return parseMoment(typed, 'time', now);
  }

  #noTimes(): ToolError {
    const hint =
      "Choose revisions instead. Backups, members that run etcdkit and Kubernetes' Leases have times.";
    return new ToolError('invalid-argument', this.timesFailure ?? 'this source has no times', {
      hint,
    });
  }

  /**
   * Returns times that are exact around a moment. {@link chronology} knows of most stored changes
   * only the period in the name of their file. For exact times, the files around `millis` are read.
   * The same goes for the Leases in a long history of a running cluster.
   */
  async #chronologyNear(millis: number): Promise<Chronology | undefined> {
    const { low = 0, high } = this.chronology?.revisionsAt(millis) ?? {};
    const mayKnowMore = isJoined(this.keys) || this.keys.kind === 'cluster';
    if (low === high || !mayKnowMore) return this.chronology;
    if (this.#near === undefined || Math.abs(this.#near.millis - millis) > MOMENT_MILLIS) {
      await this.reach(low);
      this.#near = {
        millis,
        chronology: readChronology(this.keys, { decoding: this.decoding, moments: [millis] }),
      };
    }
    return this.#near.chronology.catch((error: unknown) => {
      this.#near = undefined;
      throw error;
    });
  }

  /**
   * Returns the first revision that the page shows when it opens. A history may be long, so only
   * its newest revisions are shown at first, see {@link FIRST_VIEW}.
   */
  #firstOfFirstView(signal: AbortSignal): Promise<number> {
    signal.throwIfAborted();
    this.#firstRevision ??= this.#estimateFirstView().catch((error: unknown) => {
      this.#firstRevision = undefined;
      throw error;
    });
    return this.#firstRevision;
  }

  async #estimateFirstView(): Promise<number> {
    const { current: to, compacted } = await this.revisions();
    const { probed, revisions, changes, bytes } = FIRST_VIEW;
    const from = to - probed + 1;
    const oldest = this.newestPart() ?? 0;
    if (from <= Math.max(2, compacted + 1, oldest) || this.gapsOf({ from, to }).length > 0)
      return oldest;
    let [count, size] = [0, 0];
    const range = prefixRange(keyBytes(this.prefix));
    for await (const batch of this.keys.changes({ range, from, to })) {
      count += batch.length;
      for (const { keyValue } of batch) size += keyValue.value.length;
    }
    const fitting = probed * Math.min(changes / count, bytes / size);
    return Math.max(oldest, to + 1 - Math.max(probed, Math.min(revisions, Math.floor(fitting))));
  }
}

/** @throws ToolError if the parameter is set, and is no revision */
export function revisionOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  throw new ToolError('invalid-argument', `${JSON.stringify(text)} is not a revision`);
}

export function compactedError(compacted?: number): ToolError {
  const what = compacted ? `the history before revision ${compacted}` : 'this revision';
  return new ToolError('failed', `${what} is compacted`, {
    hint: 'A backup or a snapshot from that time may have it: etcdkit ui --from SOURCE',
  });
}
