import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { LastingState } from './lasting-state.js';
import type { KeySource, SourceRange } from './source.js';

/*
 * A proxy with a namespace shows a cluster's keys without a prefix, and no request tells which. So
 * two ranges at two addresses can be the same keys, although their names do not overlap.
 */

interface Listing {
  readonly source: Pick<KeySource, 'page'>;
  readonly range: SourceRange;
}

/**
 * Whether two prefixes seem to have a key in common. A cluster and a restored copy of it look the
 * same, so the caller also has to find out whether the addresses are of one cluster.
 */
export async function showSameKeys(one: Listing, other: Listing): Promise<boolean> {
  const [first, otherFirst] = [await firstKey(one), await firstKey(other)];
  if (first === undefined || otherFirst === undefined) return false;
  // Of two prefixes that overlap, one lies within the other, and so does its first key.
  return (await hasTwin(other, first)) || hasTwin(one, otherFirst);
}

async function firstKey({ source, range }: Listing): Promise<KeyValue | undefined> {
  for await (const { keyValues } of new LastingState(source, { range, keysOnly: true }).pages())
    if (keyValues.length > 0) return keyValues[0];
  return undefined;
}

/** The revision of a key's creation is the only mark that a busy key keeps. */
async function hasTwin({ source, range }: Listing, known: KeyValue): Promise<boolean> {
  const isTwin = ({ key, createRevision }: KeyValue): boolean =>
    createRevision === known.createRevision &&
    (endsWith(key, known.key) || endsWith(known.key, key));
  for await (const { keyValues } of new LastingState(source, { range, keysOnly: true }).pages())
    if (keyValues.some(isTwin)) return true;
  return false;
}

function endsWith(key: Buffer, end: Buffer): boolean {
  return key.subarray(-end.length).equals(end);
}
