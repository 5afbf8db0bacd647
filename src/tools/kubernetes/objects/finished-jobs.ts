import { builtInAt } from '../../decoding/resources.js';
import { prefixRange, type SourceChange } from '../../sources/source.js';
import type { ObjectSet } from './object-set.js';
import { withStatusOf } from './object-update.js';
import type { Registry } from './registry.js';
import { isSameObject, JOBS, PODS, type StoredObject } from './stored-object.js';

/**
 * Work may have been done after the chosen state, and must not be done again. So a Job that is gone
 * gets the status with which it has ended, and a CronJob or a custom resource its last one. Returns the unfinished
 * versions of pods whose work is done.
 * @param present what the cluster has at the paths of the objects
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
  const finished = new Set(
    unfinished.filter((one) => presentVersion(one)?.isFinished).map(({ uid }) => uid),
  );
  const custom = unfinished.map(({ directory }) => directory).filter((one) => !builtInAt(one));
  for (const directory of new Set([JOBS, 'cronjobs', ...custom])) {
    const gone = unfinished.filter((one) => one.directory === directory && !presentVersion(one));
    for (const registry of gone.length === 0
      ? []
      : past.source === now.source
        ? [past]
        : [past, now]) {
      for (const [object, last] of await lastVersionsOf(gone, directory, registry)) {
        if (directory === JOBS && !last.isFinished) continue;
        const value = withStatusOf(object, last, past.options);
        if (typeof value === 'string') continue;
        objects.add(past.objectOf({ ...object.keyValue, value }, object.revision) ?? object);
        finished.add(object.uid);
      }
    }
  }
  const isDone = (pod: StoredObject): boolean =>
    pod.owners.some(
      ({ kind, uid }) => kind === 'Job' && (finished.has(uid) || finished.has(pod.uid)),
    );
  return new Set(unfinished.filter((one) => one.directory === PODS && isDone(one)));
}

/** Follows objects up to their deletion, as far as the history has their changes. */
async function lastVersionsOf(
  objects: readonly StoredObject[],
  directory: string,
  registry: Registry,
): Promise<Map<StoredObject, StoredObject>> {
  const followed = new Map(objects.map((object) => [registry.prefix + object.path, object]));
  const found = new Map<StoredObject, StoredObject>();
  const see = ({ isDelete, keyValue }: SourceChange): void => {
    const object = followed.get(keyValue.key.toString());
    if (object === undefined || keyValue.modRevision <= object.revision) return;
    const later = isDelete ? undefined : registry.objectOf(keyValue, keyValue.modRevision);
    if (later?.uid !== object.uid) followed.delete(keyValue.key.toString());
    // The status of a custom resource that is being deleted may say just that.
    else if (!later.isTerminating || builtInAt(directory)) found.set(object, later);
  };
  const oldest = objects.reduce((least, { revision }) => Math.min(least, revision), Infinity);
  const { current: to, compacted } = await registry.source.revisions();
  for await (const { keyValue } of compacted > oldest ? registry.list(directory, compacted) : [])
    see({ isDelete: false, keyValue });
  const [from, range] = [
    Math.max(oldest, compacted) + 1,
    prefixRange(registry.keyOf(`${directory}/`)),
  ];
  for await (const changes of from > to ? [] : registry.source.changes({ range, from, to })) {
    changes.forEach(see);
    if (followed.size === 0) break;
  }
  return found;
}
