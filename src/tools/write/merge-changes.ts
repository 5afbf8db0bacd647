import { isUtf8 } from 'node:buffer';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { mergeText } from '../decoding/merge/merge-text.js';
import { type Merged, mapVersions, type Versions } from '../decoding/merge/merge-values.js';
import { mergeObjects } from '../kubernetes/objects/object-update.js';
import { keyAt } from '../sources/source.js';
import type { ChosenChanges, TouchedKey } from './touched-keys.js';

/**
 * Takes the chosen changes of a key back in its present value, the last one first. Returns undefined
 * if one of them has created or deleted the key, or if a value has no fields.
 */
export async function mergeChanges(
  current: KeyValue,
  { base, last, foreign, isObject }: TouchedKey,
  { source, runs, decoding }: ChosenChanges,
): Promise<Merged<KeyValue> | undefined> {
  const isInterrupted = foreign > 0 && foreign < last;
  const conflicts = new Set<string>();
  let merged = current;
  /** The key has no chosen change after this revision that is still to be taken back. */
  let end = last;
  for (const run of isInterrupted ? runs.toReversed() : [{ first: base + 1, last }]) {
    if (run.first > end || run.last <= base) continue;
    const [before, after] = await Promise.all(
      [run.first - 1, run.last].map((revision) => keyAt(source, current.key, revision)),
    );
    if (before === undefined || after === undefined) return undefined;
    end = before.modRevision;
    const versions = [before, after, merged] as const;
    const result = isObject ? mergeObjects(versions, decoding) : mergeBytes(versions);
    if (result === undefined) return undefined;
    for (const path of result.conflicts) conflicts.add(path);
    if (new Set(versions.map(({ lease }) => lease)).size === versions.length)
      conflicts.add('(lease)');
    merged = {
      ...merged,
      value: result.value,
      lease: before.lease === after.lease ? merged.lease : before.lease,
    };
  }
  return { value: merged, conflicts: [...conflicts] };
}

function mergeBytes(versions: Versions<KeyValue>): Merged<Buffer> | undefined {
  const values = mapVersions(versions, ({ value }) => value);
  const [before, after, now] = values;
  if (before.equals(after)) return { value: now, conflicts: [] };
  if (after.equals(now) || before.equals(now)) return { value: before, conflicts: [] };
  const text = values.every((value) => isUtf8(value))
    ? mergeText(mapVersions(values, String))
    : undefined;
  return text && { ...text, value: Buffer.from(text.value) };
}
