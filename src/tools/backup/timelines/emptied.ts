import { keyOf, leaseOf, versionOf } from '../../../protocol/proto/hot/key-value.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { withoutDoubtful } from '../doubt.js';
import { readableKeys } from '../manifest.js';
import { type Chain, furthestOf } from '../segments/chain.js';
import { readHistory } from '../segments/history.js';
import { isEmptySegment } from '../segments/segment.js';
import { SegmentReader } from '../segments/segment-store.js';
import { restorableChains, type StoreTimeline } from '../timelines.js';
import { type StoreReading, unlessUnreadable } from './stored-rows.js';

/*
 * Finds out whether a timeline ends without keys because all were deleted. Unlike a reset
 * (`reset.ts`), that begins no timeline, and may show only in the stored changes.
 */

/** The changes of at most this many backups are searched for the last state with data. */
const MAX_SEARCHED_CHAINS = 2;

export interface Emptied {
  /** The chain whose last state has no keys. */
  readonly newest: Chain;
  /** The chain that has the last known state with data, and the revision of that state. */
  readonly before: Chain;
  readonly revision: number;
}

interface KeyCount {
  /** The number of keys in the chain's last state. */
  readonly keys: number;
  /** The last revision that has put a key without a lease. Leased keys are meant to go. */
  readonly lastPut: number | undefined;
}

/**
 * Returns undefined if the last state has keys, if no earlier one had any, or if the operator has
 * accepted the deletion. So it does if the last changes cannot be read: whoever needs them reports
 * that.
 */
export async function findEmptied(
  timeline: StoreTimeline,
  reading: StoreReading,
): Promise<Emptied | undefined> {
  const chains = withoutDoubtful(restorableChains(timeline));
  const newest = furthestOf(chains);
  if (newest === undefined || (await unlessUnreadable(endsWithKey(newest, reading))))
    return undefined;
  const own = await unlessUnreadable(countKeys(newest, reading));
  if (own?.keys !== 0) return undefined;
  let searched = 0;
  for (const before of [newest, ...chains.filter((chain) => chain !== newest).reverse()]) {
    const { manifest, end } = before;
    const isSearched = end.revision > manifest.revision && searched++ < MAX_SEARCHED_CHAINS;
    const count =
      before === newest ? own : isSearched && (await unlessUnreadable(countKeys(before, reading)));
    const lastPut = count ? count.lastPut : undefined;
    if (lastPut === undefined && readableKeys(manifest) === 0) continue;
    const revision = lastPut ?? manifest.revision;
    const isAccepted = timeline.chains.some((at) => (at.manifest.accepted_empty ?? 0) >= revision);
    return isAccepted ? undefined : { newest, before, revision };
  }
  return undefined;
}

/** Whether the last segment alone shows a key that exists. That spares most stores the count. */
async function endsWithKey(chain: Chain, { store, keys }: StoreReading): Promise<boolean> {
  const last = chain.segments.findLast((segment) => !isEmptySegment(segment));
  if (last === undefined) return false;
  const existing = new Set<string>();
  for (const record of (
    await new SegmentReader(store, chain.manifest, keys).read(last)
  ).records()) {
    if (record.kind !== 'key') continue;
    const key = keyOf(record.row[1]).toString('latin1');
    if (isTombstoneKey(record.row[0])) existing.delete(key);
    else existing.add(key);
  }
  return existing.size > 0;
}

/** Needs no snapshot: etcd stores a deletion only of a key that exists, and a new key has version 1. */
async function countKeys(
  { manifest, segments }: Chain,
  { store, keys: decryptionKeys, signal }: StoreReading,
): Promise<KeyCount> {
  const reader = new SegmentReader(store, manifest, decryptionKeys);
  let keys = readableKeys(manifest);
  let lastPut: number | undefined;
  for await (const records of readHistory(reader, manifest, segments)) {
    signal?.throwIfAborted();
    for (const record of records) {
      if (record.kind !== 'key') continue;
      const [revision, value] = record.row;
      if (isTombstoneKey(revision)) {
        keys--;
        continue;
      }
      if (versionOf(value) === 1) keys++;
      if (leaseOf(value) === 0n) lastPut = mainRevisionOf(revision);
    }
  }
  return { keys, lastPut };
}
