import { ALL_OBJECTS } from '../../decoding/object-selector.js';
import { hasController, routineOfChange } from '../../decoding/routine-changes.js';
import { type ApiServer, isServable } from './api-server.js';
import { addTo } from './object-set.js';
import { reachOf } from './past-objects.js';
import type { Registry } from './registry.js';
import {
  CLAIMS,
  containersOf,
  contentOf,
  ENDPOINTS,
  isContainer,
  isInert,
  isRemade,
  kubectlCommand,
  NODES,
  type StoredObject,
  shownObject,
  summaryOf,
  VOLUMES,
} from './stored-object.js';

/** The controllers of these groups bring what they own in line with its owner. */
const WORKLOAD_GROUPS = ['apps', 'batch'];

export interface DeletionOptions {
  readonly now: Registry;
  readonly apiServer?: ApiServer | undefined;
  /** The objects that are written before the deletions. */
  readonly planned?: Iterable<StoredObject> | undefined;
  /** Returns what was at a path before an object was created. */
  readonly before?:
    | ((created: StoredObject, path: string) => Promise<StoredObject | undefined>)
    | undefined;
}

/** Without its value, so that those of a whole cluster fit into memory. */
type Neighbour = Omit<StoredObject, 'keyValue'> & { readonly isDerived: boolean };

/** Whether Kubernetes has work to do at the deletion of an object, so that it must not just vanish. */
function needsCleanUp(object: StoredObject): boolean {
  const { directory, hiddenBy, node, hasFinalizers, ports, addresses } = object;
  return (
    hasFinalizers ||
    (hiddenBy !== undefined && !isInert(object)) ||
    isContainer(object) ||
    [VOLUMES, NODES].includes(directory) ||
    node !== undefined ||
    ports.length + addresses.length > 0
  );
}

/**
 * Returns those of some objects that must stay, each with a reason and the command that deletes it.
 * An object that stays keeps what it uses.
 */
export async function refusedDeletions(
  objects: readonly StoredObject[],
  options: DeletionOptions,
): Promise<Map<StoredObject, string>> {
  const check = new DeletionCheck(objects, options);
  await check.readNeighbours();
  const refused = new Map<StoredObject, string>();
  for (let count = -1; count < refused.size; ) {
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

/** Orders deletions: a user before what it uses, and a namespace or definition last. */
export function deletionOrder(objects: readonly StoredObject[]): StoredObject[] {
  const rankOf = (object: StoredObject): number =>
    isContainer(object) ? 2 : Number(object.uses.length === 0);
  return objects.toSorted((a, b) => rankOf(a) - rankOf(b));
}

class DeletionCheck {
  /** By UID, or by path where that is hidden. */
  readonly doomed: Map<string, StoredObject>;
  readonly #options: DeletionOptions;
  /** By the path of what they use or are in, and by the UIDs of their owners. */
  readonly #neighbours = new Map<string, Neighbour[]>();
  readonly #byUid = new Map<string, Neighbour>();

  constructor(objects: readonly StoredObject[], options: DeletionOptions) {
    this.doomed = new Map(objects.map((object) => [object.uid || object.path, object]));
    this.#options = options;
  }

  async readNeighbours(): Promise<void> {
    const { now, planned = [] } = this.#options;
    const reaches = new Set([...this.doomed.values()].map(reachOf));
    if (reaches.size === 0) return;
    const written = new Map([...planned].map((object) => [object.path, object]));
    const selection = { ...ALL_OBJECTS, namespaces: reaches.has('') ? [] : [...reaches] };
    for await (const object of now.select(selection, (await now.source.revisions()).current)) {
      if (!written.has(object.path)) this.#note(object);
    }
    for (const object of written.values()) this.#note(object);
  }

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
    if (apiServer === undefined || !isServable(change)) {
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

  async #usersOf(object: StoredObject): Promise<Neighbour[]> {
    const users: Neighbour[] = [];
    for (const user of this.#neighbours.get(object.path) ?? []) {
      if (user.isDerived || this.#goes(user, new Set())) continue;
      // It has done without the object before.
      const earlier = isContainer(object)
        ? undefined
        : await this.#options.before?.(object, user.path);
      if (!earlier?.uses.includes(object.path)) users.push(user);
    }
    return users;
  }

  /** Whether an object is deleted, or collected with its owners. */
  #goes({ uid, path, owners }: Neighbour, seen: ReadonlySet<string>): boolean {
    if (this.doomed.has(uid || path)) return true;
    if (owners.length === 0 || seen.has(uid)) return false;
    return owners.every((reference) => {
      const owner = this.#byUid.get(reference.uid);
      return owner !== undefined && this.#goes(owner, new Set([...seen, uid]));
    });
  }

  /** No revert brings the data of a volume back. */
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
