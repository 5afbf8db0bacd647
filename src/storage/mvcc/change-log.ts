import { keyText, keyTextOf } from '../../base/bytes.js';
import { keyOf, PlainKeyValue, versionOf } from '../../protocol/proto/hot/key-value.js';
import type { Row } from '../backend/backend.js';
import { DeleteEvent } from './delete-event.js';
import {
  encodeMainRevision,
  encodeRevisionKey,
  isTombstoneKey,
  mainRevisionOf,
} from './revision-key.js';
import type { MvccState } from './state.js';
import type { MvccChange, MvccEvent } from './types.js';

/**
 * Reads the changes from the backend, starting at revision `from`. Yields one whole revision at a
 * time.
 */
export function* readChanges(state: MvccState, from: number): Generator<MvccChange> {
  const start = encodeRevisionKey(Math.max(0, from), 0);
  // Stop at the current revision: an open write transaction may already have written rows of the
  // next one.
  const end = encodeMainRevision(state.currentRevision + 1);
  let revision = 0;
  let events: MvccEvent[] = [];
  for (const row of state.backend.range('key', start, end)) {
    const main = mainRevisionOf(row[0]);
    if (main !== revision && events.length > 0) {
      yield { revision, events };
      events = [];
    }
    revision = main;
    events.push(eventOf(row, main));
  }
  if (events.length > 0) {
    yield { revision, events };
  }
}

const plain = new PlainKeyValue();

/** Converts a row of the bucket `key` into the event that watchers receive. */
export function eventOf(row: Row, main: number): MvccEvent {
  const keyValue = row[1];
  const isPlain = plain.read(keyValue, 0, keyValue.length);
  const key = isPlain
    ? keyTextOf(keyValue, plain.keyStart, plain.keyEnd)
    : keyText(keyOf(keyValue));
  if (isTombstoneKey(row[0])) return new DeleteEvent(key, main);
  const isCreate = (isPlain ? plain.version : versionOf(keyValue)) === 1;
  return { isDelete: false, key, keyValue, isCreate, modRevision: main };
}
