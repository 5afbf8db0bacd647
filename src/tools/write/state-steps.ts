import type { KeyPair } from '../../base/key-join.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { PlanBatch, Writer } from './apply-plan.js';
import type { KeyOutcome, PlannedWrite } from './write-report.js';

/*
 * Decides what becomes of each key when a state is written into a cluster, for a restore and for a
 * copy. The state may be larger than memory, so the keys stream through in batches.
 */

/** A batch ends when it has this many keys, or when its values reach this many bytes. */
const BATCH_KEYS = 500;
const BATCH_BYTES = 4 * 1024 * 1024;

/** A key as the state has it (`before`), and as the cluster has it (`after`). */
export type StatePair = KeyPair<KeyValue>;
export type Step = PlannedWrite | KeyOutcome;

/** Whether the cluster has a key as it is wanted, or as an earlier run has had to write it. */
export async function isAsWanted(
  pair: StatePair,
  writer: Pick<Writer, 'dropsLease'>,
): Promise<boolean> {
  if (pair.kind !== 'changed') return pair.kind === 'equal';
  const lacksLease = pair.differsIn === 'lease' && pair.after.lease === 0n;
  return lacksLease && (await writer.dropsLease(pair.before.lease));
}

/**
 * Returns undefined for a key that only the cluster has, and that stays.
 * @param key the name of the key in the cluster
 */
export async function stepToState(
  key: Buffer,
  pair: StatePair,
  writer: Writer,
): Promise<Step | undefined> {
  const { before: wanted, after: current } = pair;
  const { overwrites, deletesCreated } = writer.policy;
  if (await isAsWanted(pair, writer)) return { key, result: 'unchanged' };
  if (!wanted && !deletesCreated) return undefined;
  if (wanted && current && !overwrites) return { key, result: 'kept' };
  const content = wanted && { value: wanted.value, lease: wanted.lease };
  return { key, content, notAfter: current?.modRevision ?? 0 };
}

/** @param stepFor returns undefined for a key that the plan has nothing to do with */
export async function* inBatches(
  pairs: AsyncIterable<StatePair>,
  stepFor: (pair: StatePair) => Promise<Step | undefined>,
): AsyncGenerator<Required<PlanBatch>> {
  let [writes, leftOut, bytes] = [[] as PlannedWrite[], [] as KeyOutcome[], 0];
  for await (const pair of pairs) {
    const step = await stepFor(pair);
    if (step === undefined) continue;
    if ('result' in step) leftOut.push(step);
    else writes.push(step);
    bytes += (pair.before?.value.length ?? 0) + (pair.after?.value.length ?? 0);
    if (writes.length + leftOut.length < BATCH_KEYS && bytes < BATCH_BYTES) continue;
    yield { writes, leftOut };
    [writes, leftOut, bytes] = [[], [], 0];
  }
  yield { writes, leftOut };
}
