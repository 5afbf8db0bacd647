import { isRefusedCall } from '../../../client/errors.js';
import { hasLog, isJoined } from '../../sources/abilities.js';
import { gapsIn, reachBack } from '../../sources/gaps.js';
import {
  ALL_KEYS,
  type RevisionSpan,
  type SourceRange,
  type SourceRevisions,
} from '../../sources/source.js';
import { narrowed } from '../../sources/time/chronology.js';
import { type Action, firstRevisionOf, lastRevisionOf } from './action.js';
import {
  ActionGrouper,
  type GroupingOptions,
  type Observations,
  PAUSE_MILLIS,
} from './action-grouper.js';
import { type WindowMemory, WindowReader } from './window-reader.js';

/*
 * The changes of a few selected keys show only parts of actions. To find the other parts, the
 * changes of all keys must be read, but the whole history may be weeks long. So this file reads
 * only windows of revisions around the selected changes. If no pause separates an action from the
 * edge of its window, the action may go on outside. The window is then widened and the changes are
 * grouped again.
 */

/**
 * A margin is the number of revisions that are read before or after the selected changes. It begins
 * as `first`, is multiplied by `growth` at each widening, and stops at `last`.
 */
const MARGIN = { first: 16, growth: 4, last: 16_384 };
/** Without a pause, the search for more of an action ends this many revisions from it. */
const MAX_SEARCHED_REVISIONS = 200;
/** Maximum number of places (see {@link Place}) that are read. Older places are left out. */
const MAX_WINDOWS = 50;
/** Maximum number of revisions in all places together, besides their margins. */
const MAX_PLACE_REVISIONS = 5000;

interface WholeActions {
  /** In the order in which they began. */
  readonly actions: readonly Action[];
  /** The revisions from this one on have been looked at; 0 if all were. */
  readonly from: number;
}

export interface ActionSearch extends GroupingOptions {
  /** The keys in which to look, if the source was opened for them. Default: all. */
  readonly range?: SourceRange | undefined;
  /** The last revision to look at. Default: the current one. */
  readonly until?: number | undefined;
  /** The revisions of the changes whose actions are wanted. */
  readonly revisions: Iterable<number>;
  /** Whether an action contains one of the changes that `revisions` refers to. */
  readonly isWanted: (action: Action) => boolean;
  readonly memory?: WindowMemory | undefined;
}

/**
 * A place in the history: the revisions from the first to the last of some selected changes that
 * lie close together. With its margins, it is a window.
 */
interface Place extends RevisionSpan {
  /** The margins: how many revisions are read before and after the place. */
  before: number;
  after: number;
}

/**
 * Finds the actions of some changes, with their parts in all other keys. Returns undefined for
 * changes that only a member's log has, and for a user who may not read all keys.
 */
export async function wholeActions(search: ActionSearch): Promise<WholeActions | undefined> {
  const { source, range, until = Infinity } = search;
  const revisions = [...search.revisions];
  // A log may lack the earlier values of keys that the user has not asked for. Reading these keys
  // would mark the command's whole answer as incomplete, so only the database is searched for them.
  const avoidsLog = hasLog(source) && range === undefined;
  const all = await (avoidsLog ? source.database : source)?.revisions();
  if (all === undefined || (avoidsLog && revisions.some((each) => each <= all.compacted)))
    return undefined;
  if (range === undefined) source.liftScope();
  const known = { ...all, current: Math.min(all.current, until) };
  const { places, from } = placesOf(revisions, known);
  const reader = new WindowReader(source, range ?? ALL_KEYS, known, search.memory);
  const observations: Observations = new WeakMap();
  let actions: Action[] = [];
  try {
    for (;;) {
      const reading = new Reading(search, reader, observations);
      const windows = joined(places.map((place) => windowOf(place, known)));
      for (const window of windows) {
        if (!(await reading.read(window))) return { actions, from: (places.at(-1)?.to ?? 0) + 1 };
      }
      actions = reading.grouper.actions.filter(search.isWanted);
      const grown = windows.map((window) => widen(window, places, { reading, actions, known }));
      if (!grown.includes(true)) return { actions, from };
    }
  } catch (error) {
    if (isRefusedCall(error)) return undefined;
    throw error;
  }
}

/**
 * Widens a window on each side where an action may go on. Returns whether there is more to read.
 */
function widen(
  window: RevisionSpan,
  places: readonly Place[],
  found: { reading: Reading; actions: readonly Action[]; known: SourceRevisions },
): boolean {
  const { reading, actions, known } = found;
  const within = places.filter(({ from, to }) => window.from <= from && to <= window.to);
  const [first, last] = [within[0], within.at(-1)];
  if (first === undefined || last === undefined) return false;
  const growsBefore =
    actions.some((action) => reading.mayBeginBefore(action, window)) &&
    grow(first, 'before', known);
  const growsAfter =
    actions.some((action) => reading.mayEndAfter(action, window)) && grow(last, 'after', known);
  return growsBefore || growsAfter;
}

