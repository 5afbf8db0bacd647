import { EMPTY_BYTES } from '../../../base/bytes.js';
import { shownText } from '../../../base/shown-key.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import { matchesContent } from '../../decoding/content-match.js';
import { registryRange, type Selection } from '../../decoding/object-selector.js';
import { partsIn } from '../../sources/abilities.js';
import { newestFirst, revisionBefore } from '../../sources/gaps.js';
import { inGrowingWindows } from '../../sources/recent-windows.js';
import { selectKeys } from '../../sources/selected-objects.js';
import type { ChangesRequest, SourceRange } from '../../sources/source.js';
import type { Registry } from './registry.js';
import { NAMESPACES, type StoredObject, shownObject } from './stored-object.js';

/*
 * Searches the history backwards for the last deletion of a namespace or of selected objects. This
 * is how `undelete` finds the state to restore when the user names no revision or time.
 */

/** A source does not have the state from before a deletion. An older backup may have it. */
export class StateNotFoundError extends Error {
  override readonly name = 'StateNotFoundError';
}

/**
 * Returns a namespace as it was before its last deletion began.
 * @throws StateNotFoundError
 */
export async function deletedNamespace(past: Registry, name: string): Promise<StoredObject> {
  const path = `${NAMESPACES}/${name}`;
  const { current } = await past.source.revisions();
  const present = await past.get(path, current);
  const range = { key: past.keyOf(path), rangeEnd: EMPTY_BYTES };
  let last = present?.isTerminating ? present : undefined;
  if (last === undefined) {
    for await (const span of inGrowingWindows(past.source, range)) {
      [last] = await lastVersions(past, range, () => true, span);
      if (last !== undefined) break;
    }
  }
  if (last === undefined) throw await noDeletion(past, `the namespace ${shownText(name)}`);
  // If the deletion lies in a gap, the backup before the gap is the only state to choose.
  const isInGap = partsIn(past.source, last.revision + 1, last.revision + 1)[0]?.isGap;
  if (last.hiddenBy !== undefined && !(isInGap && past.source.kind !== 'cluster')) {
    const reason = `${shownObject(last)} is encrypted, which hides when its deletion began`;
    throw new StateNotFoundError(reason);
  }
  return requireBeforeDeletion(past, last);
}

/**
 * Returns the objects of a selection that were deleted, each in its last version, and those that
 * are terminating now. The history may be joined from several parts, such as the cluster and some
 * backups. They are searched newest first, up to the first one that has such a deletion.
 * @param isEnough whether the search ends with the objects that one part has
 * @throws StateNotFoundError
 */
export async function deletedObjects(
  past: Registry,
  selection: Selection,
  isEnough: (objects: readonly StoredObject[]) => Promise<boolean> = async () => true,
): Promise<StoredObject[]> {
  const { source, prefix, options } = past;
  const { current } = await source.revisions();
  const here = { ...selection, registryPrefix: prefix };
  const { selector } = await selectKeys([{ source, revision: current }], here, options);
  const range = registryRange(prefix);
  const ending: StoredObject[] = [];
  for await (const object of past.select(selection, current))
    if (object.isTerminating) ending.push(past.hold(object));
  const hasContent = ({ keyValue }: StoredObject) => matchesContent(selection, keyValue, options);
  for await (const span of newestFirst(source)) {
    const deleted = await lastVersions(past, range, (key) => selector.matches(key), span);
    const objects = [...deleted.filter(hasContent), ...ending];
    if (objects.length > 0 && (await isEnough(objects))) return objects;
  }
  if (ending.length > 0) return ending;
  throw await noDeletion(past, `a ${selectionText(selection)}`);
}

/**
 * Describes a selection for a message, as in `selected object named web of the kind deploy in the
 * namespace shop`.
 */
export function selectionText({ namespaces, kinds, names, content }: Selection): string {
  const part = (words: string, list: readonly string[]): string =>
    list.length === 0 ? '' : ` ${words} ${shownText(list.join())}`;
  const labels = content?.labelText ? [content.labelText] : [];
  const values = `${part('with the labels', labels)}${part('of the release', content?.releases ?? [])}`;
  return `selected object${values}${part('named', names)}${part('of the kind', kinds)}${part('in the namespace', namespaces)}`;
}

/**
 * Returns an object as it was before it began to terminate.
 * @throws StateNotFoundError if the source does not go back that far
 */
export async function requireBeforeDeletion(
  past: Registry,
  object: StoredObject,
): Promise<StoredObject> {
  const earlier = await past.beforeDeletion(object);
  if (earlier !== undefined) return earlier;
  throw new StateNotFoundError(
    `the deletion of ${shownObject(object)} began before the oldest revision of ${past.source.name}`,
  );
}

/** Returns the values that the last deletion of each key removed. */
export async function lastVersions(
  past: Registry,
  range: SourceRange,
  matches: (key: Buffer) => boolean,
  span: Omit<ChangesRequest, 'range'>,
): Promise<StoredObject[]> {
  const deletions = new Map<string, number>();
  for await (const changes of past.source.changes({ range, ...span, keyFilter: matches })) {
    for (const change of changes) {
      const { isDelete, keyValue, gap } = change;
      // A gap is a range of revisions whose single changes are not known. If the key was created
      // within a gap, an earlier object of that name may have been deleted there unseen.
      const isReplaced = gap !== undefined && keyValue.createRevision >= gap.from;
      if (!(isDelete || isReplaced) || !matches(keyValue.key)) continue;
      deletions.set(past.pathOf(keyValue.key), revisionBefore(change));
    }
  }
  const objects: StoredObject[] = [];
  for (const [path, revision] of deletions) {
    // If the history is compacted exactly at a deletion, the deletion is still listed, but the
    // value before it is gone. Such an object is skipped.
    const object = await past.get(path, revision).catch((error: unknown) => {
      if (!isEtcdError(error, 'Compacted')) throw error;
    });
    if (object !== undefined) objects.push(past.hold(object));
  }
  return objects;
}

async function noDeletion({ source }: Registry, what: string): Promise<StateNotFoundError> {
  const { compacted } = await source.revisions();
  const since = compacted === 0 ? '' : ` since its compaction at revision ${compacted}`;
  return new StateNotFoundError(`${source.name} has seen no deletion of ${what}${since}`);
}
