import { joinKeys } from '../../../base/key-join.js';
import { shownKey } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import type { Selection } from '../../decoding/object-selector.js';
import { Registry } from '../../kubernetes/objects/registry.js';
import { isLasting } from '../../kubernetes/objects/restore-objects.js';
import { keysOf } from '../../sources/net-changes.js';
import type { AbandonedTimeline } from '../../sources/open/stored-history.js';
import { selectKeys } from '../../sources/selected-objects.js';
import { type KeySource, keyAt, type SourceRange } from '../../sources/source.js';
import { stateOf } from '../../sources/source-diff.js';
import { findLastChange } from './last-change.js';

/*
 * Keys can vanish without a deletion: a restore drops the later writes, and a reset drops all. The
 * history of the cluster then has nothing to undelete, but an abandoned timeline has the keys. They
 * may have been dropped on purpose, so `undelete` names the timeline and leaves the choice.
 */

interface DroppedSearch {
  readonly cluster: KeySource;
  readonly range: SourceRange;
  readonly selection: Selection | undefined;
  readonly decoding: DecodeOptions;
}

/** @throws ToolError if one of the timelines has a wanted key that the cluster lacks */
export async function requireNoneDropped(
  timelines: AsyncIterable<AbandonedTimeline>,
  search: DroppedSearch,
): Promise<void> {
  for await (const { number, source } of timelines) {
    const key = await firstMissing(source, search);
    if (key !== undefined) throw droppedError(key, number, '');
    const { cluster, range, selection } = search;
    if (selection !== undefined || (await cluster.count(range)) > 0) continue;
    const deletion = await findLastChange({
      ...search,
      source,
      onlyDeletions: true,
    });
    if (deletion) throw droppedError(range.key, number, ` --rev=${deletion.first - 1}`);
  }
}

function droppedError(key: Buffer, timeline: number, revisionFlag: string): ToolError {
  const message = `nothing was restored, but timeline ${timeline}, which the cluster has left, has ${shownKey(key)}`;
  const hint = `add --timeline=${timeline}${revisionFlag} to restore from that timeline`;
  return new ToolError('failed', message, { hint });
}

async function firstMissing(
  source: KeySource,
  { cluster, range, selection, decoding }: DroppedSearch,
): Promise<Buffer | undefined> {
  const last = await stateOf(source, undefined);
  if (selection !== undefined) {
    const { selector } = await selectKeys([last], selection, decoding);
    const past = new Registry(source, selector.prefix, decoding);
    for await (const object of past.select(selection, last.revision)) {
      const { key } = object.keyValue;
      if (isLasting(object) && !(await keyAt(cluster, key))) return key;
    }
    return undefined;
  }
  const present = keysOf(await stateOf(cluster, undefined), range);
  for await (const { key, before, after } of joinKeys(keysOf(last, range), present, 'value')) {
    // A key with a lease was meant to vanish.
    if (after === undefined && before?.lease === 0n) return key;
  }
  return undefined;
}
