import { addTo } from '../../../base/maps.js';
import { ALL_OBJECTS } from '../../decoding/object-selector.js';
import { hasController, routineOfChange } from '../../decoding/routine-changes.js';
import { type ApiServer, canAskApiServer } from './api-server.js';
import { namespaceOfDependents } from './past-objects.js';
import type { Registry } from './registry.js';
import {
  CLAIMS,
  containersOf,
  contentOf,
  ENDPOINTS,
  isContainer,
  isRemade,
  isSecretOrConfigMap,
  kubectlCommand,
  NODES,
  type StoredObject,
  shownObject,
  summaryOf,
  VOLUMES,
} from './stored-object.js';

/*
 * Decides which Kubernetes objects a command may delete, for example when `revert` takes their
 * creation back. An object must stay if others still use it, if its deletion would erase the data
 * of a volume, or if Kubernetes has to clean up after it and no API server can be asked.
 *
 * A path is the key of an object without the registry prefix, such as `pods/shop/web-0`. The users
 * of an object are the objects that refer to it, as a pod does to a Secret.
 */

/**
 * The API groups of Deployments, Jobs and the like. An object that only such workloads own is
 * updated to match them, so only the workload itself counts as a user of what both refer to.
 */
const WORKLOAD_GROUPS = ['apps', 'batch'];

export interface DeletionOptions {
  readonly now: Registry;
  readonly apiServer?: ApiServer | undefined;
  /** The objects that are written before the deletions. */
  readonly planned?: Iterable<StoredObject> | undefined;
  /** Returns the object that was at `path` just before `created` was created. */
  readonly before?:
    | ((created: StoredObject, path: string) => Promise<StoredObject | undefined>)
    | undefined;
}

/**
 * An object of the cluster that a deletion may affect. The stored value is left out, so that the
 * objects of a whole cluster fit into memory.
 */
type Neighbour = Omit<StoredObject, 'keyValue'> & {
  /**
   * Whether Kubernetes makes and maintains the object, as it does the pods of a Deployment. Such an
   * object is no reason to keep what it uses.
   */
  readonly isDerived: boolean;
};

/**
 * Whether Kubernetes has work to do when the object is deleted, such as running finalizers,
 * stopping a pod or freeing a port. Deleting the key in etcd would skip that work.
 */
function needsCleanUp(object: StoredObject): boolean {
  const { directory, hiddenBy, node, hasFinalizers, ports, addresses } = object;
  return (
    hasFinalizers ||
    (hiddenBy !== undefined && !isSecretOrConfigMap(object)) ||
    isContainer(object) ||
    [VOLUMES, NODES].includes(directory) ||
    node !== undefined ||
    ports.length + addresses.length > 0
  );
}

/**
 * Returns the objects that must not be deleted, each with the reason and with the `kubectl` command
 * that deletes it anyway.
 */
export async function refusedDeletions(
  objects: readonly StoredObject[],
  options: DeletionOptions,
): Promise<Map<StoredObject, string>> {
  const check = new DeletionCheck(objects, options);
  await check.readNeighbours();
  const refused = new Map<StoredObject, string>();
  // An object that stays may use others, which must then stay too. So repeat until a round refuses
  // nothing new.
  for (let count = -1; count < refused.size;) {
    count = refused.size;
    for (const object of objects.filter((one) => !refused.has(one))) {
      const reason = await check.obstacleOf(object);
      if (reason === undefined) continue;
      refused.set(
        object,
        `${reason}: ${kubectlCommand('delete', object, options.apiServer?.flags)}`,
      );
      check.doomed.delete(object.uid || object.path);
    }
  }
  return refused;
}

/**
 * Orders deletions: first the objects that use others, then the rest, and last the namespaces and
 * CustomResourceDefinitions.
 */
export function deletionOrder(objects: readonly StoredObject[]): StoredObject[] {
  const rankOf = (object: StoredObject): number =>
    isContainer(object) ? 2 : Number(object.uses.length === 0);
  return objects.toSorted((a, b) => rankOf(a) - rankOf(b));
}

class DeletionCheck {
  /**
   * The objects that are still going to be deleted: by UID, or by path if they are not decrypted.
   */
  readonly doomed: Map<string, StoredObject>;
  readonly #options: DeletionOptions;
  /**
   * For a path, the objects that use the object there or are contained in it. For a UID, the
   * objects that it owns.
   */
  readonly #neighbours = new Map<string, Neighbour[]>();
  readonly #byUid = new Map<string, Neighbour>();

