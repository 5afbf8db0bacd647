import { joinKeys } from '../../base/key-join.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { BITMAPS } from '../kubernetes/objects/allocation-bitmap.js';
import { RegistryWrites } from '../kubernetes/objects/registry-writes.js';
import { type ObjectRestoreOptions, planRange } from '../kubernetes/objects/restore-objects.js';
import { RangeProbe } from '../sources/range-probe.js';
import { eachKey, type KeySource, type SourceRange } from '../sources/source.js';
import type { SourceState } from '../sources/source-diff.js';
import type { PlanBatch, WritePlan, Writer } from './apply-plan.js';
import { inBatches, type StatePair, stepToState } from './state-steps.js';
import type { KeyOutcome } from './write-report.js';

/*
 * Plans to bring a range of keys back to an earlier state. It compares the range in that state with
 * the range in the cluster, key by key. Unlike a revert it needs no history, so the state can come
 * from any snapshot or backup.
 */

export interface StateOptions {
  /** The state to bring back. It may be an earlier one of the cluster itself. */
  readonly from: SourceState;
  /** The cluster that gets the keys. */
  readonly into: KeySource;
  readonly range: SourceRange;
  /**
   * Kubernetes objects need the order and the checks of a restore of objects, and are not written
   * like plain keys. A key counts as an object only if its registry has namespaces, and this option
   * says where to look for them: in the earlier state (`source`) or in the cluster (the default). A
   * cluster without namespaces has no running controllers, so it gets all keys as exact copies.
   */
  readonly objectsIfIn?: 'source' | 'cluster' | undefined;
  /** How Kubernetes objects are restored. Without these options they are left out. */
  readonly objects?: ObjectRestoreOptions | undefined;
  readonly decoding?: DecodeOptions | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface StatePlan extends WritePlan {
  /** The revision of the cluster that is compared. Keys that change after it are left alone. */
  readonly revision: number;
  /** Yields every key of the range that either side has, in order. */
  pairs(): AsyncIterable<StatePair>;
}

/**
 * Plans to bring back the keys of a range, against the cluster's current revision. The plan holds no
 * keys: it compares the same two states whenever it is rehearsed or carried out.
 * @throws RpcError
 */
export async function planState(options: StateOptions): Promise<StatePlan> {
  const { from, into, range, objects, objectsIfIn, decoding = {} } = options;
  const { revision } = await into.page({ range, limit: 1, keysOnly: true });
  const present = { source: into, revision };
  const keysOf = (state: SourceState) =>
    eachKey(new RangeProbe(state.source, range), { range, revision: state.revision });
  const pairs = () => joinKeys(keysOf(from), keysOf(present), 'lease');

  /** Yields the writes of plain keys, and collects those of Kubernetes objects for later. */
  async function* batches(writer: Writer, ofObjects: RegistryWrites): AsyncGenerator<PlanBatch> {
    for await (const batch of inBatches(pairs(), (pair) => stepToState(pair.key, pair, writer))) {
      options.signal?.throwIfAborted();
      const writes = new Set(await ofObjects.others(batch.writes));
      const taken = batch.writes.filter((write) => !writes.has(write));
      const leftOut = taken.flatMap(({ key }): KeyOutcome[] => {
        // The API server records in bitmaps which addresses and ports its Services use. An old
        // bitmap would lack the newer reservations, so it never replaces the present one.
        const isBitmap = BITMAPS.some((path) => key.toString().endsWith(`/${path}`));
        if (isBitmap) return [{ key, result: 'bitmap' }];
        return objects ? [] : [{ key, result: 'object' }];
      });
      // The keys that were never lost are no part of the report.
      const differing = batch.leftOut.filter(({ result }) => result !== 'unchanged');
      yield { writes: [...writes], leftOut: [...differing, ...leftOut] };
    }
  }

  return {
    revision,
    pairs,
    source: from.source,
    async write(writer) {
      const { lostLeases } = writer.policy;
      const ofObjects = new RegistryWrites({
        past: from,
        witness: objectsIfIn === 'source' ? from : present,
        options: decoding,
        isDiscarded: objects === undefined,
        // A user who says how to write keys with lost leases wants Events too.
        keepsLeased: lostLeases === 'drop' || lostLeases === 'grant',
      });
      await writer.keys(batches(writer, ofObjects));
      for await (const planned of objects ? planRange(ofObjects, range, objects) : [])
        await writer.objects(planned);
    },
  };
}
