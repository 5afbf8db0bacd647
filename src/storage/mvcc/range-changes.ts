import type { KeyText } from '../../base/bytes.js';
import { type Steps, sortByInSteps } from '../../base/steps.js';
import { versionOf } from '../../protocol/proto/hot/key-value.js';
import { DeleteEvent } from './delete-event.js';
import type { RowFetcher } from './key-index.js';
import { visitChanges } from './key-record.js';
import type { MvccState } from './state.js';
import type {
  ChangeSearch,
  EventPage,
  EventSource,
  MvccEvent,
  PageLimits,
  Revision,
} from './types.js';

/** Number of keys and changes that one step of a search looks at. */
const STEP_ITEMS = 512;

interface KeyChange extends Revision {
  readonly key: KeyText;
  readonly isDelete: boolean;
}

/** The store that is searched. Its state is replaced when it gets new contents. */
export interface SearchedStore {
  readonly state: () => MvccState;
  readonly rows: RowFetcher;
}

/** See `MvccHistory.findChanges`. */
export function* findChanges(
  store: SearchedStore,
  { start, end, from, limit }: ChangeSearch,
): Steps<EventSource | undefined> {
  const state = store.state();
  const { index, currentRevision } = state;
  // The index may lack changes of the compacted revision that the backend still has.
  const isKept = (revision: number): boolean =>
    store.state() === state && revision > state.compactRevision;
  const liveKeys = index.countWithin(start, end, currentRevision, limit);
  if (liveKeys === undefined || liveKeys > limit) return undefined;
  const changes: KeyChange[] = [];
  let items = 0;
  for (let next: KeyText | undefined = start; next !== undefined;) {
    const stepEnd = items + STEP_ITEMS;
    next = index.visitRange(next, end, (key, record) => {
      visitChanges(record, from, (main, sub, isDelete) => {
        if (main <= currentRevision) changes.push({ main, sub, key, isDelete });
        return ++items <= limit;
      });
      return ++items < stepEnd;
    });
    if (items > limit) return undefined;
    yield;
  }
  const sorted = yield* sortByInSteps(changes, compareRevisions);
  if (!isKept(from)) return undefined;
  return {
    currentRevision,
    eventsFrom: (position, limits) =>
      isKept(position.main)
        ? readPage(store.rows, sorted, position, limits, currentRevision)
        : undefined,
  };
}

function readPage(
  rows: RowFetcher,
  changes: readonly KeyChange[],
  from: Revision,
  limits: PageLimits,
  lastRevision: number,
): EventPage {
  const events: MvccEvent[] = [];
  let bytes = 0;
  let at = positionOf(changes, from);
  for (; at < changes.length && events.length < limits.events && bytes < limits.bytes; at++) {
    const change = changes[at] as KeyChange;
    const { key, main, isDelete } = change;
    if (isDelete) {
      events.push(new DeleteEvent(key, main));
      bytes += key.length;
      continue;
    }
    const keyValue = rows.fetch(change);
    const isCreate = versionOf(keyValue) === 1;
    events.push({ isDelete, key, keyValue, isCreate, modRevision: main });
    bytes += keyValue.length;
  }
  return { events, bytes, next: changes[at] ?? { main: lastRevision + 1, sub: 0 } };
}

/** Returns the position of the first change at or after `revision`. */
function positionOf(changes: readonly KeyChange[], revision: Revision): number {
  let low = 0;
  for (let high = changes.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (compareRevisions(changes[middle] as KeyChange, revision) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function compareRevisions(one: Revision, other: Revision): number {
  return one.main - other.main || one.sub - other.sub;
}
