import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import {
  differenceOf,
  type Equality,
  joinKeys,
  type KeyDifference,
  type KeyPair,
} from '../../base/key-join.js';
import { FROM_KEY_END } from '../../base/key-range.js';
import { ToolError } from '../../base/tool-error.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { extendTo, isRunning, sourceAt } from './abilities.js';
import { GapError, gapAround } from './gaps.js';
import { RangeProbe } from './range-probe.js';
import {
  eachKey,
  type KeySource,
  keysAt,
  PAGE_BYTES,
  type SourceRange,
  withValues,
} from './source.js';

/*
 * Compares two states, of one source or of two, as `diff` does. Both are listed in key order. For
 * two states of one cluster, only the values of the keys that have changed are fetched.
 */

/** Maximum number of differences in a batch. */
const BATCH_KEYS = 1_000;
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
  // A log says that a key may be missing only if it is listed, not if it is looked up.
  const listed = isOneCluster || range.rangeEnd.length > 0 ? range : rangeOfOne(range.key);
  const keysOf = ({ source, revision }: SourceState): AsyncIterable<KeyValue> =>
    eachKey(new RangeProbe(source, listed), { range: listed, revision, keysOnly: isOneCluster });
  // Without the values, only the revisions can show that a key is unchanged.
  const pairs = joinKeys(keysOf(before), keysOf(after), isOneCluster ? 'revisions' : equality);
  for await (const batch of inBatches(pairs, isOneCluster ? BATCH_UNKNOWN : BATCH_KEYS, signal)) {
    const found = isOneCluster ? await withContents(batch, before, after) : batch;
    // A key may have been changed, and then have got its old content back.
    yield found.filter(
      (each) => !each.before || !each.after || differenceOf(each.before, each.after, equality),
    );
  }
}

function rangeOfOne(key: Buffer): SourceRange {
  return { key, rangeEnd: Buffer.concat([key, FROM_KEY_END]) };
}

/** Yields the pairs that differ. The last batch may be empty. */
async function* inBatches(
  pairs: AsyncIterable<KeyPair<KeyValue>>,
  batchKeys: number,
  signal: AbortSignal | undefined,
): AsyncGenerator<ContentDifference[]> {
  let [batch, bytes] = [[] as ContentDifference[], 0];
  for await (const { kind, key, before, after } of pairs) {
    signal?.throwIfAborted();
    if (kind === 'equal') continue;
    batch.push({ kind, key, before, after });
    bytes += (before?.value.length ?? 0) + (after?.value.length ?? 0);
    if (batch.length < batchKeys && bytes < PAGE_BYTES) continue;
    yield batch;
    [batch, bytes] = [[], 0];
  }
  yield batch;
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
  const [earlier, later] = states;
  const lookups = keys.map((key) => ({ key: keyBytes(key), revision: earlier.revision }));
  for await (const olds of keysAt(earlier.source, lookups)) {
    const again = olds.map(([{ key }, before]) => ({ key, revision: later.revision, before }));
    for await (const found of keysAt(later.source, again)) {
      signal?.throwIfAborted();
      yield found.flatMap(([{ key, before }, after]): ContentDifference[] => {
        const differs = before && after ? differenceOf(before, after, equality) : (before ?? after);
        const kind = before && after ? 'changed' : before ? 'removed' : 'added';
        return differs ? [{ kind, key, before, after }] : [];
      });
    }
  }
}

async function withContents(
  found: readonly ContentDifference[],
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
    key,
    before: old.get(keyText(key)),
    after: current.get(keyText(key)),
  }));
}

async function contentsOf(
  { source, revision }: SourceState,
  listed: readonly KeyValue[],
): Promise<Map<KeyText, KeyValue>> {
  const contents = new Map<KeyText, KeyValue>();
  for await (const keyValues of withValues(source, listed, revision))
    for (const keyValue of keyValues) contents.set(keyText(keyValue.key), keyValue);
  return contents;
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