  constructor(objects: readonly StoredObject[], options: DeletionOptions) {
    this.doomed = new Map(objects.map((object) => [object.uid || object.path, object]));
    this.#options = options;
  }

  /** Reads the affected namespaces as they will be after the planned writes. */
  async readNeighbours(): Promise<void> {
    const { now, planned = [] } = this.#options;
    const namespaces = new Set([...this.doomed.values()].map(namespaceOfDependents));
    if (namespaces.size === 0) return;
    const written = new Map([...planned].map((object) => [object.path, object]));
    const selection = { ...ALL_OBJECTS, namespaces: namespaces.has('') ? [] : [...namespaces] };
    for await (const object of now.select(selection, (await now.source.revisions()).current)) {
      if (!written.has(object.path)) this.#note(object);
    }
    for (const object of written.values()) this.#note(object);
  }

  /** Returns why an object must stay, worded so that a `kubectl` command can follow. */
  async obstacleOf(object: StoredObject): Promise<string | undefined> {
    const { now, apiServer } = this.#options;
    const users = await this.#usersOf(object);
    if (users.length > 0) {
      const fact = isContainer(object)
        ? `it contains ${summaryOf(users)}`
        : `it is still used by ${summaryOf(users)}`;
      return `${fact}; to delete it anyway`;
    }
    const volume = await this.#erasedWith(object);
    if (volume)
      return `its deletion may erase the data of ${shownObject(volume)}; to delete it anyway`;
    const change = { now, current: object, wanted: undefined };
    if (apiServer === undefined || !canAskApiServer(change)) {
      return needsCleanUp(object) ? 'Kubernetes must clean up after it' : undefined;
    }
    const refusal = await apiServer.refusalOf(change);
    return refusal && `${refusal}; to try it yourself`;
  }

  #note(object: StoredObject): void {
    if (isRemade(object) || object.isTerminating) return;
    const { keyValue: _, ...facts } = object;
    const containers = containersOf(object);
    const content = contentOf(object, this.#options.now.options);
    const isDerived = hasController(content)
      ? object.owners.every(({ group }) => WORKLOAD_GROUPS.includes(group))
      : object.directory === ENDPOINTS || routineOfChange(undefined, content) !== undefined;
    const neighbour = { ...facts, isDerived };
    this.#byUid.set(object.uid, neighbour);
    const used = object.isFinished ? [] : object.uses;
    for (const id of [...used, ...containers, ...object.owners.map(({ uid }) => uid)])
      addTo(this.#neighbours, id, neighbour);
  }

  /** Returns the objects that stay, and that would miss the given one. */
  async #usersOf(object: StoredObject): Promise<Neighbour[]> {
    const users: Neighbour[] = [];
    for (const user of this.#neighbours.get(object.path) ?? []) {
      if (user.isDerived || this.#goes(user, new Set())) continue;
      // If `user` referred to the object even before the object was created, as a pod may to an
      // optional Secret, the deletion only brings back that earlier state. So `user` is no reason
      // to keep it.
      const earlier = isContainer(object)
        ? undefined
        : await this.#options.before?.(object, user.path);
      if (!earlier?.uses.includes(object.path)) users.push(user);
    }
    return users;
  }

  /**
   * Whether an object disappears: it is deleted, or the garbage collector removes it because all
   * its owners disappear.
   */
  #goes({ uid, path, owners }: Neighbour, seen: ReadonlySet<string>): boolean {
    if (this.doomed.has(uid || path)) return true;
    if (owners.length === 0 || seen.has(uid)) return false;
    return owners.every((reference) => {
      const owner = this.#byUid.get(reference.uid);
      return owner !== undefined && this.#goes(owner, new Set([...seen, uid]));
    });
  }

  /**
   * Returns a volume whose data may be erased if the object is deleted. No revert could bring that
   * data back. The object may be the volume, its claim, or something that owns or contains the
   * claim.
   */
  async #erasedWith(object: StoredObject): Promise<StoredObject | undefined> {
    if (object.isReclaimed) return object;
    const inside = isContainer(object) ? (this.#neighbours.get(object.path) ?? []) : [];
    const going = new Set<Omit<Neighbour, 'isDerived'>>([object, ...inside]);
    for (const { uid, directory, references } of going) {
      for (const dependent of this.#neighbours.get(uid) ?? []) going.add(dependent);
      const path = references.find((one) => one.startsWith(`${VOLUMES}/`));
      const volume = directory === CLAIMS && path ? await this.#options.now.get(path) : undefined;
      if (volume?.isReclaimed || volume?.hiddenBy) return volume;
    }
    return undefined;
  }
}
