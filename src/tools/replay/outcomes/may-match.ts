import { compareBytes } from '../../../base/bytes.js';
import { loggedRequestOf, operationOf } from '../../../member/replay/outcomes/logged-request.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import type { RecordFields } from '../../../protocol/proto/hot/record.js';
import { forEachWrite } from '../../../protocol/proto/requests/writes.js';
import { decodeLogEntry, RecordType } from '../../../storage/wal/record-types.js';
import { mayContainText } from '../../decoding/json-escapes.js';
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
  if (value !== undefined) return mayContainText(entry.data, value);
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

/** The bits of a number that V8 stores without allocating. */
const WORD_BITS = 30;

/**
 * Notes the indexes of the entries that may match a search. Opening a log reads all its records anyway,
 * and passes them to `onRecord`. The search then decodes only these entries.
 */
export class MatchSpan {
  from = Number.POSITIVE_INFINITY;
  to = 0;
  /** One bit for each index. */
  readonly #words = new Map<number, number>();
  readonly #search: EntrySearch;

  constructor(search: EntrySearch) {
    this.#search = search;
  }

  has(index: number): boolean {
    return ((this.#words.get(Math.floor(index / WORD_BITS)) ?? 0) & bitOf(index)) !== 0;
  }

  readonly onRecord = ({ type, data }: RecordFields): void => {
    if (type !== RecordType.Entry) return;
    try {
      const entry = decodeLogEntry(data);
      if (!mayMatch(this.#search, entry)) return;
      this.from = Math.min(this.from, entry.index);
      this.to = Math.max(this.to, entry.index);
      const word = Math.floor(entry.index / WORD_BITS);
      this.#words.set(word, (this.#words.get(word) ?? 0) | bitOf(entry.index));
    } catch (error) {
      // The reader reports this as damage.
      if (!(error instanceof DecodeError)) throw error;
    }
  };
}

function bitOf(index: number): number {
  return 1 << (index % WORD_BITS);
}
