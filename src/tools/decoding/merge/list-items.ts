import { isPlainList, isPlainObject, type PlainValue } from '../../../base/plain-value.js';
import { VERBATIM } from './written-value.js';

/*
 * What the comparison and the merge of lists share: how a path names an item, and the signs that a
 * list may be a table of slots, in which an item has its meaning from its index. The shortest diff
 * misreads such a list: from `[0, 1, 2, null]` to `[null, 0, 1, null]` three slots have changed,
 * and nothing was inserted or removed.
 */

/** Matches a number, a truth value or null as `written-value.ts` keeps it. */
const WRITTEN_ANONYMOUS = new RegExp(`^${VERBATIM}(?:[-+.\\d].*|true|false|null|~|)$`, 'i');

/** Whether an item is no name and no record, but a number, a truth value or an empty value. */
export function isAnonymous(item: PlainValue): boolean {
  if (typeof item === 'string') return item === '' || WRITTEN_ANONYMOUS.test(item);
  return isPlainList(item) || isPlainObject(item) ? Object.keys(item).length === 0 : true;
}

/** @param texts the canonical texts of a list's items */
export function hasRepeats(texts: readonly string[]): boolean {
  return new Set(texts).size < texts.length;
}

/** Returns the step of a path to an item that two lists have: `[1]`, or `[1->2]` if it has moved. */
export function indexStep(oldIndex: number, newIndex: number): string {
  return oldIndex === newIndex ? `[${oldIndex}]` : `[${oldIndex}->${newIndex}]`;
}

/** Returns the step to an item with an id: `[web]`, or `[id=7]` where `[7]` would be an index. */
export function idStep(field: string, id: string): string {
  return /^\d+(?:->\d+)?$/.test(id.replace(VERBATIM, '')) ? `[${field}=${id}]` : `[${id}]`;
}
