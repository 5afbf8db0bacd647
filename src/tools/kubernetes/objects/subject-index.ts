import { addTo } from '../../../base/maps.js';
import { partsIn } from '../../sources/abilities.js';
import { prefixRange } from '../../sources/source.js';
import { lastVersions } from './last-deletions.js';
import type { Registry } from './registry.js';
import { ACCOUNTS, pathOf, SERVICES, type StoredObject } from './stored-object.js';

/**
 * For ServiceAccounts and Services, the directories whose objects may name one as their subject.
 */
const DIRECTORIES: Readonly<Record<string, readonly string[]>> = {
  [ACCOUNTS]: ['clusterrolebindings', 'rolebindings'],
  [SERVICES]: [
    'apiregistration.k8s.io/apiservices',
    'mutatingwebhookconfigurations',
    'validatingwebhookconfigurations',
  ],
};

type BySubject = Map<string, StoredObject[]>;

/**
 * Finds the past objects that name a given one as their subject: the role bindings of a
 * ServiceAccount, and the webhooks and APIServices of a Service. A restored ServiceAccount has no
 * permissions without its bindings, but it has no field that points to them. So the planner
 * (`object-restore-plan.ts`) looks them up in this reverse index.
 */
export class SubjectIndex {
  readonly #past: Registry;
  /**
   * One index for each directory and past revision, and one for each directory's deleted objects.
   */
  readonly #indexes = new Map<string, BySubject>();

  constructor(past: Registry) {
    this.#past = past;
  }

  /** Returns the objects that named `object` at the revision from which it was read. */
  naming(object: StoredObject): Promise<StoredObject[]> {
    const { revision } = object;
    return this.#find(object, String(revision), (directory) =>
      this.#past.list(directory, revision),
    );
  }

  /**
   * Returns the objects that had named `object`, but were deleted before the revision from which it
   * was read. If the history is joined from several parts, such as the cluster and some backups,
   * only the part with that revision is searched.
   */
  async deletedBefore(object: StoredObject): Promise<StoredObject[]> {
    const past = this.#past;
    const from = partsIn(past.source, 0, object.revision).at(-1)?.from;
    const to = from && partsIn(past.source, from, Number.POSITIVE_INFINITY)[0]?.to;
    const deleted = await this.#find(object, `deleted ${from}`, async function* (directory) {
      yield* await lastVersions(past, prefixRange(past.keyOf(`${directory}/`)), () => true, {
        from,
        to,
      });
    });
    return deleted.filter(({ revision }) => revision < object.revision);
  }

  async #find(
    object: StoredObject,
    state: string,
    read: (directory: string) => AsyncIterable<StoredObject>,
  ): Promise<StoredObject[]> {
    const found = new Set<StoredObject>();
    for (const directory of DIRECTORIES[object.directory] ?? []) {
      const id = `${state} ${directory}`;
      const index = this.#indexes.get(id) ?? (await bySubject(read(directory), this.#past));
      this.#indexes.set(id, index);
      for (const subject of namesOf(object))
        for (const one of index.get(subject) ?? []) found.add(one);
    }
    return [...found];
  }
}

/**
 * Returns the paths by which a binding or webhook can name an object in its `subjects`: the
 * object's own, such as `serviceaccounts/shop/web`, and `serviceaccounts/shop/`, which stands for
 * all of its kind in the namespace.
 */
export function namesOf({ path, directory, namespace }: StoredObject): string[] {
  return [path, pathOf(directory, namespace, '')];
}

async function bySubject(objects: AsyncIterable<StoredObject>, past: Registry): Promise<BySubject> {
  const index: BySubject = new Map();
  for await (const object of objects) {
    const held = past.hold(object);
    for (const subject of held.subjects) addTo(index, subject, held);
  }
  return index;
}
