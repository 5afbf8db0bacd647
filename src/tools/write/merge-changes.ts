import { isUtf8 } from 'node:buffer';
import { differenceOf } from '../../base/key-join.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { mergeFile } from '../decoding/merge/merge-text.js';
import { type Merged, mapVersions, type Versions } from '../decoding/merge/merge-values.js';
import { mergeObjects } from '../kubernetes/objects/object-update.js';
import { isSameObjectContent, uidOf } from '../kubernetes/objects/stored-object.js';
import { keyAt } from '../sources/source.js';
import type { ChosenChanges, TouchedKey } from './touched-keys.js';

/** The content of a key; undefined while it does not exist. */
type Content = KeyValue | undefined;

type Touched = Pick<TouchedKey, 'changeRanges' | 'firstByOthers' | 'isObject'>;

/**
 * Returns the present content of a key without its chosen changes, and with all later ones. Each
 * range of chosen changes is taken back by a three-way merge, as `git revert` does, the newest
 * range first. The result names the fields that a chosen and a later change have both set.
 *
 * Returns undefined if there is nothing to merge: if a later change depends on a chosen one, as the
 * update of a key depends on its creation, or if the values have neither fields nor lines.
 */
export async function withoutChanges(
  key: Buffer,
  current: Content,
  { changeRanges, firstByOthers, isObject }: Touched,
  { source, decoding }: Pick<ChosenChanges, 'source' | 'decoding'>,
): Promise<Merged<Content> | undefined> {
  const conflicts = new Set<string>();
  let content = current;
  for (const { base, last } of changeRanges.toReversed()) {
    const [before, end] = await Promise.all([keyAt(source, key, base), keyAt(source, key, last)]);
    const isOtherObject = isObject && uidOf(before, decoding) !== uidOf(content, decoding);
    // If the range ends with a deletion and the same object has been restored since, then only the
    // changes before that deletion are left to take back.
    const isRestored = end === undefined && content !== undefined && !isOtherObject;
    const after = isRestored && uidOf(content, decoding) ? await keyAt(source, key, last - 1) : end;
    // If the range has created or replaced the object, and only Kubernetes has changed it since
    // (for example by binding a PersistentVolumeClaim), Kubernetes' changes need not be kept. The
    // key simply gets its content from before the range.
    const goesWhole = isOtherObject && firstByOthers === 0;
    if (isSameContent(after, content, isObject, decoding) || goesWhole) {
      content = before;
      continue;
    }
    if (before === undefined || after === undefined || content === undefined) return undefined;
    const merged = mergeVersions([before, after, content], isObject, decoding);
    if (merged === undefined) return undefined;
    for (const path of merged.conflicts) conflicts.add(path);
    content = merged.value;
  }
  return { value: content, conflicts: [...conflicts] };
}

/** Compares plain keys by value and lease, and objects by the fields that users set. */
export function isSameContent(
  a: Content,
  b: Content,
  isObject: boolean,
  decoding: DecodeOptions,
): boolean {
  if (a === undefined || b === undefined) return a === b;
  return isObject ? isSameObjectContent(a, b, decoding) : !differenceOf(a, b, 'lease');
}

/** Merges three versions of a key. Its lease is merged like one more field of the value. */
function mergeVersions(
  versions: Versions<KeyValue>,
  isObject: boolean,
  decoding: DecodeOptions,
): Merged<KeyValue> | undefined {
  const [before, after, now] = versions;
  const merged = isObject ? mergeObjects(versions, decoding) : mergeBytes(versions);
  if (merged === undefined) return undefined;
  const hasThreeLeases = new Set(versions.map(({ lease }) => lease)).size === versions.length;
  const lease = before.lease === after.lease ? now.lease : before.lease;
  return {
    value: { ...now, value: merged.value, lease },
    conflicts: hasThreeLeases ? [...merged.conflicts, '(lease)'] : merged.conflicts,
  };
}

/** Returns undefined for binary values that differ in all three versions. */
function mergeBytes(versions: Versions<KeyValue>): Merged<Buffer> | undefined {
  const values = mapVersions(versions, ({ value }) => value);
  const [before, after, now] = values;
  if (before.equals(after)) return { value: now, conflicts: [] };
  if (after.equals(now) || before.equals(now)) return { value: before, conflicts: [] };
  const text = values.every((value) => isUtf8(value) && !value.includes(0))
    ? mergeFile(mapVersions(values, String))
    : undefined;
  return text && { ...text, value: Buffer.from(text.value) };
}
