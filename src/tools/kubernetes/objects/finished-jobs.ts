import { builtInAt } from '../../decoding/resources.js';
import { prefixRange, type SourceChange } from '../../sources/source.js';
import type { ObjectSet } from './object-set.js';
import { withStatusOf } from './object-update.js';
import type { Registry } from './registry.js';
import { isSameObject, JOBS, PODS, type StoredObject } from './stored-object.js';

/**
 * Keeps a restore from repeating work. A Job that was running in the chosen state may have finished
 * before it was deleted, and would run again if it came back with its earlier status.
 *
 * So this changes `objects`, the past versions that are to be restored: a deleted Job gets the
 * status with which it ended, and a deleted CronJob or custom resource gets its last status.
 * @param present what the cluster has at the paths of the objects
 * @returns the pods of Jobs that were still running in the chosen state, but whose work has been
 *   done since. They must not be restored.
 */
export async function keepJobsFinished(
  objects: ObjectSet,
  present: ReadonlyMap<string, StoredObject>,
  { past, now }: Readonly<Record<'past' | 'now', Registry>>,
): Promise<Set<StoredObject>> {
  const presentVersion = (object: StoredObject): StoredObject | undefined => {
    const current = present.get(object.path);
    return current && isSameObject(object, current) ? current : undefined;
  };
  const unfinished = objects.all().filter(({ isFinished, uid }) => !isFinished && uid !== '');
  const finishedUids = new Set(
    unfinished.filter((one) => presentVersion(one)?.isFinished).map(({ uid }) => uid),
  );
  const takeStatus = (object: StoredObject, last: StoredObject): void => {
    if (object.directory === JOBS && !last.isFinished) return;
    const value = withStatusOf(object, last, past.options);
    if (typeof value === 'string') return;
    const finished = past.objectOf({ ...object.keyValue, value }, object.revision);
    objects.add(finished === undefined ? object : past.hold(finished));
    finishedUids.add(object.uid);
  };

  // If the objects come from a backup, the cluster's own history may have later versions of them,
  // so both are searched.
  const histories = past.source === now.source ? [past] : [past, now];
  const custom = unfinished.map(({ directory }) => directory).filter((one) => !builtInAt(one));
  for (const directory of new Set([JOBS, 'cronjobs', ...custom])) {
    const gone = unfinished.filter((one) => one.directory === directory && !presentVersion(one));
    if (gone.length === 0) continue;
    for (const registry of histories) {
      for (const [object, last] of await lastVersionsOf(gone, directory, registry)) {
        takeStatus(object, last);
      }
    }
  }

  const isDone = (pod: StoredObject): boolean =>
    pod.owners.some(
      ({ kind, uid }) => kind === 'Job' && (finishedUids.has(uid) || finishedUids.has(pod.uid)),
    );
  return new Set(unfinished.filter((one) => one.directory === PODS && isDone(one)));
}

/**
 * Returns the last version that each object had before its deletion, as far as the history has its
 * changes. Objects without a later version are not in the result.
 */
async function lastVersionsOf(
  objects: readonly StoredObject[],
  directory: string,
  registry: Registry,
): Promise<Map<StoredObject, StoredObject>> {
  /** The objects whose deletion has not been seen yet, by their keys. */
  const alive = new Map(objects.map((object) => [object.keyValue.key.toString(), object]));
  const found = new Map<StoredObject, StoredObject>();
  const see = ({ isDelete, keyValue }: SourceChange): void => {
    const object = alive.get(keyValue.key.toString());
    if (object === undefined || keyValue.modRevision <= object.revision) return;
    const later = isDelete ? undefined : registry.objectOf(keyValue, keyValue.modRevision);
    if (later?.uid !== object.uid) {
      alive.delete(keyValue.key.toString());
      return;
    }
    // The status of a terminating custom resource may only say that it is being deleted, which
    // would be wrong after the restore.
    if (!later.isTerminating || builtInAt(directory)) found.set(object, registry.hold(later));
  };

  const oldest = objects.reduce((least, { revision }) => Math.min(least, revision), Infinity);
  const { current: to, compacted } = await registry.source.revisions();
  if (compacted > oldest) {
    // The changes up to the compaction are gone, but the state at that revision has their result.
    for await (const { keyValue } of registry.list(directory, compacted)) {
      see({ isDelete: false, keyValue });
    }
  }
  const from = Math.max(oldest, compacted) + 1;
  if (from > to) return found;
  const range = prefixRange(registry.keyOf(`${directory}/`));
  for await (const changes of registry.source.changes({ range, from, to })) {
    changes.forEach(see);
    if (alive.size === 0) break;
  }
  return found;
}
