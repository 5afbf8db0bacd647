import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import type { EntrySearch } from '../offline/logs/entry-search.js';
import { forEachOperation, loggedRequestOf, operationOf } from './logged-request.js';

/** Rules out most entries that `searchFilter` would, at a small part of its cost. */
export function mayMatch({ keys, value }: EntrySearch, entry: EntryFields): boolean {
  if (value !== undefined) return entry.data.includes(value);
  const operation = keys && operationOf(loggedRequestOf(entry));
  if (keys === undefined || operation === undefined) return true;
  let isPossible = false;
  forEachOperation(operation, ({ $case, value: request }) => {
    if ($case === 'requestDeleteRange') isPossible = true;
    if ($case !== 'requestPut' || isPossible || request.key.compare(keys.key) < 0) return;
    isPossible = keys.end === undefined || request.key.compare(keys.end) < 0;
  });
  return isPossible;
}
