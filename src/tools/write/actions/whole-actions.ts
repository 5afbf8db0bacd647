import { isEtcdError } from '../../../protocol/proto/errors.js';
import { hasLog } from '../../sources/abilities.js';
import { gapsIn } from '../../sources/gaps.js';
import {
  ALL_KEYS,
  type RevisionSpan,
  type SourceRange,
  type SourceRevisions,
} from '../../sources/source.js';
import { narrowed } from '../../sources/time/timeline.js';
import { type Action, firstRevisionOf, lastRevisionOf } from './action.js';
import {
  ActionGrouper,
  type GroupingOptions,
  PAUSE_MILLIS,
  PAUSE_REVISIONS,
} from './action-grouper.js';
import { WindowReader } from './window-reader.js';

/** So many revisions are read on both sides of a change at first, and then this many times more. */
const MARGIN = { first: 16, growth: 4, last: 16_384 };
/** Maximum number of places in the history that are read. The latest ones are. */
const MAX_WINDOWS = 50;
/** Maximum number of revisions in all places together, besides their margins. */
const MAX_PLACE_REVISIONS = 5000;

interface WholeActions {
  /** In order. */
  readonly actions: readonly Action[];
  /** The revisions from this one on have been looked at; 0 if all were. */
  readonly from: number;
}

export interface ActionSearch extends GroupingOptions {
  /** The keys in which to look. Default: all. */
  readonly range?: SourceRange | undefined;
  /** The last revision to look at. Default: the current one. */
  readonly until?: number | undefined;
  /** Those of the changes whose actions are wanted. */
  readonly revisions: Iterable<number>;
  /** Whether an action has one of these changes. */
  readonly isWanted: (action: Action) => boolean;
}

/** The revisions from the first to the last of some changes that lie close together. */
interface Place extends RevisionSpan {
  /** How many revisions are read before and after them. */
  before: number;
  after: number;
}

/**
 * Finds the actions of some changes, with their parts in all other keys. Only the revisions around
 * those changes are read, so the cost follows the answer. Returns undefined for a member's log,
 * and for a user who may not read all keys.
 */
export async function wholeActions(search: ActionSearch): Promise<WholeActions | undefined> {
  const { source, range, until = Infinity } = search;
  // A log may not prove what other keys were, and would report that as a flaw of the whole answer.
  if (hasLog(source) && range === undefined) return undefined;
  if (range === undefined) source.liftScope();
  const all = await source.revisions();
  const known = { ...all, current: Math.min(all.current, until) };
  const { places, from } = placesOf(search.revisions, known);
  const reader = new WindowReader(source, range ?? ALL_KEYS, known);
  let actions: Action[] = [];
  try {
    for (;;) {
      const reading = new Reading(search, reader);
      const windows = joined(places.map((place) => windowOf(place, known)));
      for (const window of windows) {
        if (!(await reading.read(window))) return { actions, from: (places.at(-1)?.to ?? 0) + 1 };
      }
      actions = reading.grouper.actions.filter(search.isWanted);
      let hasGrown = false;
      for (const window of windows) {
        const within = places.filter(({ from, to }) => window.from <= from && to <= window.to);
        const [first, last] = [within[0], within.at(-1)];
        if (first && actions.some((action) => reading.mayBeginBefore(action, window)))
          hasGrown = grow(first, 'before', known) || hasGrown;
        if (last && actions.some((action) => reading.mayEndAfter(action, window)))
          hasGrown = grow(last, 'after', known) || hasGrown;
      }
      if (!hasGrown) return { actions, from };
    }
  } catch (error) {
    if (isEtcdError(error, 'PermissionDenied')) return undefined;
    throw error;
  }
}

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

/** One pass over the windows. */
class Reading {
  readonly grouper: ActionGrouper;
  readonly #search: ActionSearch;
  readonly #reader: WindowReader;

  constructor(search: ActionSearch, reader: WindowReader) {
    this.grouper = new ActionGrouper(search);
    this.#search = search;
    this.#reader = reader;
  }

  /** Returns false if there is too much to read. */
  async read(window: RevisionSpan): Promise<boolean> {
    const changes = await this.#reader.read(window);
    if (this.#search.range === undefined) this.grouper.expectAllFrom(window.from);
    await this.grouper.see(changes ?? []);
    return changes !== undefined;
  }

  mayBeginBefore(action: Action, { from, to }: RevisionSpan): boolean {
    const first = firstRevisionOf(action);
    if (first < from || first > to) return false;
    const lacksRecord = action.writer === 'helm' && action.helm === undefined;
    return lacksRecord || !this.#hasPause(from, first);
  }

  mayEndAfter(action: Action, { from, to }: RevisionSpan): boolean {
    const last = lastRevisionOf(action);
    if (last < from || last > to) return false;
    return this.grouper.isPending(action) || !this.#hasPause(last, to);
  }

  /** Whether two revisions are too far apart to be of one burst. */
  #hasPause(earlier: number, later: number): boolean {
    const timeOf = (revision: number) =>
      narrowed(
        this.#search.timeline?.boundsOf(revision) ?? { notBefore: undefined, notAfter: undefined },
        this.#reader.storedTime(revision),
      );
    const pause = (timeOf(later).notBefore ?? 0) - (timeOf(earlier).notAfter ?? Infinity);
    return pause > PAUSE_MILLIS || later - earlier > PAUSE_REVISIONS;
  }
}
