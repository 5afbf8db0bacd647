import { compareBytes } from '../../../base/bytes.js';
import { loggedRequestOf, operationOf } from '../../../member/replay/outcomes/logged-request.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import type { RecordFields } from '../../../protocol/proto/hot/record.js';
import { forEachWrite } from '../../../protocol/proto/requests/writes.js';
import { decodeLogEntry, RecordType } from '../../../storage/wal/record-types.js';
import type { EntrySearch } from '../../wal/entry-search.js';

/*
 * Speeds up `wal grep`. Most entries of a log do not match a search, and these checks rule them out
 * before they are decoded for printing or their outcome is worked out.
 */

/**
 * Returns false for most entries that `searchFilter` would reject, and true for all that it
 * accepts.
 */
export function mayMatch({ keys, value }: EntrySearch, entry: EntryFields): boolean {
  if (value !== undefined) return entry.data.includes(value);
  const operation = keys && operationOf(loggedRequestOf(entry));
  if (keys === undefined || operation === undefined) return true;
  let isPossible = false;
  forEachWrite(operation, (write) => {
    if (write.kind === 'delete') isPossible = true;
    else if (!isPossible && !isBelow(write.key, keys.key))
      isPossible = keys.end === undefined || isBelow(write.key, keys.end);
  });
  return isPossible;
}

function isBelow(key: Buffer, other: Buffer): boolean {
  return compareBytes(key, 0, key.length, other, 0, other.length) < 0;
}

/**
 * Notes the indexes of the first and the last entry that may match a search. Opening a log reads
 * all its records anyway, and passes them to `onRecord`. The search then reads only this range.
 */
export class MatchSpan {
  from = Number.POSITIVE_INFINITY;
  to = 0;
  readonly #search: EntrySearch;

  constructor(search: EntrySearch) {
    this.#search = search;
  }

  readonly onRecord = ({ type, data }: RecordFields): void => {
    if (type !== RecordType.Entry) return;
    try {
      const entry = decodeLogEntry(data);
      if (!mayMatch(this.#search, entry)) return;
      this.from = Math.min(this.from, entry.index);
      this.to = Math.max(this.to, entry.index);
    } catch (error) {
      // The reader reports this as damage.
      if (!(error instanceof DecodeError)) throw error;
    }
  };
}
