import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { differenceOf, type Equality, joinKeys, type KeyDifference } from '../../base/key-join.js';
import { ToolError } from '../../base/tool-error.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { LiveEntry } from '../files/keys/live-entries.js';
import { extendTo, isRunning, sourceAt } from './abilities.js';
import { summaryOf } from './entry-summary.js';
import { GapError, gapAround } from './gaps.js';
import { type KeySource, keyAt, keyPages, type SourceRange } from './source.js';

/*
 * Compares two states, of one source or of two, as `diff` does. Both are listed in key order with
 * hashes in place of values, and only the values of the keys that differ are fetched.
 */

/** Maximum number of keys and bytes in a batch of differences whose values are fetched together. */
const BATCH_KEYS = 1_000;
const BATCH_BYTES = 4 * 1024 * 1024;
/** Number of differences fetched together if the sizes of their values are not known. */
const BATCH_UNKNOWN = 16;
/** From this many keys on, a cluster's changes tell which to compare, if at most this share. */
const LARGE_RANGE_KEYS = 5000;
const MAX_TOUCHED_SHARE = 0.5;

/** The keys of a source at one revision. */
export interface SourceState {
  readonly source: KeySource;
  readonly revision: number;
}

/** A key that differs between two states: added, removed or changed. */
export interface ContentDifference {
  readonly kind: KeyDifference<KeyValue>['kind'];
  readonly key: Buffer;
  /** Undefined if the key was added. */
  readonly before: KeyValue | undefined;
  /** Undefined if the key was removed. */
  readonly after: KeyValue | undefined;
}

/**
 * Yields the keys that differ between two states, together with both values. The
 * keys come in batches, in key order. Two revisions of a cluster are compared without reading the
 * values of keys that did not change.
 */
export async function* sourceDifferences(
  before: SourceState,
  after: SourceState,
  range: SourceRange,
  equality: Equality = 'lease',
  signal?: AbortSignal,
): AsyncGenerator<ContentDifference[]> {
  const isOneCluster = before.source === after.source && before.source.kind === 'cluster';
  const touched = isOneCluster ? await fewTouchedKeys(before, after, range) : undefined;
  if (touched !== undefined)
    return yield* differencesAmong(touched, [before, after], equality, signal);
  const entriesOf = ({ source, revision }: SourceState): AsyncIterable<LiveEntry> =>
    isOneCluster ? entriesByRevision(source, range, revision) : source.summaries(range, revision);
  const batchKeys = isOneCluster ? BATCH_UNKNOWN : BATCH_KEYS;
  let waiting: KeyDifference<LiveEntry>[] = [];
  let bytes = 0;
  const fetch = async (): Promise<ContentDifference[]> => {
    const found = await withContents(waiting, before, after);
    waiting = [];
    bytes = 0;
    // A key may have been changed, and then have got its old content back.
    return found.filter(
      (each) => !each.before || !each.after || differenceOf(each.before, each.after, equality),
    );
  };
  for await (const pair of joinKeys(entriesOf(before), entriesOf(after), equality)) {
    signal?.throwIfAborted();
    if (pair.kind === 'equal') continue;
    waiting.push(pair);
    bytes += (pair.before?.valueBytes ?? 0) + (pair.after?.valueBytes ?? 0);
    if (waiting.length === batchKeys || bytes >= BATCH_BYTES) yield await fetch();
  }
  yield await fetch();
}

/**
 * Returns the keys that have changed between two recent states of a running cluster, in order, if they
 * are a small part of a large range. etcd before 3.7 would load all values to list that.
 */
async function fewTouchedKeys(
  before: SourceState,
  after: SourceState,
  range: SourceRange,
): Promise<KeyText[] | undefined> {
  const from = Math.min(before.revision, after.revision) + 1;
  const to = Math.max(before.revision, after.revision);
  const cluster = await sourceAt(before.source, from - 1);
  if (!isRunning(cluster)) return undefined;
  const count = await cluster.count(range, to);
  if (count < LARGE_RANGE_KEYS || (await cluster.isCostly(range, { from, to }))) return undefined;
  const keys = new Set<KeyText>();
  for await (const changes of cluster.changes({ range, from, to })) {
    for (const { keyValue } of changes) keys.add(keyText(keyValue.key));
    if (keys.size > count * MAX_TOUCHED_SHARE) return undefined;
  }
  return [...keys].sort();
}

async function* differencesAmong(
  keys: readonly KeyText[],
  states: readonly [SourceState, SourceState],
  equality: Equality,
  signal: AbortSignal | undefined,
): AsyncGenerator<ContentDifference[]> {
  const compare = async (text: KeyText): Promise<ContentDifference[]> => {
    const key = keyBytes(text);
    const reads = states.map(({ source, revision }) => keyAt(source, key, revision));
    const [before, after] = await Promise.all(reads);
    const differs = before && after ? differenceOf(before, after, equality) : (before ?? after);
    const kind = before && after ? 'changed' : before ? 'removed' : 'added';
    return differs ? [{ kind, key, before, after }] : [];
  };
  for (let at = 0; at < keys.length; at += BATCH_UNKNOWN) {
    signal?.throwIfAborted();
    yield (await Promise.all(keys.slice(at, at + BATCH_UNKNOWN).map(compare))).flat();
  }
}

/**
 * Yields entries that have the key's mod_revision in place of a hash of its value. An unchanged key
 * has the same mod_revision in both states.
 */
async function* entriesByRevision(
  source: KeySource,
  range: SourceRange,
  revision: number,
): AsyncGenerator<LiveEntry> {
  for await (const { keyValues } of keyPages(source, { range, revision, keysOnly: true })) {
    for (const keyValue of keyValues) yield summaryOf(keyValue, String(keyValue.modRevision));
  }
}

async function withContents(
  found: readonly KeyDifference<LiveEntry>[],
  before: SourceState,
  after: SourceState,
): Promise<ContentDifference[]> {
  const old = await contentsOf(
    before,
    found.flatMap((each) => each.before ?? []),
  );
  const current = await contentsOf(
    after,
    found.flatMap((each) => each.after ?? []),
  );
  return found.map(({ kind, key }) => ({
    kind,
    key: keyBytes(key),
    before: old.get(key),
    after: current.get(key),
  }));
}

async function contentsOf(
  { source, revision }: SourceState,
  entries: readonly LiveEntry[],
): Promise<Map<KeyText, KeyValue>> {
  const keyValues = await source.fetch(entries, revision);
  return new Map(keyValues.map((keyValue) => [keyText(keyValue.key), keyValue]));
}

/**
 * Returns the state of a source at revision `wanted`, which defaults to the current revision.
 * @throws ToolError if the revision cannot be read
 */
export async function stateOf(source: KeySource, wanted: number | undefined): Promise<SourceState> {
  if (wanted !== undefined) await extendTo(source, wanted);
  const revisions = await source.revisions();
  const { current, compacted } = revisions;
  const revision = wanted ?? current;
  const gap = gapAround(revisions, revision);
  if (gap !== undefined) throw new GapError(revision, gap);
  if (revision >= compacted && revision <= current) return { source, revision };
  const reason =
    revision > current
      ? `revision ${revision} does not exist yet; the current one is ${current}`
      : `revision ${revision} is compacted; the oldest one left is ${compacted}`;
  const isGone = revision < compacted && source.kind === 'cluster';
  throw new ToolError('failed', `${source.name}: ${reason}`, {
    hint: isGone
      ? 'a snapshot may have it: name its file, backups or a data directory with --from'
      : undefined,
  });
}
