import { EMPTY_BYTES, keyBytes, keyText } from '../../base/bytes.js';
import { directoryOf, listLevel, subdirectoryOf } from '../../tools/read/list-level.js';
import { read } from '../../tools/read/read.js';
import { searchQuestion } from '../../tools/read/search-question.js';
import { requireKnownKey } from '../../tools/sources/gaps.js';
import { keyAt, prefixRange } from '../../tools/sources/source.js';
import { leaseId } from '../output/go-text.js';
import type { DeletedKeys, KeyState, Level, SearchResult } from './page/api.js';
import type { Query } from './page/query.js';
import { revisionOf, type ShownSource } from './shown-source.js';
import { searchedText, shownValue } from './value-text.js';

/*
 * Answers the page's requests for the view Keys: one level of the tree of keys, the deleted keys of
 * that level, a search, and the value of one key.
 */

const LEVEL_ENTRIES = 200;
const MAX_DELETED_ENTRIES = 1000;
const MAX_MATCHES = 200;
const MATCH_LINES = 3;

/** Lists one page of the keys and directories below a prefix. */
export async function level(
  source: ShownSource,
  query: Query,
  signal: AbortSignal,
): Promise<Level> {
  const { revision, entries, next } = await listLevel(source.keys, {
    prefix: source.within(query.prefix),
    separator: source.separator,
    revision: revisionOf(query.rev),
    from: query.from,
    limit: LEVEL_ENTRIES,
    signal,
  });
  const shown = entries.map(({ lease: _lease, modRevision: _revision, ...entry }) => entry);
  return { revision, entries: shown, next };
}

/**
 * Lists the keys below a prefix whose last change was a deletion. They are grouped as `ls` groups
 * keys: the deleted keys of one subdirectory become one entry, with their number.
 */
export async function deletedKeys(
  source: ShownSource,
  query: Query,
  signal: AbortSignal,
): Promise<DeletedKeys> {
  const prefix = source.within(query.prefix);
  const span = await source.span({ from: query.from, to: query.rev }, signal);
  const { from, changes } = await source.index.read(prefix, span, signal);
  const deleted = new Set<string>();
  for (const { key, isDelete } of changes) {
    if (isDelete) deleted.add(key);
    else deleted.delete(key);
  }
  const entries = new Map<string, DeletedKeys['entries'][number]>();
  const parent = directoryOf(prefix, source.separator);
  for (const key of deleted) {
    const directory = subdirectoryOf(key, parent, source.separator);
    const [name, isDirectory] = [directory ?? key, directory !== undefined];
    entries.set(name, { name, isDirectory, keys: (entries.get(name)?.keys ?? 0) + 1 });
  }
  const shown = [...entries.values()].slice(-MAX_DELETED_ENTRIES);
  return { since: from, entries: shown, more: entries.size - shown.length };
}

export async function search(
  source: ShownSource,
  query: Query,
  signal: AbortSignal,
): Promise<SearchResult> {
  const revision = revisionOf(query.rev);
  const question = searchQuestion({
    pattern: keyBytes(query.q ?? '').toString(),
    isLiteral: query.regexp === undefined,
    ignoresCase: query.regexp === undefined,
    range: prefixRange(keyBytes(source.prefix)),
    wanted: { state: { revision } },
    searchesHistory: query.past !== undefined,
    decoding: source.decoding,
    // Anybody with the URL chooses the pattern.
    skipsSecrets: true,
    layoutOf: (keyValue) => searchedText(keyValue, source.decoding),
    literalHint: 'Turn off "Regular expression" to search for plain text.',
    encryptedHint: '"etcdkit ui --encryption-provider-config FILE" decrypts them',
    signal,
  });
  const matches: SearchResult['matches'][number][] = [];
  const reading = read([source.keys], question);
  for await (const batch of reading) {
    for (const { keyValue, lines } of batch) {
      if (matches.length === MAX_MATCHES) return { matches, hasMore: true, notes: [] };
      const texts = lines.slice(0, MATCH_LINES).map(({ text }) => text.trim());
      matches.push({ key: keyText(keyValue.key), revision: keyValue.modRevision, lines: texts });
    }
  }
  // The source's own shortfalls, such as a damaged file, are shown at the top of the page.
  const notes = (await reading.result()).completeness.shortfalls
    .filter(({ kind }) => ['lost-changes', 'left-out', 'unread'].includes(kind))
    .map(({ text, hint }) => (hint === undefined ? text : `${text}; ${hint}`));
  return { matches, hasMore: false, notes };
}

export async function keyState(source: ShownSource, query: Query): Promise<KeyState> {
  const wanted = revisionOf(query.rev);
  const { compacted } = await source.revisions();
  const key = keyBytes(source.within(query.key));
  // The wanted revision may be compacted. If the key was not changed between it and the compaction,
  // the value that the compaction has kept is still the right one.
  const kept =
    wanted !== undefined && wanted < compacted && (await keyAt(source.keys, key, compacted));
  if (wanted !== undefined)
    await requireKnownKey(source.keys, { key, rangeEnd: EMPTY_BYTES }, wanted);
  const found = kept && kept.modRevision <= wanted ? kept : await keyAt(source.keys, key, wanted);
  if (found === undefined) return { value: undefined };
  const { version, createRevision, modRevision } = found;
  const lease = found.lease === 0n ? undefined : leaseId(found.lease);
  const facts = { bytes: found.value.length, version, createRevision, modRevision, lease };
  const options = { ...source.decoding, hidesBookkeeping: query.routine === undefined };
  return { value: { ...shownValue(found, options), ...facts } };
}
