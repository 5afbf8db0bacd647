import type { EventPage, EventSource, MvccHistory, Revision } from '../../storage/mvcc/types.js';
import { CatchUpAudience } from './catch-up-audience.js';
import { type Steps, type TurnBudget, URGENT } from './turn-budget.js';
import type { Watcher } from './watcher.js';

/** Maximum number of watchers that one pass serves. */
const PASS_WATCHERS = 8192;
/**
 * Once a pass has read this many events or bytes, it reads no further revision. The bytes are well
 * above the size of a response, so that large values of other keys do not cut responses short.
 */
const PASS_EVENTS = 4096;
const PASS_READ_BYTES = 16 * 1024 * 1024;
/** A pass becomes urgent when it meets a revision with more events than this. */
const LARGE_REVISION_EVENTS = 1000;
/** Limits for a single read from the store. */
export const PAGE = { events: 256, bytes: 1024 * 1024 };
/**
 * Costs in units of {@link TurnBudget}: of reading an event and a kilobyte from the store, of
 * looking at a watcher, and of adding it to a pass.
 */
const READ_UNITS = 3;
const KILOBYTE_UNITS = 1;
export const LOOK_UNITS: number = 1 / 32;
const JOIN_UNITS = 1 / 2;

/** Returns the cost of reading a page, in units of {@link TurnBudget}. */
export function unitsOf({ events, bytes }: EventPage): number {
  return READ_UNITS * events.length + KILOBYTE_UNITS * (bytes / 1024);
}

export interface PassOptions {
  readonly history: MvccHistory;
  readonly budget: TurnBudget;
  /** Maximum number of revisions in one response. */
  readonly maximumRevisions: number;
  /** The first revision to read. */
  readonly from: number;
  /** Watchers that need nothing before `from`. If there are too many, the first ones are served. */
  readonly candidates: readonly Watcher[];
  /** Supplies at least the events that the candidates want. Default: the whole history. */
  readonly source?: EventSource | undefined;
  /** The page that starts at `from`, if it was read already. */
  readonly firstPage?: EventPage | undefined;
}

/** The events that a pass has found. */
export interface PassResult {
  readonly audience: CatchUpAudience;
  /** The first revision that was not read. */
  readonly next: number;
}

/**
 * Reads a short stretch of the history once, for all candidates whose next revision lies in it. The
 * stretch is measured in events and bytes, because revisions may have gaps. Returns undefined if
 * the stretch was compacted meanwhile.
 */
export function* scanPass(options: PassOptions): Steps<PassResult | undefined> {
  const { history, budget, maximumRevisions, from, source = history } = options;
  const audience = new CatchUpAudience(history, maximumRevisions);
  let later = options.candidates;
  let joined = 0;
  let joinedUpTo = 0;
  let { firstPage } = options;
  let position: Revision = { main: from, sub: 0 };
  let revision = 0;
  const read = { events: 0, bytes: 0 };
  do {
    if (position.main < history.compactRevision) return undefined;
    const page = firstPage ?? source.eventsFrom(position, PAGE);
    if (page === undefined) return undefined;
    const units = firstPage === undefined ? unitsOf(page) : 0;
    firstPage = undefined;
    position = page.next;
    if (position.sub > LARGE_REVISION_EVENTS) budget.priority = URGENT;
    if (budget.spend(units)) yield;
    if (position.main > joinedUpTo && joined < PASS_WATCHERS) {
      joinedUpTo = position.main;
      const rest: Watcher[] = [];
      budget.spend(LOOK_UNITS * later.length);
      for (const watcher of later) {
        if (watcher.minimumRevision > joinedUpTo) {
          rest.push(watcher);
        } else if (joined++ < PASS_WATCHERS) {
          audience.add(watcher);
          if (budget.spend(JOIN_UNITS)) yield;
        }
      }
      later = rest;
    }
    for (const event of page.events) {
      if (event.modRevision !== revision) {
        revision = event.modRevision;
        const isLong = read.events >= PASS_EVENTS || read.bytes >= PASS_READ_BYTES;
        if (isLong || audience.isFull) return { audience, next: revision };
      }
      read.events++;
      read.bytes += event.isDelete ? event.key.length : event.keyValue.length;
      if (budget.spend(audience.collect(event))) yield;
    }
  } while (position.main <= source.currentRevision);
  return { audience, next: position.main };
}
