/**
 * Shows changed fields as `replicas: 2 -> 5`. Long values lose what they have in common, so that
 * the change itself stays: `image: …/checkout:v1.41.0 -> …/checkout:v1.42.0`.
 */

import { quoteGo } from '../../base/go-format.js';
import { shownLine, shownText } from '../../base/shown-key.js';
import type { ChangeSummary } from '../../tools/read/describe-change.js';
import { clipped, textWidth } from '../output/text-width.js';

export type ChangedFields = Pick<ChangeSummary, 'fields' | 'moreFields'>;
type Field = ChangedFields['fields'][number];
/** A part of a value, and the ellipses that stand for what is before and behind it. */
type Excerpt = readonly [lead: string, text: string, rest: string];
/** Returns what is shown of the values before and after a change. */
type Excerpts = (before: string, after: string) => (text: string) => Excerpt;

/** A line names at most this many fields, and shows this many characters of a value. */
export const SHOWN_FIELDS = 3;
export const SHOWN_CHARACTERS = 48;
/** In a pipe, two long values that begin alike are shown from this far before they differ. */
const SHARED_CHARACTERS = 16;
/** On a narrow screen, a field is left out rather than its values cut to less than this. */
const MIN_CHARACTERS = 12;
/** Of what two values share, up to this much is kept before the difference, if there is room. */
const CONTEXT_CHARACTERS = 4;
/** Where a shortened value may begin, the best first: at a part of a path, or at any word. */
const BREAKS = [/[/@ ,]/, /[^\p{L}\p{N}]/u];
const LOW_SURROGATE = /[\udc00-\udfff]/;

/**
 * Returns the first changed fields, with both values, as a part of a line.
 * @param columns the room on a screen. Without it, the text has the form that scripts read.
 */
export function fieldsText(change: ChangedFields, columns = Number.POSITIVE_INFINITY): string {
  if (columns === Number.POSITIVE_INFINITY) return joined(change, SHOWN_FIELDS, fromDifference);
  for (let count = SHOWN_FIELDS; count > 0; count--) {
    const text = fittedFields(change, columns, count);
    if (text !== undefined) return text;
  }
  return clipped(shortest(change, columns), columns);
}

/** Like {@link fieldsText}, but leaves out no field for lack of room. Undefined if they do not fit. */
export function fittedFields(
  change: ChangedFields,
  columns: number,
  count = SHOWN_FIELDS,
): string | undefined {
  for (let length = SHOWN_CHARACTERS; length >= MIN_CHARACTERS; length--) {
    const text = joined(change, count, aroundDifference(length));
    if (textWidth(text) <= columns) return text;
  }
  return undefined;
}

/** Returns the first field alone, with as much of the end of its path as fits. */
function shortest(change: ChangedFields, columns: number): string {
  const text = (fields: ChangedFields): string =>
    joined(fields, 1, aroundDifference(MIN_CHARACTERS));
  const surplus = textWidth(text(change)) - columns;
  const shortened = ({ path, ...values }: Field): Field => ({
    ...values,
    path: path && `…${[...path].slice(surplus + 1).join('')}`,
  });
  return text({ ...change, fields: change.fields.map(shortened) });
}

function joined({ fields, moreFields }: ChangedFields, count: number, excerpts: Excerpts): string {
  const shown = fields.slice(0, count).map((field) => {
    const { path, before = '(none)', after = '(none)' } = shownField(field, excerpts);
    return `${path === '' ? '' : `${shownText(path)}: `}${before} -> ${after}`;
  });
  const more = fields.length - shown.length + moreFields;
  return [...shown, ...(more > 0 ? [`and ${more} more`] : [])].join(', ');
}

/** Returns a field with up to `length` characters of each value, escaped, for a layout of its own. */
export function shortField(field: Field, length: number): Field {
  return shownField(field, aroundDifference(length));
}

function shownField({ path, before, after }: Field, excerpts: Excerpts): Field {
  const excerpt = excerpts(before ?? '', after ?? '');
  const [old, current] = [before, after].map((text) =>
    text === undefined ? undefined : excerpt(text),
  );
  // Without quotes and escapes, values that differ only in their spaces would look the same.
  const look = ([, text]: Excerpt): string => text.replace(/[^\S\n\t]/g, ' ').trim();
  const looksAlike = old && current && old[1] !== current[1] && look(old) === look(current);
  const shown = looksAlike ? quoteGo : shownLine;
  const textOf = ([lead, text, rest]: Excerpt): string => lead + shown(text) + rest;
  return { path, before: old && textOf(old), after: current && textOf(current) };
}

const fromDifference: Excerpts = (before, after) => {
  const isLong = Math.max(before.length, after.length) > SHOWN_CHARACTERS;
  const from = isLong ? Math.max(0, sharedStart(before, after) - SHARED_CHARACTERS) : 0;
  return (text) => part(text, from, from + SHOWN_CHARACTERS, '...');
};

/** Shows up to `length` characters of each value, with as much of the difference as fits. */
function aroundDifference(length: number): Excerpts {
  return (before, after) => {
    const longer = before.length > after.length ? before : after;
    const start = sharedStart(before, after);
    const end = longer.length - sharedEnd(before.slice(start), after.slice(start));
    // A short shared ending, such as the `.0` of a version, is read as a part of the change.
    const wanted = Math.min(longer.length, end + Math.floor(length / 4));
    const earliest = Math.max(0, Math.min(wanted - length, start - CONTEXT_CHARACTERS));
    const from = earliest === 0 ? 0 : wordBreak(longer, earliest, start - CONTEXT_CHARACTERS);
    const whole = (text: string, at: number): number =>
      LOW_SURROGATE.test(text[at] ?? '') ? at - 1 : at;
    return (text) => part(text, whole(text, from), whole(text, from + length), '…');
  };
}

/** Returns the first of the best {@link BREAKS} in a range, or else the range's beginning. */
function wordBreak(text: string, from: number, to: number): number {
  const found = BREAKS.map((pattern) => text.slice(from, to + 1).search(pattern));
  return from + (found.find((at) => at >= 0) ?? 0);
}

function part(text: string, from: number, to: number, ellipsis: string): Excerpt {
  return [from > 0 ? ellipsis : '', text.slice(from, to), to < text.length ? ellipsis : ''];
}

function sharedStart(before: string, after: string): number {
  let shared = 0;
  while (shared < before.length && before[shared] === after[shared]) shared++;
  return shared;
}

function sharedEnd(before: string, after: string): number {
  let shared = 0;
  while (shared < before.length && before.at(-1 - shared) === after.at(-1 - shared)) shared++;
  return shared;
}