/** Gathers revisions into places. `from` is as in {@link WholeActions}. */
function placesOf(
  revisions: Iterable<number>,
  known: SourceRevisions,
): { readonly places: Place[]; readonly from: number } {
  const readable = [...new Set(revisions)].filter(
    (revision) =>
      revision > known.compacted &&
      revision <= known.current &&
      gapsIn(known, revision, revision).length === 0,
  );
  const places: Place[] = [];
  let length = 0;
  // The latest ones first, because the limits drop the oldest.
  for (const revision of readable.sort((a, b) => b - a)) {
    const later = places[0];
    const isNear =
      later !== undefined &&
      later.from - revision <= 2 * MARGIN.first &&
      gapsIn(known, revision, later.from).length === 0;
    length += isNear ? later.from - revision : 1;
    if (length > MAX_PLACE_REVISIONS || (!isNear && places.length === MAX_WINDOWS))
      return { places, from: revision + 1 };
    if (isNear) places[0] = { ...later, from: revision };
    else
      places.unshift({ from: revision, to: revision, before: MARGIN.first, after: MARGIN.first });
  }
  return { places, from: 0 };
}

/** Returns a place with its margins, as far as the history has their changes. */
function windowOf({ from, to, before, after }: Place, known: SourceRevisions): RevisionSpan {
  const [start, end] = [from - before, to + after];
  return {
    from: Math.max(start, 2, known.compacted + 1, (gapsIn(known, start, from).at(-1)?.to ?? 0) + 1),
    to: Math.min(end, known.current, (gapsIn(known, to, end)[0]?.from ?? Infinity) - 1),
  };
}

/** Widens a margin, and returns whether that gives more to read. */
function grow(place: Place, side: 'before' | 'after', known: SourceRevisions): boolean {
  const old = windowOf(place, known);
  place[side] = Math.min(MARGIN.last, place[side] * MARGIN.growth);
  const { from, to } = windowOf(place, known);
  return from < old.from || to > old.to;
}

function joined(windows: readonly RevisionSpan[]): RevisionSpan[] {
  const spans: RevisionSpan[] = [];
  for (const window of windows.toSorted((a, b) => a.from - b.from)) {
    const last = spans.at(-1);
    if (last === undefined || window.from > last.to + 1) spans.push(window);
    else spans[spans.length - 1] = { from: last.from, to: Math.max(last.to, window.to) };
  }
  return spans;
}

/** One pass over the windows, which groups their changes from scratch. */
class Reading {
  readonly grouper: ActionGrouper;
  readonly #search: ActionSearch;
  readonly #reader: WindowReader;

  constructor(search: ActionSearch, reader: WindowReader, observations: Observations) {
    this.grouper = new ActionGrouper(search, observations);
    this.#search = search;
    this.#reader = reader;
  }

  /** Returns false if there is too much to read. */
  async read(window: RevisionSpan): Promise<boolean> {
    // Backups that are open may know of a restore in the window, which ends its actions.
    if (isJoined(this.#search.source)) await reachBack(this.#search.source, window.from);
    const changes = await this.#reader.read(window);
    if ((this.#search.range ?? ALL_KEYS) === ALL_KEYS) this.grouper.expectAllFrom(window.from);
    await this.grouper.see(changes ?? []);
    return changes !== undefined;
  }

  mayBeginBefore(action: Action, { from, to }: RevisionSpan): boolean {
    const first = firstRevisionOf(action);
    if (first < from || first > to) return false;
    // Every Helm command begins with its release record, so if the action has no such record, it
    // has begun before this window.
    const lacksRecord = action.writer === 'helm' && action.helm === undefined;
    return lacksRecord || !this.#hasPause(from, first);
  }

  mayEndAfter(action: Action, { from, to }: RevisionSpan): boolean {
    const last = lastRevisionOf(action);
    if (last < from || last > to) return false;
    return this.grouper.isPending(action) || !this.#hasPause(last, to);
  }

  /** Whether two revisions are too far apart, in time or in number, to search any further. */
  #hasPause(earlier: number, later: number): boolean {
    const timeOf = (revision: number) =>
      narrowed(
        this.#search.chronology?.boundsOf(revision) ?? {
          notBefore: undefined,
          notAfter: undefined,
        },
        this.#reader.storedTime(revision),
      );
    const pause = (timeOf(later).notBefore ?? 0) - (timeOf(earlier).notAfter ?? Infinity);
    return pause > PAUSE_MILLIS || later - earlier > MAX_SEARCHED_REVISIONS;
  }
}
