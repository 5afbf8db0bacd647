import { isUtf8 } from 'node:buffer';
import { differenceOf } from '../../base/key-join.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { mergeFile } from '../decoding/merge/merge-text.js';
import { type Merged, mapVersions, type Versions } from '../decoding/merge/merge-values.js';
import { mergeObjects } from '../kubernetes/objects/object-update.js';
import { isSameObjectContent, uidOf } from '../kubernetes/objects/stored-object.js';
import { keyAt } from '../sources/source.js';
import type { ChosenChanges, TouchedKey } from './touched-keys.js';

/** The content of a key; undefined while it does not exist. */
type Content = KeyValue | undefined;

/**
 * Returns a key as it last was, without its chosen changes. They are taken back one stretch after the
 * other, the last one first. Returns undefined if a later change depends on one of them, as the change
 * of a key depends on its creation, or if the values have neither fields nor lines.
 */
export async function withoutChanges(
  key: Buffer,
  current: Content,
  { stretches, foreign, isObject }: Pick<TouchedKey, 'stretches' | 'foreign' | 'isObject'>,
  { source, decoding }: Pick<ChosenChanges, 'source' | 'decoding'>,
): Promise<Merged<Content> | undefined> {
  const isSame = (a: Content, b: Content): boolean => {
    if (a === undefined || b === undefined) return a === b;
    return isObject ? isSameObjectContent(a, b, decoding) : !differenceOf(a, b, 'lease');
  };
  const conflicts = new Set<string>();
  let content = current;
  for (const { base, last } of stretches.toReversed()) {
    const [before, end] = await Promise.all([keyAt(source, key, base), keyAt(source, key, last)]);
    // What Kubernetes has done to an object, such as binding a claim, goes when that object goes.
    const isReplaced = isObject && uidOf(before, decoding) !== uidOf(content, decoding);
    // An object that has been brought back since has only the changes before its deletion left.
    const isBack = end === undefined && content !== undefined && !isReplaced;
    const after = isBack && uidOf(content, decoding) ? await keyAt(source, key, last - 1) : end;
    if (isSame(after, content) || (foreign === 0 && isReplaced)) {
      content = before;
      continue;
    }
    if (before === undefined || after === undefined || content === undefined) return undefined;
    const versions = [before, after, content] as const;
    const result = isObject ? mergeObjects(versions, decoding) : mergeBytes(versions);
    if (result === undefined) return undefined;
    for (const path of result.conflicts) conflicts.add(path);
    if (new Set(versions.map(({ lease }) => lease)).size === versions.length)
      conflicts.add('(lease)');
    const lease: bigint = before.lease === after.lease ? content.lease : before.lease;
    content = { ...content, value: result.value, lease };
  }
  return { value: content, conflicts: [...conflicts] };
}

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
