import type { ChronicleEntry } from './chronicle.js';
import { showKeyValue } from './operations.js';
import { Violation } from './violation.js';

/** An item that a watching client received, over all its connections. */
export type WatchNote =
  | { readonly kind: 'event'; readonly revision: number; readonly text: string }
  /** All events up to this revision were sent. */
  | { readonly kind: 'progress'; readonly revision: number }
  /** The events before this revision were compacted before they could be sent. */
  | { readonly kind: 'compacted'; readonly revision: number };

export interface WatchHistory {
  readonly name: string;
  readonly key: string;
  /** The end of the range, or an empty string for a single key. */
  readonly end: string;
  /**
   * The first revision whose events the client must receive; undefined if no watch was ever
   * created.
   */
  readonly startRevision: number | undefined;
  readonly notes: readonly WatchNote[];
}

export interface WatchCheckOptions {
  readonly chronicle: readonly ChronicleEntry[];
  /** The highest revision whose compaction was requested. */
  readonly compactedTo: number;
  readonly watch: WatchHistory;
}

/** Formats an event as {@link expectedEvents} does. */
export function eventText(isDelete: boolean, shown: string): string {
  return `${isDelete ? 'DELETE' : 'PUT'} ${shown}`;
}

/** Returns the events that a watcher of a range must receive, in order. */
export function expectedEvents(
  chronicle: readonly ChronicleEntry[],
  { key, end }: Pick<WatchHistory, 'key' | 'end'>,
): { readonly revision: number; readonly text: string }[] {
  return chronicle.flatMap(({ revision, events }) =>
    events
      .filter((event) => (end === '' ? event.key === key : event.key >= key && event.key < end))
      .map(({ key: changed, keyValue }) => ({
        revision,
        text:
          keyValue === undefined
            ? eventText(true, changed)
            : eventText(false, showKeyValue(keyValue)),
      })),
  );
}

/**
 * Checks that a client received every event of its range once and in order, that progress was never
 * reported too early, and that only compacted events are missing.
 * @returns whether the client has received all events up to the end
 * @throws Violation
 */
export function checkWatch({ chronicle, compactedTo, watch }: WatchCheckOptions): boolean {
  const { name, startRevision, notes } = watch;
  if (startRevision === undefined) return chronicle.length === 0;
  const fail = (message: string): never => {
    throw new Violation('watch streams', `${name} on ${watch.key}..${watch.end}: ${message}`);
  };
  const expected = expectedEvents(chronicle, watch);
  let next = 0;
  const skipTo = (revision: number): void => {
    for (let event = expected[next]; event !== undefined; event = expected[next]) {
      if (event.revision >= revision) return;
      next++;
    }
  };
  skipTo(startRevision);
  for (const note of notes) {
    const event = expected[next];
    switch (note.kind) {
      case 'event':
        if (event?.text !== note.text) {
          fail(`received ${note.text} of revision ${note.revision}, expected ${event?.text}`);
        }
        next++;
        break;
      case 'progress':
        if (event !== undefined && event.revision <= note.revision) {
          fail(
            `received progress to revision ${note.revision} before ${event.text} of revision ${event.revision}`,
          );
        }
        break;
      case 'compacted':
        if (note.revision > compactedTo) {
          fail(
            `was told that revision ${note.revision} is compacted, but the highest compacted one is ${compactedTo}`,
          );
        }
        skipTo(note.revision);
        break;
    }
  }
  return next === expected.length;
}
