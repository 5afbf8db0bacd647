import { quoteGo } from '../../../base/go-format.js';
import type { KeyPair } from '../../../base/key-join.js';
import { pause } from '../../../base/platform/time/pause.js';
import { searchChange } from '../../../client/feed/change-search.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { decodeCheckpoint } from './checkpoint-format.js';
import { isRefusal, MirrorError } from './errors.js';
import { mirroredPairs, type Sides } from './sides.js';

/*
 * `make-mirror --verify`: lists the keys that differ between the source and the destination. It
 * also works while a mirror is running and both clusters keep changing, by choosing a revision of
 * each that should be equal.
 */

/**
 * Interval at which a running mirror's checkpoint is read while waiting for that mirror to catch
 * up. The checkpoint is the key in the destination that records how far the mirror has come.
 */
const POLL_MILLIS = 100;

/** A revision of the source, and the revision of the destination that should be equal to it. */
export interface ComparedRevisions {
  readonly source: number;
  readonly destination: number;
}

/** How a key of the destination differs from the source. */
export type MismatchKind = 'missing' | 'extra' | 'value' | 'lease';

export interface MirrorComparison {
  readonly counts: Readonly<Record<MismatchKind | 'equal', number>>;
}

/**
 * Compares keys, values and, if leases are copied, their ids.
 * @param report gets each key that differs, under its name in the destination
 * @throws MirrorError
 */
export async function verifyMirror(
  sides: Sides,
  revisions: ComparedRevisions,
  report: (kind: MismatchKind, key: Buffer) => Promise<void>,
): Promise<MirrorComparison> {
  const counts = { equal: 0, missing: 0, extra: 0, value: 0, lease: 0 };
  const pairs = mirroredPairs(sides, revisions.source, revisions.destination);
  for await (const pair of pairs) {
    const kind = mismatchOf(pair);
    counts[kind ?? 'equal']++;
    if (kind !== undefined) await report(kind, pair.key);
  }
  return { counts };
}

/** Says how a key of the destination differs from the source; undefined if it does not. */
function mismatchOf(pair: KeyPair<KeyValue>): MismatchKind | undefined {
  if (pair.kind === 'equal') return undefined;
  if (pair.kind === 'changed') return pair.differsIn === 'value' ? 'value' : 'lease';
  return pair.kind === 'added' ? 'extra' : 'missing';
}

/**
 * Chooses the revisions to compare. For the source, that is at least the revision it has when this
 * function is called. So if a mirror has stopped, the changes that it has missed show up as
 * differences. A running mirror is always a little behind, so this waits until its checkpoint has
 * reached that revision. The checkpoint then says which revision of the source the destination is a
 * copy of.
 * @throws MirrorError
 */
export async function comparableRevisions(sides: Sides): Promise<ComparedRevisions> {
  const { source, destination, keys, checkpointKey: key } = sides;
  const { clock, timeoutMillis } = source.options;
  const { revision: start } = await source.header(keys.range.key);
  if (key === undefined) {
    const { revision } = await destination.header(keys.destinationRange.key);
    return { source: start, destination: revision };
  }
  let seen = { modRevision: 0, millis: 0, isSearched: false };
  for (;;) {
    const { header, kvs } = await destination.range({ key });
    const [stored] = kvs;
    if (stored === undefined) throw new MirrorError(`there is no checkpoint ${quoteGo(key)}`);
    const { revision, state } = decodeCheckpoint(sides, key, stored.value);
    const chosen = { source: start, destination: header?.revision ?? 0 };
    if (state === 'exact' && revision >= start) {
      // If the source was restored from a backup, it may not have reached the checkpoint's
      // revision. Its current revision is compared then.
      const { revision: current } = await source.header(keys.range.key);
      return { ...chosen, source: Math.min(revision, current) };
    }
    if (stored.modRevision !== seen.modRevision) {
      // The checkpoint has moved, so the mirror is catching up. Keep waiting.
      seen = {
        modRevision: stored.modRevision,
        millis: clock.monotonicMillis(),
        isSearched: false,
      };
    } else if (clock.monotonicMillis() - seen.millis >= timeoutMillis) {
      // The mirror seems to have stopped. Compare what there is.
      return chosen;
    } else if (state === 'exact' && !seen.isSearched) {
      // The checkpoint may stand still only because the source has changed none of the mirrored
      // keys. There is then nothing to wait for.
      seen.isSearched = true;
      if (await isUnchanged(sides, revision, start)) return chosen;
    }
    await pause(POLL_MILLIS, source.options);
  }
}

/** Whether it is certain that the source has changed none of the keys between two revisions. */
async function isUnchanged({ source, keys }: Sides, after: number, revision: number) {
  try {
    const found = await source.call(({ caller }, options) =>
      searchChange({ caller, callOptions: () => options, range: keys.range, after, revision }),
    );
    return found === 'unchanged';
  } catch (error) {
    if (isRefusal(error, 'Compacted')) return false;
    throw error;
  }
}
