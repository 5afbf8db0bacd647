/**
 * Searches keys and values for a pattern, for `grep` and the web page of `ui`. A Kubernetes object
 * is searched as one line for each field, such as `spec.replicas: 3`, because its stored form is
 * binary. A line with escapes of JSON is also searched as the text that they stand for.
 */

import { setImmediate } from 'node:timers/promises';
import type { OperationOptions } from '../../base/operation.js';
import { isPlainList, isPlainObject, type PlainValue, plainJson } from '../../base/plain-value.js';
import { shownKey, unescapedText } from '../../base/shown-key.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import {
  type DecodedValue,
  type DecodeOptions,
  decodeValue,
  isSecret,
} from '../decoding/decode-value.js';
import { unescapedForms } from '../decoding/json-escapes.js';
import { shownContent } from '../decoding/secret-value.js';
import { reachBack } from '../sources/gaps.js';
import { LastingState } from '../sources/lasting-state.js';
import { narrowPages } from '../sources/narrow-pages.js';
import { ALL_KEYS, type BytesFilter, type KeySource, type SourceRange } from '../sources/source.js';
import { compilePattern, matchAll, type PatternOptions } from './bounded-pattern.js';
import { layoutFilter, searchFilter } from './search-filter.js';

const MAX_LINES = 20;
/** A longer line is cut to this many characters around the match. */
const LINE_CHARACTERS = 200;
/** A pattern without spaces and quotes finds the same values in every layout. */
const DEPENDS_ON_LAYOUT = /[ "']|\\s/;

/**
 * Progress is reported as the number of keys or versions searched. A total that is not known is 0.
 */
export interface SearchOptions extends PatternOptions, OperationOptions {
  /** Default: both. */
  readonly within?: 'keys' | 'values' | 'both' | undefined;
  /** Default: all keys. */
  readonly range?: SourceRange | undefined;
  /** Default: the current revision. */
  readonly revision?: number | undefined;
  /** Whether the user has asked for the present keys. Default: whether there is no `revision`. */
  readonly isPresent?: boolean | undefined;
  /** Is told if a compaction has kept some keys from being searched as they were at the revision. */
  readonly onLoss?: ((text: string) => void) | undefined;
  /**
   * If set, searches not only the current values, but every version that the source still has and
   * that was written between the revision `from` and `revision`.
   */
  readonly history?: { readonly from?: number | undefined } | undefined;
  readonly decoding?: DecodeOptions | undefined;
  /** Limits the search to some keys or versions. */
  readonly isWanted?: ((keyValue: KeyValue) => boolean) | undefined;
  /**
   * Whether the hidden contents of Secrets stay unsearched. Otherwise a match in them is reported
   * without its line, which still lets whoever chooses the patterns guess them.
   */
  readonly skipsSecrets?: boolean | undefined;
  /**
   * Returns a value as the caller shows it, such as indented. A value that does not match is also
   * searched in that text, which must hide what `decoding` hides.
   */
  readonly layoutOf?: ((keyValue: KeyValue) => string | undefined) | undefined;
  /** Is told about each value whose contents are not searched. */
  readonly onUnsearched?: ((value: UnsearchedValue) => void) | undefined;
}

export interface UnsearchedValue {
  readonly reason: 'secret' | 'encrypted';
  readonly keyValue: KeyValue;
  /** Why it was not decrypted. */
  readonly detail?: string | undefined;
}

interface ValueText {
  /** The lines that may be printed. */
  readonly shown: string;
  /** All that is searched, if that is more. */
  readonly whole?: string;
}

interface MatchedLine {
  /** Counts from 1. */
  readonly number: number;
  /**
   * The line, with its control characters not yet escaped. For a Kubernetes object it is one field,
   * such as `spec.replicas: 3`.
   */
  readonly text: string;
}

export interface SearchMatch {
  readonly keyValue: Omit<KeyValue, 'value'>;
  readonly inKey: boolean;
  readonly lines: readonly MatchedLine[];
  /** The number of further lines that match. */
  readonly moreLines: number;
}

type Batch = { readonly keyValues: readonly KeyValue[]; readonly total: number };

/**
 * Yields the keys that match a pattern, in batches. They are sorted by key. In a search of the
 * history, the versions after the last compaction follow in the order of their revisions.
 * @throws ToolError for a pattern that is invalid or too slow, and the errors of the source
 */
export async function* searchKeys(
  source: KeySource,
  options: SearchOptions,
): AsyncGenerator<SearchMatch[]> {
  const { within = 'both', isWanted, skipsSecrets = false, signal, onProgress } = options;
  const pattern = compilePattern(options);
  const layoutOf = DEPENDS_ON_LAYOUT.test(pattern.source) ? options.layoutOf : undefined;
  const mayMatchInLayout = layoutFilter(pattern);
  const filter =
    within === 'keys'
      ? undefined
      : searchFilter(pattern, {
          searchesKeys: within === 'both',
          keepsSecrets: skipsSecrets,
          ignoresLayout: layoutOf !== undefined,
        });
  // `isWanted` must see every key, because it notes whether anything is selected.
  const batches = versionsOf(source, options, isWanted ? undefined : filter);
  const isCandidate = (each: KeyValue): boolean =>
    (isWanted?.(each) ?? true) && (filter?.(each.key, each.value) ?? true);
  const progress = { step: 'searching', done: 0, total: 0, isLast: false };
  const matchOf = ([keyValue, text]: readonly [KeyValue, ValueText | undefined]):
    | SearchMatch
    | undefined => {
    pattern.lastIndex = 0;
    const inKey = within !== 'values' && pattern.test(keyValue.key.toString());
    const found = text && shownMatches(pattern, text);
    if (!inKey && found === undefined) return undefined;
    const { value: _, ...withoutValue } = keyValue;
    return { keyValue: withoutValue, inKey, lines: [], moreLines: 0, ...found };
  };
  signal?.throwIfAborted();
  try {
    for await (const { keyValues, total } of readAhead(batches)) {
      signal?.throwIfAborted();
      const texts = keyValues
        .filter(isCandidate)
        .map((each) => [each, within === 'keys' ? undefined : textOf(each, options)] as const);
      const matches = matchAll(texts, matchOf, ([{ key }]) => shownKey(key));
      if (layoutOf !== undefined) {
        // Laying out is slow, so it is done for few values, and outside of the pattern's time limit.
        const others = texts.map(([each, text], at) => {
          const isLeft =
            !matches[at] &&
            text !== undefined &&
            (mayMatchInLayout(text.shown) || unescapedForms(text.shown).some(mayMatchInLayout));
          const shown = isLeft ? layoutOf(each) : undefined;
          return [each, shown === undefined ? undefined : { shown }] as const;
        });
        for (const [at, match] of matchAll(others, matchOf, ([{ key }]) => shownKey(key)).entries())
          matches[at] ??= match;
      }
      Object.assign(progress, { done: progress.done + keyValues.length, total });
      onProgress?.({ ...progress });
      const found = matches.filter((match) => match !== undefined);
      if (found.length > 0) yield found;
    }
  } finally {
    onProgress?.({ ...progress, isLast: true });
  }
}

/** Asks for the next batch before it yields one, so that a server works during the matching. */
async function* readAhead(batches: AsyncGenerator<Batch>): AsyncGenerator<Batch> {
  try {
    for (let next = batches.next(); ;) {
      const { done, value } = await next;
      if (done) return;
      next = batches.next();
      // Avoid an unhandled rejection. The next round of the loop awaits this promise and gets its
      // error. If the caller stops before that, the error does not matter.
      next.catch(() => {});
      // Give the event loop a turn to send the request, before the matching blocks the thread.
      await setImmediate();
      yield value;
    }
  } finally {
    await batches.return(undefined);
  }
}

/** @param filter lets a source leave out the versions that it refuses */
async function* versionsOf(
  source: KeySource,
  options: SearchOptions,
  filter: BytesFilter | undefined,
): AsyncGenerator<Batch> {
  const {
    range = ALL_KEYS,
    revision,
    history,
    within,
    isPresent = revision === undefined,
  } = options;
  const keysOnly = within === 'keys' && options.isWanted === undefined;
  if (history === undefined) {
    const request = { range, revision, keysOnly, filter, acceptsNewer: isPresent };
    const state = new LastingState(source, request);
    yield* state.pages();
    if (state.loss !== undefined) options.onLoss?.(state.loss);
    return;
  }
  await reachBack(source, history.from);
  const { current, compacted } = await source.revisions();
  const [from, to] = [history.from ?? 0, Math.min(revision ?? current, current)];
  if (compacted > 0 && from <= compacted) {
    // A compaction keeps the version that each key had at that revision.
    for await (const page of narrowPages(source, {
      range,
      revision: compacted,
      keysOnly,
      filter,
    })) {
      const keyValues = page.keyValues.filter(
        ({ modRevision }) => modRevision >= from && modRevision <= to,
      );
      yield { keyValues, total: 0 };
    }
  }
  const request = { range, from: Math.max(from, compacted + 1), to, acceptsLoss: true, filter };
  for await (const changes of source.changes(request)) {
    const keyValues = changes.flatMap(({ isDelete, keyValue }) => (isDelete ? [] : keyValue));
    yield { keyValues, total: 0 };
  }
}

/** Returns the text in which a value is searched. `search-filter.ts` relies on how it is made. */
function textOf(keyValue: KeyValue, options: SearchOptions): ValueText | undefined {
  const { key, value } = keyValue;
  const { decoding = {}, skipsSecrets, onUnsearched } = options;
  const decoded = shownContent(key, value, decoding);
  if (Buffer.isBuffer(decoded)) return { shown: decoded.toString() };
  if (decoded.storage === 'encrypted')
    return void onUnsearched?.({ reason: 'encrypted', keyValue, detail: decoded.notDecrypted });
  const isHidden = isSecret(key, decoded) && !decoding.showSecrets;
  const shown = fieldLines(decoded, !isHidden);
  if (isHidden && skipsSecrets) {
    onUnsearched?.({ reason: 'secret', keyValue });
    return { shown };
  }
  const open = isHidden ? decodeValue(key, value, { ...decoding, showSecrets: true }) : undefined;
  const fields = open && fieldLines(open, true);
  // The bytes after the damage are in no field.
  if (decoded.damage !== undefined) return { shown, whole: `${fields ?? shown}\n${value}` };
  return fields === undefined ? { shown } : { shown, whole: fields };
}

function fieldLines({ kind, object }: DecodedValue, hasContents: boolean): string {
  const lines: string[] = [];
  for (const [name, member] of Object.entries(object)) {
    const isBase64 = name === 'binaryData' || (name === 'data' && kind === 'Secret' && hasContents);
    addFields(lines, name, member, isBase64);
  }
  return lines.join('\n');
}

/**
 * Adds a line `path: value` for each field. The object is not simply printed as YAML, which folds
 * long texts, so that a phrase could be split over two lines and not be found.
 */
function addFields(lines: string[], path: string, value: PlainValue, isBase64: boolean): void {
  if (typeof value === 'string') {
    const text = (isBase64 && unescapedText(Buffer.from(value, 'base64'))) || value;
    for (const line of text.replace(/\n$/, '').split('\n')) lines.push(`${path}: ${line}`);
  } else if (isPlainList(value) && value.length > 0) {
    for (const [at, item] of value.entries()) addFields(lines, `${path}[${at}]`, item, isBase64);
  } else if (isPlainObject(value) && Object.keys(value).length > 0) {
    for (const [name, member] of Object.entries(value)) {
      // `fieldsV1` of the managed fields repeats the names of all other fields, so it would match
      // too.
      if (name !== 'fieldsV1') addFields(lines, `${path}.${name}`, member, isBase64);
    }
  } else lines.push(`${path}: ${plainJson(value)}`);
}

/** A value that matches only where it is not shown has no lines. */
function shownMatches(
  pattern: RegExp,
  { shown, whole }: ValueText,
): ReturnType<typeof matchedLines> {
  if (whole === undefined) return matchedLines(pattern, shown);
  if (matchedLines(pattern, whole) === undefined) return undefined;
  return matchedLines(pattern, shown) ?? { lines: [], moreLines: 0 };
}

function matchedLines(
  pattern: RegExp,
  text: string,
): Pick<SearchMatch, 'lines' | 'moreLines'> | undefined {
  const found = [...linesWith(pattern, text)];
  if (text.includes('\\')) {
    const matched = new Set(found.map(({ number }) => number));
    for (const [at, line] of text.split('\n').entries()) {
      if (!line.includes('\\') || matched.has(at + 1)) continue;
      const [first] = unescapedForms(line).flatMap((form) => linesWith(pattern, form));
      if (first !== undefined) found.push({ ...first, number: at + 1 });
    }
    found.sort((a, b) => a.number - b.number);
  }
  if (found.length === 0) return undefined;
  return { lines: found.slice(0, MAX_LINES), moreLines: Math.max(0, found.length - MAX_LINES) };
}

/** Yields the lines in which a match begins. */
function* linesWith(pattern: RegExp, text: string): Generator<MatchedLine> {
  pattern.lastIndex = 0;
  let match = pattern.exec(text);
  let [number, start] = [1, 0];
  while (match !== null) {
    let end = text.indexOf('\n', start);
    for (; end >= 0 && end < match.index; end = text.indexOf('\n', start), number++)
      start = end + 1;
    if (end < 0) end = text.length;
    yield { number, text: excerpt(text.slice(start, end), match.index - start) };
    pattern.lastIndex = end + 1;
    match = end + 1 < text.length ? pattern.exec(text) : null;
  }
}

function excerpt(line: string, index: number): string {
  if (line.length <= LINE_CHARACTERS) return line;
  const start = Math.max(0, Math.min(index - LINE_CHARACTERS / 4, line.length - LINE_CHARACTERS));
  const end = start + LINE_CHARACTERS;
  return `${start > 0 ? '…' : ''}${line.slice(start, end)}${end < line.length ? '…' : ''}`;
}
