/**
 * Formats one change of a key, as text with a diff of its value or as a record for JSON and YAML.
 * `history`, `diff` and `top` print changes with it.
 */

import { counted } from '../../base/counted.js';
import { plainObject } from '../../base/plain-value.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import {
  areSameBytes,
  type MarkedKeyValue,
  type MarkedValue,
} from '../../tools/decoding/secret-value.js';
import { causeOf, type MarkedChange } from '../../tools/read/change-facts.js';
import type { RequestOrigin } from '../../tools/sources/source.js';
import { causeMembers, causeWords } from './fact-words.js';
import { leaseId } from './go-text.js';
import { type RecordFormat, recordFields, recordText } from './key-records.js';
import type { Members } from './record-fields.js';
import { type ShownOptions, shownKey, shownValue } from './shown-value.js';
import { valueDiff } from './value-diff.js';

const INDENT = '    ';

export interface ChangeTextOptions extends ShownOptions {
  /** Whether to print the key, which is needed when changes of several keys are shown. */
  readonly showsKey: boolean;
  /** Whether the values are shown. */
  readonly showsValues: boolean;
  /**
   * The time of the change, already formatted. If it is set, it is shown instead of the rough time
   * that the write-ahead log gives for the request.
   */
  readonly when?: string | undefined;
}

/**
 * Describes a change of a key in one line, followed by an indented diff of its value. The line is
 * like `revision 7 /app/a: version 2, 5 bytes (+1), by alice`.
 */
export function changeText(change: MarkedChange, options: ChangeTextOptions): string {
  const { isDelete, keyValue, previous, gap } = change;
  const name = options.showsKey ? ` ${shownKey(keyValue.key)}` : '';
  const facts = isDelete ? [`deleted${causeText(change)}`] : putFacts(keyValue, previous);
  facts.push(...originFacts(change.origin, options.when));
  // A gap is a range of revisions that no source has. The single changes in it are not known, only
  // the difference between the states before and after them.
  if (gap) facts.push(`net of revisions ${gap.from}..${gap.to}`);
  const heading = `revision ${keyValue.modRevision}${name}: ${facts.join(', ')}`;
  if (!options.showsValues) return heading;
  return [heading, ...diffLines(change, options)].join('\n');
}

/** Returns the indented lines of the diff below a change. */
export function diffLines(
  { isDelete, keyValue, previous }: MarkedChange,
  options: ShownOptions,
): string[] {
  const lines = contentDiff(previous, isDelete ? undefined : keyValue, options);
  return withoutNeedlessHunkHeader(lines).map((line) => INDENT + line);
}

/** Describes a put, for example `version 3`, `12 bytes (+2)` and the key's lease. */
function putFacts(keyValue: MarkedKeyValue, previous: MarkedKeyValue | undefined): string[] {
  const facts = [versionText(keyValue.version), sizeText(keyValue, previous)];
  if (keyValue.lease !== 0n) facts.push(`lease ${leaseId(keyValue.lease)}`);
  return facts;
}

export function sizeText({ value }: MarkedKeyValue, previous: MarkedKeyValue | undefined): string {
  const size = counted(value.length, 'byte');
  const growth = previous === undefined ? 0 : value.length - previous.value.length;
  return growth === 0 ? size : `${size} (${growth > 0 ? '+' : ''}${growth})`;
}

function versionText(version: number): string {
  // The version is unknown if the change was read from a write-ahead log, and the key was created
  // before the log's first entry.
  if (version === 0) return 'written';
  return version === 1 ? 'created' : `version ${version}`;
}

/** Omits the `@@` line of a diff that has only one hunk, if that hunk begins at the first line. */
function withoutNeedlessHunkHeader(lines: readonly string[]): readonly string[] {
  const beginsAtFirstLine = /^@@ -[01],\d+ \+[01],/.test(lines[0] ?? '');
  const hasOneHunk = lines.findLastIndex((line) => line.startsWith('@@')) === 0;
  return beginsAtFirstLine && hasOneHunk ? lines.slice(1) : lines;
}

/** Returns the lines of a unified diff between the shown values of a key. */
export function contentDiff(
  before: MarkedKeyValue | undefined,
  after: MarkedKeyValue | undefined,
  decoding: ShownOptions,
): string[] {
  const textOf = (keyValue: MarkedKeyValue | undefined, earlier?: MarkedValue) =>
    keyValue &&
    shownValue(keyValue.key, keyValue.value, 'auto', { ...decoding, earlier, escapesText: true });
  const lines = valueDiff(textOf(before), textOf(after, before?.value));
  // Two different values can look the same if they differ only in what is left out, such as a
  // Kubernetes object's `managedFields`.
  const isHidden =
    lines.length === 0 && before && after && !areSameBytes(before.value, after.value);
  return isHidden ? ['the value changed in parts that are not shown'] : lines;
}

/**
 * Returns a change as a line of JSON or a YAML document. The fields of the key's earlier state
 * begin with `prev_`.
 * @param more further fields for the end of the record
 */
export function changeRecord(
  change: MarkedChange,
  format: RecordFormat,
  decoding: DecodeOptions,
  more: Members = [],
): string {
  const { isDelete, keyValue, previous, origin } = change;
  const before =
    previous && recordFields(previous, format, decoding).filter(([name]) => !isKey(name));
  const record = plainObject([
    ['type', isDelete ? 'DELETE' : 'PUT'],
    ...recordFields(keyValue, format, { ...decoding, earlier: previous?.value }),
    ...(before ?? []).map(([name, value]) => [`prev_${name}`, value] as const),
    ...(origin === undefined ? [] : originMembers(origin)),
    ...causeMembers(causeOf(change)),
    ...(change.gap ? [['gap', { ...change.gap }] as const] : []),
    ...more,
  ]);
  return recordText(record, format);
}

const isKey = (name: string): boolean => name === 'key' || name === 'key_encoding';

/** Says why a key was deleted, if its request did not name it: with its lease, or with a range. */
function causeText(change: MarkedChange): string {
  const cause = causeOf(change);
  if (cause === undefined || cause.kind === 'request') return '';
  return `${cause.kind === 'lease' ? ' when its' : ''} ${causeWords(cause)}`;
}

/** Says who made a change, and when. The caller's `when` is preferred to the time in the log. */
function originFacts(origin: RequestOrigin | undefined, when: string | undefined): string[] {
  const facts: string[] = [];
  if (origin !== undefined && origin.user !== '')
    facts.push(`by ${shownKey(Buffer.from(origin.user))}`);
  if (when !== undefined) facts.push(when);
  else if (origin?.notBefore !== undefined)
    facts.push(`not before ${new Date(origin.notBefore).toISOString()}`);
  return facts;
}

function originMembers({ index, user, notBefore }: RequestOrigin): Members {
  return [
    ['log_index', index],
    ...(user === '' ? [] : [['user', user] as const]),
    ...(notBefore === undefined
      ? []
      : [['not_before', new Date(notBefore).toISOString()] as const]),
  ];
}
