import { EMPTY_BYTES } from '../../../base/bytes.js';
import { addTo } from '../../../base/maps.js';
import { shownText } from '../../../base/shown-key.js';
import { Allocations } from './allocations.js';
import { type ApiServer, canAskApiServer } from './api-server.js';
import { EncryptionCheck } from './encryption-check.js';
import { keepJobsFinished } from './finished-jobs.js';
import { HarmCheck, retainAdvice } from './harm-check.js';
import { lastVersions } from './last-deletions.js';
import type { ObjectSet } from './object-set.js';
import { directUpdate, refusalIfImmutable } from './object-update.js';
import type { PastObjects } from './past-objects.js';
import type { Registry } from './registry.js';
import { ReleaseCheck } from './release-check.js';
import {
  ACCOUNTS,
  ADDRESSES,
  CLAIMS,
  containersOf,
  ENDPOINTS,
  hasChanged,
  hasLivedOn,
  isContainer,
  isRemade,
  isSameObject,
  isSameObjectContent,
  JOBS,
  NAMESPACES,
  type OwnerReference,
  PODS,
  pathOf,
  SERVICES,
  SLICES,
  type StoredObject,
  shownObject,
  VOLUMES,
} from './stored-object.js';
import { namesOf, SubjectIndex } from './subject-index.js';
import { type Step, writeOrder } from './write-order.js';

/*
 * Plans the restore of Kubernetes objects. It gets the wanted past versions (`past-objects.ts`),
 * compares them with the cluster, and decides for each whether it is written, kept as it is, left
 * out as unnecessary, or refused. It also finds what else the objects need, such as their owners
 * and volumes. Nothing is written here: `object-writer.ts` carries the plan out, and a dry run only
 * prints it.
 *
 * `past` is the state that the objects are read from, and `now` is the cluster that gets them. A
 * path is a key without the registry prefix, such as `pods/shop/web-0`. A definition is a
 * CustomResourceDefinition, and a claim is a PersistentVolumeClaim.
 */

/** The directories whose objects a running controller replaces by itself when they are deleted. */
const REPLACED_DIRECTORIES = new Set([PODS, SLICES]);
const CONCURRENT_DRY_RUNS = 8;
export const REPLACED = 'their owners replace them';
export const EXISTS_AGAIN = 'it exists again, as another object';
export const CHANGED = 'it differs from the present one, which is kept; --overwrite resets it';

/** Something that a user should know about an object. The reason is safe to print on a terminal. */
export interface Finding {
  readonly object: StoredObject;
  readonly reason: string;
}

/** An object that is gone and not selected, but that a selected one needs. */
interface Dependency {
  readonly object: StoredObject;
  readonly neededBy: StoredObject;
}

/** How an object takes the place of what the cluster has. */
export interface Overwrite {
  readonly current: StoredObject;
  /**
   * - `update`: the cluster has the same object (the same UID) in another version.
   * - `replace`: the cluster has another object of that name, and a put overwrites it.
   * - `delete`: the cluster has another object of that name, which is deleted before the put.
   */
  readonly kind: 'update' | 'delete' | 'replace';
  /** The server that makes the update or the deletion. Undefined if etcd is written directly. */
  readonly apiServer?: ApiServer | undefined;
}

export interface RestorePlan {
  /** The registry that gets the objects. */
  readonly now: Registry;
  readonly steps: readonly Step[];
  /** The objects to write, each with the mod_revision of the key now; 0 if it does not exist. */
  readonly writes: ReadonlyMap<StoredObject, number>;
  /** The objects to write whose key exists. */
  readonly overwrites: ReadonlyMap<StoredObject, Overwrite>;
  /**
   * For each object to write, the objects that must not be written after it, such as its owners.
   */
  readonly predecessors: ReadonlyMap<StoredObject, readonly StoredObject[]>;
  readonly allocations: Allocations;
  /** The objects that exist with their UID, and are kept as they are. */
  readonly present: readonly StoredObject[];
  /** The objects of `present` whose content users have changed since the past state. */
  readonly changed: readonly StoredObject[];
  /**
   * Objects that are not written, and need not be, such as Events. The restore is still complete.
   */
  readonly leftOut: readonly Finding[];
  /** Objects that cannot be written safely. They make the restore incomplete. */
  readonly refused: readonly Finding[];
  /**
   * Objects that are written but cannot work, such as a claim whose volume now belongs to another
   * claim. They also make the restore incomplete.
   */
  readonly impaired: readonly Finding[];
  /** Warnings about the written or kept objects, and about others that are missing or in danger. */
  readonly warnings: readonly Finding[];
  /** The unselected objects that are needed. Unless they are written, the restore is incomplete. */
  readonly dependencies: readonly Dependency[];
}

export interface PlanOptions {
  /** The registry from which the objects were read. */
  readonly past: Registry;
  /** The registry of the cluster that gets them. */
  readonly now: Registry;
  readonly nowMillis: number;
  /** Whether objects that exist may be reset or replaced (`--overwrite`). */
  readonly overwrites: boolean;
  /** Whether needed objects outside the selection are restored too (`--with-dependencies`). */
  readonly addsDependencies: boolean;
  /**
   * Changes and deletes the objects that exist. Without an API server, they are changed directly in
   * etcd, and only where that is safe.
   */
  readonly apiServer?: ApiServer | undefined;
  /** The paths of the objects that are deleted after the restore. */
  readonly deleted?: ReadonlySet<string>;
  /**
   * Whether to leave out the pods and EndpointSlices whose owner was never deleted. Its controller
   * has already made new ones in their place.
   */
  readonly skipsReplaced: boolean;
  /**
   * The values of `--name`, which may be an empty list. If this is undefined, the plan does not
   * look for changes in the objects that it keeps, and its `changed` is empty.
   */
  readonly names?: readonly string[];
}

/**
 * Decides what to write, and in which order. Only reads.
 * @throws RestoreTooLargeError
 */
export function planRestore(found: PastObjects, options: PlanOptions): Promise<RestorePlan> {
  return new Planner(found, options).plan();
}

/**
 * Where a needed object comes from: it is the given object of the past, or it is `present` in the
 * cluster, or it is `unknown` because the past state lacks it too.
 */
type Supply = StoredObject | 'present' | 'unknown';

/**
 * Why an object is not written. One that is `left-out` is no loss, unlike one that is `refused`.
 */
interface Exclusion {
  readonly kind: 'left-out' | 'refused';
  readonly reason: string;
}

const leftOut = (reason: string): Exclusion => ({ kind: 'left-out', reason });
const refused = (reason: string): Exclusion => ({ kind: 'refused', reason });

/**
 * Makes a plan in three passes. It *admits* each object, which decides about it by itself. It
 * *links* each to the objects that it needs. Then it drops the writes that would harm the cluster.
 */
class Planner {
  readonly #options: PlanOptions;
  readonly #objects: ObjectSet;
  /**
   * The paths of terminating objects whose deletion began before the oldest revision of the source.
   */
  readonly #tooLate: ReadonlySet<string>;
  readonly #allocations: Allocations;
  readonly #encryption: EncryptionCheck;
  readonly #subjects: SubjectIndex;
  /** What the cluster has at the paths that were looked up. */
  readonly #current = new Map<string, StoredObject | undefined>();
  /** What the past has at the paths, outside the selection, that were looked up. */
  readonly #unselected = new Map<string, StoredObject | undefined>();
  readonly #writes = new Map<StoredObject, number>();
  readonly #overwrites = new Map<StoredObject, Overwrite>();
  readonly #present = new Set<StoredObject>();
  /** The objects to write or keep whose needs are still to be found. */
  readonly #unlinked: StoredObject[] = [];
  /** Unselected objects of the cluster whose needs have been looked up. */
  readonly #visited = new Set<StoredObject>();
  readonly #leftOut = new Map<StoredObject, string>();
  readonly #refused = new Map<StoredObject, string>();
  readonly #impaired: Finding[] = [];
  /** A warning is reported only if its object is written or kept in the end. */
  readonly #warnings: Finding[] = [];
  /**
   * Objects outside the plan that the user may miss, by their paths. `of` is the object that they
   * belong to, such as the ServiceAccount of a deleted RoleBinding.
   */
  readonly #missing = new Map<string, Finding & { readonly of: StoredObject }>();
  readonly #dependencies = new Map<StoredObject, Dependency>();
  /**
   * For each object, what must be written for it to stay in the cluster. Each inner list holds
   * alternatives, such as several owners, of which one is enough.
   */
  readonly #requirements = new Map<StoredObject, StoredObject[][]>();
  readonly #predecessors = new Map<StoredObject, StoredObject[]>();

  constructor({ objects, tooLate }: PastObjects, options: PlanOptions) {
    this.#options = options;
    this.#objects = objects;
    this.#tooLate = tooLate;
    this.#allocations = new Allocations(options.past, options.now);
    this.#encryption = new EncryptionCheck(options.past, options.now);
    this.#subjects = new SubjectIndex(options.past);
  }

  async plan(): Promise<RestorePlan> {
    await this.#admitAll();
    await this.#linkAll();
    await this.#dropHarmful();
    const changed = await this.#findChanged();
    const predecessors = this.#writtenPredecessors();
    const order = writeOrder([...this.#writes.keys()], (object) => predecessors.get(object) ?? []);
    for (const object of order.cyclic) this.#refuse(object, 'its owners form a cycle');
    return await this.#result(order.steps, predecessors, changed);
  }

  /** The first pass: decides about each selected object by itself. */
  async #admitAll(): Promise<void> {
    const objects = this.#objects.all();
    const current = await this.#options.now.getAll(objects.map(({ path }) => path));
    for (const { path } of objects) this.#current.set(path, current.get(path));
    const done = await keepJobsFinished(this.#objects, current, this.#options);
    for (const object of this.#objects.all()) {
      if (done.has(object)) this.#leaveOut(object, 'their work has been done since');
      else await this.#admit(object);
    }
  }

  /** The second pass: links each object that is written or kept to the objects that it needs. */
  async #linkAll(): Promise<void> {
    // The list grows during the loop as dependencies are admitted, so those are linked too.
    for (const object of this.#unlinked) {
      if (this.#writes.has(object)) await this.#link(object);
      else if (this.#present.has(object)) await this.#linkPresent(object);
    }
  }

  /** Returns the predecessors of each write, without those that are not written themselves. */
  #writtenPredecessors(): Map<StoredObject, StoredObject[]> {
    return new Map(
      [...this.#writes.keys()].map((object) => {
        const all = this.#predecessors.get(object) ?? [];
        return [object, all.filter((predecessor) => this.#writes.has(predecessor))];
      }),
    );
  }

  /** Assembles the plan, without the remarks about objects that a later pass has dropped. */
  async #result(
    steps: readonly Step[],
    predecessors: RestorePlan['predecessors'],
    changed: readonly StoredObject[],
  ): Promise<RestorePlan> {
    const writes = this.#writes;
    const findings = (reasons: ReadonlyMap<StoredObject, string>): Finding[] =>
      [...reasons].map(([object, reason]) => ({ object, reason }));
    const isThere = (object: StoredObject): boolean =>
      writes.has(object) || this.#present.has(object);
    const missing = [...this.#missing.values()].filter(
      ({ object, of }) => (isThere(of) || this.#visited.has(of)) && !this.#plannedAt(object.path),
    );
    return {
      now: this.#options.now,
      steps,
      writes,
      overwrites: new Map([...this.#overwrites].filter(([object]) => writes.has(object))),
      predecessors,
      allocations: this.#allocations,
      present: [...this.#present],
      changed,
      leftOut: findings(this.#leftOut),
      refused: findings(this.#refused),
      impaired: this.#impaired.filter(({ object }) => isThere(object)),
      warnings: [
        ...this.#warnings.filter(({ object }) => isThere(object)),
        ...missing,
        ...(await this.#endangeredVolumes()),
      ],
      dependencies: [...this.#dependencies.values()].filter(
        ({ object, neededBy }) =>
          writes.has(object) || !(this.#leftOut.has(neededBy) || this.#refused.has(object)),
      ),
    };
  }

  /** Decides whether to keep, write, leave out or refuse an object, regardless of what it needs. */
  async #admit(object: StoredObject): Promise<void> {
    const current = await this.#currentAt(object.path);
    if (current !== undefined && this.#staysAsItIs(object, current)) {
      this.#present.add(object);
      this.#unlinked.push(object);
      return;
    }
    const isSame = current !== undefined && isSameObject(object, current);
    const exclusion =
      this.#exclusionByItself(object, isSame) ??
      (current && (await this.#exclusionByCurrent(object, current)));
    if (exclusion?.kind === 'left-out') return this.#leaveOut(object, exclusion.reason);
    if (exclusion?.kind === 'refused') return this.#refuse(object, exclusion.reason);
    const hindrance = current && this.#planOverwrite(object, current);
    if (hindrance !== undefined) return this.#refuse(object, hindrance);
    // An API server encrypts the object, and reserves its ports and addresses, by itself.
    if (this.#overwrites.get(object)?.apiServer !== undefined) return this.#write(object, current);
    await this.#admitDirectWrite(object, current, isSame);
  }

  /** Whether the cluster still has the object, and there is no reason to reset it. */
  #staysAsItIs(object: StoredObject, current: StoredObject): boolean {
    const { overwrites, now } = this.#options;
    if (!isSameObject(object, current) || current.isTerminating) return false;
    if (!overwrites || isRemade(object)) return true;
    return isSameObjectContent(current.keyValue, object.keyValue, now.options);
  }

  /**
   * Returns why the past version of an object is not worth writing, or not fit to be written.
   * @param isSame whether the cluster has a version of the same object
   */
  #exclusionByItself(object: StoredObject, isSame: boolean): Exclusion | undefined {
    if (isRemade(object)) return leftOut('Kubernetes makes them again');
    if (object.directory === ADDRESSES && object.holder !== undefined) {
      return leftOut('an address returns with its Service');
    }
    if (object.fault !== undefined) return refused(object.fault);
    if (this.#tooLate.has(object.path)) {
      return refused('its deletion began before the oldest revision of the source');
    }
    if (object.isTerminating) return leftOut('their deletion had begun earlier');
    const { expiresMillis } = object;
    if (!isSame && expiresMillis !== undefined && expiresMillis <= this.#options.nowMillis) {
      return leftOut('the Job has finished, and its time to live is over');
    }
    return undefined;
  }

  /** Returns why `current`, which the cluster has under the object's key, is in the way. */
  async #exclusionByCurrent(
    object: StoredObject,
    current: StoredObject,
  ): Promise<Exclusion | undefined> {
    const { overwrites } = this.#options;
    // A terminating namespace or definition is not even overwritten on request. The controller that
    // empties it would not notice that the deletion is taken back.
    if (current.isTerminating && (!overwrites || isContainer(object))) {
      const containers = await Promise.all(containersOf(object).map((at) => this.#currentAt(at)));
      const isFinal = isContainer(object) || containers.some((one) => one?.isTerminating);
      const remedy =
        isSameObject(object, current) && !isFinal
          ? '--overwrite takes the deletion back'
          : 'repeat the command when it is gone';
      return refused(`it is still being deleted; ${remedy}`);
    }
    if (overwrites) return undefined;
    // For example, a StatefulSet has made a new pod under the name of the deleted one.
    const hasSameOwner = current.owners.some(({ uid }) => uid === object.owners[0]?.uid);
    return hasSameOwner && this.#isReplaceable(object) ? leftOut(REPLACED) : refused(EXISTS_AGAIN);
  }

  /**
   * Plans to write an object directly to etcd. No API server sees such a write, so this first
   * checks that the value can be decrypted there, and that a Service's ports and addresses are
   * free.
   */
  async #admitDirectWrite(
    object: StoredObject,
    current: StoredObject | undefined,
    isSame: boolean,
  ): Promise<void> {
    const { directory, hiddenBy } = object;
    const { refusal, warning } = await this.#encryption.judge(object);
    if (refusal !== undefined) return this.#refuse(object, refusal);
    const obstacle = directory === SERVICES ? await this.#allocations.admit(object) : undefined;
    if (obstacle !== undefined) return this.#refuse(object, obstacle);
    if (hiddenBy !== undefined) {
      const reason = 'not decrypted, so owners and deletionTimestamp are unknown';
      this.#warnings.push({ object, reason });
    }
    if (warning !== undefined) this.#warnings.push({ object, reason: warning });
    if (directory === JOBS && !isSame && !object.isFinished) {
      this.#warnings.push({
        object,
        reason: 'the history does not show that it has finished, so it runs again',
      });
    }
    this.#write(object, current);
  }

  #write(object: StoredObject, current: StoredObject | undefined): void {
    this.#writes.set(object, current?.keyValue.modRevision ?? 0);
    this.#unlinked.push(object);
  }

  /** Chooses how to write an object whose key exists, or returns why it cannot be written. */
  #planOverwrite(object: StoredObject, current: StoredObject): string | undefined {
    const { apiServer, now } = this.#options;
    if (!isSameObject(object, current))
      return void this.#overwrites.set(object, { current, kind: 'replace' });
    // Two updates are impossible through an API server: taking back a deletion that has begun, and
    // binding a volume to its restored claim at the same revision at which the claim is written.
    const needsEtcd =
      current.isTerminating ||
      (this.#objects.get(object.holder ?? '') !== undefined &&
        object.holderUid !== current.holderUid);
    const isServed =
      apiServer !== undefined && !needsEtcd && canAskApiServer({ current, wanted: object });
    this.#overwrites.set(object, { current, kind: 'update', ...(isServed && { apiServer }) });
    if (apiServer !== undefined && !isServed) {
      this.#warnings.push({
        object,
        reason: 'the API server cannot be asked for this, so it is written to etcd',
      });
    }
    const value =
      refusalIfImmutable(object, current, now.options, apiServer?.flags) ??
      (isServed ? undefined : directUpdate(object, current, now.options));
    return typeof value === 'string' ? value : undefined;
  }

  /**
   * Finds what an object to write needs: its namespace and definition, its node, its owners, the
   * objects that it refers to, and for Endpoints their Service. Drops the object if Kubernetes
   * would delete it again, as it does a pod whose node is gone.
   */
  async #link(object: StoredObject): Promise<void> {
    const { directory, namespace, name, node } = object;
    const service = directory === ENDPOINTS ? [pathOf(SERVICES, namespace, name)] : [];
    for (const path of [...containersOf(object), ...service]) {
      const current = await this.#currentAt(path);
      if (current?.isTerminating) {
        return this.#refuse(object, `${shownObject(current)} is still being deleted`);
      }
      const supply = await this.#supply(object, path);
      if (typeof supply === 'string') continue;
      addTo(this.#requirements, object, [supply]);
      // A Namespace is the exception: it is written after its contents. While it is missing,
      // controllers cannot create anything in it, and so cannot make substitutes for objects that
      // are not back yet.
      if (supply.directory !== NAMESPACES) this.#writeAfter(object, supply);
    }
    if (node !== undefined && (await this.#isNodeGone(object, `minions/${node}`))) {
      if (object.owners.length > 0) return this.#leaveOut(object, 'their nodes are gone');
      return this.#refuse(object, `its node ${shownText(node)} is gone`);
    }
    await this.#linkOwners(object);
    if (!this.#writes.has(object)) return;
    await this.#requireNewReferences(object);
    await this.#linkReferences(object, object.references);
    if (directory === VOLUMES) await this.#linkClaim(object);
  }

  /**
   * Keeps an object that works from being pointed at a deleted one, such as the ConfigMap that a
   * sync has pruned. It is overwritten only if what it newly refers to is restored with it.
   */
  async #requireNewReferences(object: StoredObject): Promise<void> {
    const current = this.#overwrites.get(object)?.current;
    if (current === undefined) return;
    for (const path of object.references) {
      // Volumes have their own rules, in `#checkVolume`.
      if (current.references.includes(path) || path.startsWith(`${VOLUMES}/`)) continue;
      if ((await this.#currentAt(path)) !== undefined) continue;
      // Some tools prune before they apply, so the past state may lack the object already.
      const needed =
        (await this.#pastAt(path, object.revision)) ??
        (await deletedWhileUsed(this.#options.past, path, object));
      if (needed === undefined) {
        const reason = `it refers to ${shownText(path)}, which is neither in the cluster nor at revision ${object.revision}`;
        this.#warnings.push({ object, reason });
        continue;
      }
      if (this.#objects.get(path) === undefined) this.#unselected.set(path, needed);
      addTo(this.#requirements, object, [await this.#depend(object, needed)]);
    }
  }

  /**
   * Finds what a kept object needs. An earlier restore may have brought the object back without its
   * dependencies.
   */
  async #linkPresent(object: StoredObject): Promise<void> {
    const current = await this.#currentAt(object.path);
    if (current === undefined || isRemade(object)) return;
    for (const path of containersOf(object)) await this.#supply(object, path);
    await this.#linkReferences(object, current.references);
  }

  /** Finds the objects that an object refers to, and the bindings and webhooks that refer to it. */
  async #linkReferences(object: StoredObject, references: readonly string[]): Promise<void> {
    for (const path of references) {
      const supply = await this.#supply(object, path);
      if (path.startsWith(`${VOLUMES}/`)) await this.#checkVolume(object, path, supply);
      // A claim or ServiceAccount that the cluster has may itself lack something: an earlier
      // restore may have written a claim but not its volume. So its needs are looked up too.
      if (supply === 'present' && [CLAIMS, ACCOUNTS].some((one) => path.startsWith(`${one}/`))) {
        await this.#visit(await this.#pastAt(path, object.revision));
      }
    }
    for (const user of await this.#subjects.naming(object)) await this.#linkUser(object, user);
    for (const user of await this.#subjects.deletedBefore(object)) {
      if ((await this.#currentAt(user.path)) !== undefined) continue;
      if (!(await this.#hasNamespace(user))) continue;
      const when = `was deleted before that state; --rev ${user.revision} has it`;
      this.#noteMissing(user, object, `it named ${shownObject(object)}, and ${when}`);
    }
  }

  /** Finds the needs of an unselected object that the cluster has. */
  async #visit(object: StoredObject | undefined): Promise<void> {
    if (object === undefined || this.#objects.get(object.path) || this.#visited.has(object)) return;
    this.#visited.add(object);
    await this.#linkPresent(object);
  }

  /**
   * Deals with a past binding, webhook or APIService (`user`) that named the object. A deleted
   * binding becomes a dependency of its ServiceAccount. A deleted webhook or APIService is only
   * reported.
   */
  async #linkUser(object: StoredObject, user: StoredObject): Promise<void> {
    if (this.#objects.get(user.path) !== undefined || !(await this.#hasNamespace(user))) return;
    const current = await this.#currentAt(user.path);
    if (current === undefined && object.directory === ACCOUNTS) {
      await this.#supply(object, user.path);
    } else if (current === undefined) {
      // A restored webhook or APIService would make requests fail until its Service has pods again.
      const advice = 'restore it by its name once the pods run';
      this.#noteMissing(user, object, `it used ${shownObject(object)}, and is gone; ${advice}`);
    } else if (namesOf(object).some((name) => current.subjects.includes(name))) {
      await this.#visit(await this.#pastAt(user.path, object.revision));
    } else {
      this.#noteMissing(user, object, `it no longer names ${shownObject(object)}`);
    }
  }

  /** Whether the namespace of an object will exist after the restore, if it needs one. */
  async #hasNamespace({ namespace }: StoredObject): Promise<boolean> {
    const path = pathOf(NAMESPACES, '', namespace);
    return (
      namespace === '' || (this.#plannedAt(path) ?? (await this.#currentAt(path))) !== undefined
    );
  }

  #noteMissing(object: StoredObject, of: StoredObject, reason: string): void {
    if (!this.#missing.has(object.path)) this.#missing.set(object.path, { object, of, reason });
  }

  /**
   * Requires one of an object's owners to be in the cluster or to be restored. The garbage
   * collector deletes an object as soon as none of its owners exists.
   */
  async #linkOwners(object: StoredObject): Promise<void> {
    const supplies: Supply[] = [];
    for (const owner of object.owners) supplies.push(await this.#supplyOwner(object, owner));
    const owners = supplies.filter((supply) => typeof supply !== 'string');
    for (const owner of owners) this.#writeAfter(object, owner);
    const [first] = object.owners;
    if (first === undefined || supplies.includes('present')) return;
    if (owners.length > 0) return addTo(this.#requirements, object, owners);
    const owner = shownText(`${first.kind} ${first.name}`);
    const reason = `its owner ${owner} is neither in the cluster nor at revision ${object.revision}`;
    this.#refuse(object, reason);
  }

  /**
   * Looks for an owner in the past and in the cluster. Leaves `object` out if the owner has existed
   * all along, and so has replaced it.
   */
  async #supplyOwner(object: StoredObject, owner: OwnerReference): Promise<Supply> {
    const { past, now } = this.#options;
    // The UID of a value that is not decrypted is unknown, so its name has to be enough.
    const isIt = (found: StoredObject | undefined): found is StoredObject =>
      found !== undefined && (found.uid === owner.uid || found.hiddenBy !== undefined);
    for (const path of await past.ownerPaths(owner, object.namespace, object.revision)) {
      const earlier = await this.#pastAt(path, object.revision);
      if (!isIt(earlier)) continue;
      const current = await this.#currentAt(path);
      if (!isIt(current) || current.isTerminating) return this.#depend(object, earlier);
      if (this.#isReplaceable(object) && hasLivedOn(earlier, current)) {
        this.#leaveOut(object, REPLACED);
      }
      return 'present';
    }
    for (const path of await now.ownerPaths(owner, object.namespace)) {
      const current = await this.#currentAt(path);
      if (isIt(current) && !current.isTerminating) return 'present';
    }
    return 'unknown';
  }

  /** Returns where the object at `path`, which `object` needs, comes from. */
  async #supply(object: StoredObject, path: string): Promise<Supply> {
    if ((await this.#currentAt(path)) !== undefined) return 'present';
    const earlier = await this.#pastAt(path, object.revision);
    return earlier === undefined ? 'unknown' : this.#depend(object, earlier);
  }

  /**
   * Records a past object as a dependency of another, unless it is selected anyway, and returns it.
   * With `--with-dependencies`, it is also added to the plan.
   */
  async #depend(neededBy: StoredObject, object: StoredObject): Promise<StoredObject> {
    if (this.#objects.get(object.path) === object || this.#dependencies.has(object)) return object;
    this.#dependencies.set(object, { object, neededBy });
    if (this.#options.addsDependencies) {
      this.#objects.add(object);
      await this.#admit(object);
    }
    return object;
  }

  /**
   * Whether the node of a pod has been deleted and is not restored. A Node is never offered as a
   * dependency, because writing its object would not bring the machine back.
   */
  async #isNodeGone({ revision }: StoredObject, path: string): Promise<boolean> {
    if ((await this.#currentAt(path)) !== undefined) return false;
    const node = await this.#pastAt(path, revision);
    return node !== undefined && !this.#writes.has(node);
  }

  /** Reports a claim whose volume is missing, is bound to another claim, or is being deleted. */
  async #checkVolume(claim: StoredObject, path: string, supply: Supply): Promise<void> {
    if (supply === 'unknown') {
      const reason = `its volume ${shownText(path.slice(VOLUMES.length + 1))} is neither in the cluster nor at revision ${claim.revision}`;
      this.#warnings.push({ object: claim, reason });
    }
    const volume = await this.#currentAt(path);
    if (volume === undefined || this.#plannedAt(path) !== undefined) return;
    const { holder = claim.path, holderUid = claim.uid, isTerminating } = volume;
    const isTaken = holder !== claim.path || holderUid !== claim.uid;
    if (!isTaken && !isTerminating) return;
    const state = isTaken ? 'now belongs to another claim' : 'is being deleted';
    this.#impaired.push({ object: claim, reason: `${shownObject(volume)} ${state}` });
  }

  /**
   * Makes sure that a PersistentVolume is not written without its claim. Kubernetes would release
   * such a volume, and erase it unless its reclaim policy is Retain.
   */
  async #linkClaim(volume: StoredObject): Promise<void> {
    const { holder, holderUid, isReclaimed } = volume;
    if (holder === undefined || holderUid === undefined) return;
    if (isReclaimed && this.#writes.get(volume) === 0) {
      const reason = 'its reclaim policy is not Retain, so its data may have been erased';
      this.#warnings.push({ object: volume, reason });
    }
    const current = await this.#currentAt(holder);
    if (current?.uid === holderUid && !current.isTerminating) return;
    const claim = this.#objects.get(holder);
    if (claim?.uid === holderUid) {
      this.#writeAfter(volume, claim);
      if (isReclaimed) addTo(this.#requirements, volume, [claim]);
    } else if (isReclaimed) {
      this.#refuse(volume, 'without its claim, Kubernetes would erase it');
    }
  }

  /**
   * The third pass: refuses the writes that would damage the cluster. A refusal may make other
   * writes harmful, as when a claim is replaced but its volume is no longer reset with it. So the
   * checks are repeated until a round refuses nothing, and only the remarks of that round are kept.
   */
  async #dropHarmful(): Promise<void> {
    const { past, now, apiServer, deleted = new Set<string>() } = this.#options;
    const state = {
      past,
      now,
      apiServer,
      currentAt: (path: string) => this.#currentAt(path),
      plannedAt: (path: string) => this.#plannedAt(path),
    };
    const [check, releases] = [new HarmCheck(state), new ReleaseCheck(state, deleted)];
    for (;;) {
      this.#dropUnsupported();
      const count = this.#writes.size;
      const { warnings, impaired } = await this.#judgeWrites(check, releases);
      if (this.#writes.size === count) await this.#dropRefusedByServer();
      if (this.#writes.size < count) continue;
      for (const warning of warnings) this.#warnings.push(warning);
      for (const finding of impaired) this.#impaired.push(finding);
      return;
    }
  }

  /**
   * Runs the checks once on every planned write. Applies their refusals, and returns their remarks.
   */
  async #judgeWrites(
    check: HarmCheck,
    releases: ReleaseCheck,
  ): Promise<{ warnings: Finding[]; impaired: Finding[] }> {
    const { apiServer } = this.#options;
    const displaced = await this.#displacedUids();
    const warnings: Finding[] = [];
    const impaired: Finding[] = [];
    for (const object of this.#writes.keys()) {
      const verdicts = [...(await check.judge(object, displaced)), await releases.judge(object)];
      const current = await this.#currentAt(object.path);
      for (const { refusal, warning, impairment, deletesFirst } of verdicts) {
        if (refusal !== undefined) this.#refuse(object, refusal);
        if (warning !== undefined) warnings.push({ object, reason: warning });
        if (impairment !== undefined) impaired.push({ object, reason: impairment });
        if (deletesFirst && current) {
          this.#overwrites.set(object, { current, kind: 'delete', apiServer });
        }
      }
    }
    return { warnings, impaired };
  }

  /** Returns the UIDs of the cluster's objects that the plan replaces with other objects. */
  async #displacedUids(): Promise<Set<string>> {
    const displaced = new Set<string>();
    for (const object of this.#writes.keys()) {
      const current = await this.#currentAt(object.path);
      if (current !== undefined && !isSameObject(object, current)) displaced.add(current.uid);
    }
    return displaced;
  }

  /** Has the API server try each of its changes as a dry run, and drops those that it refuses. */
  async #dropRefusedByServer(): Promise<void> {
    const { now } = this.#options;
    const all = [...this.#overwrites].filter(
      ([object, { apiServer }]) => apiServer && this.#writes.has(object),
    );
    for (let at = 0; at < all.length; at += CONCURRENT_DRY_RUNS) {
      const runs = all
        .slice(at, at + CONCURRENT_DRY_RUNS)
        .map(async ([object, { current, kind, apiServer }]) => {
          const refusal = await apiServer?.refusalOf({
            now,
            current,
            wanted: kind === 'update' ? object : undefined,
          });
          if (refusal !== undefined) this.#refuse(object, refusal);
        });
      await Promise.all(runs);
    }
  }

  /**
   * Returns the kept objects that users have changed since the past state. Such an object is
   * refused instead if it was asked for by name, or if the plan has nothing to write: the user then
   * probably wants the earlier content, and a success would be misleading.
   */
  async #findChanged(): Promise<StoredObject[]> {
    const { names, now } = this.#options;
    const changed: StoredObject[] = [];
    for (const object of names === undefined ? [] : this.#present) {
      const current = await this.#currentAt(object.path);
      const isNamed = names?.includes(object.name);
      if (current === undefined || (object.owners.length > 0 && !isNamed)) continue;
      if (!hasChanged(object, current, now.options)) continue;
      if (isNamed || (this.#writes.size === 0 && hasLivedOn(object, current))) {
        this.#present.delete(object);
        this.#refuse(object, CHANGED);
      } else {
        changed.push(object);
      }
    }
    return changed;
  }

  /**
   * Returns warnings about volumes that Kubernetes may soon erase. If a claim or namespace is
   * refused, the user is told to wait until the terminating one is gone, or may delete the one that
   * has taken its name. Either removes the claim, which erases its volume unless the reclaim policy
   * is Retain.
   */
  async #endangeredVolumes(): Promise<Finding[]> {
    const doomed = await this.#doomedHolders();
    const findings: Finding[] = [];
    if (doomed.size === 0) return findings;
    for await (const volume of this.#options.now.list(VOLUMES)) {
      const { holder, isReclaimed } = volume;
      if (holder === undefined || !isReclaimed) continue;
      const [, namespace = '', name = ''] = holder.split('/');
      if (!doomed.has(holder) && !doomed.has(pathOf(NAMESPACES, '', namespace))) continue;
      const danger = `Kubernetes erases it when its claim ${shownText(`${namespace}/${name}`)} is gone`;
      findings.push({
        object: this.#options.now.hold(volume),
        reason: `${danger}; ${retainAdvice(volume, this.#options.apiServer?.flags)}`,
      });
    }
    return findings;
  }

  /** Returns the paths of the claims and namespaces that stay missing, or are likely to go. */
  async #doomedHolders(): Promise<Set<string>> {
    const doomed = new Set<string>();
    for (const [object, reason] of this.#refused) {
      const current = await this.#currentAt(object.path);
      const isInTheWay = current?.isTerminating || reason === EXISTS_AGAIN;
      const isHolder = object.directory === CLAIMS || object.directory === NAMESPACES;
      if (isHolder && (isInTheWay || current === undefined)) doomed.add(object.path);
    }
    for (const [path, current] of this.#current) {
      if (current?.directory === NAMESPACES && current.isTerminating) doomed.add(path);
    }
    return doomed;
  }

  /** Drops the objects that would not stay, because something that they require is not written. */
  #dropUnsupported(): void {
    const supported = new Map<StoredObject, StoredObject[]>();
    for (const [object, lists] of this.#requirements) {
      for (const required of lists.flat()) addTo(supported, required, object);
    }
    /**
     * For each dropped object, the root cause: if a pod is dropped because of its ReplicaSet, and
     * that because of its Deployment, both name the Deployment.
     */
    const causes = new Map<StoredObject, StoredObject>();
    const queue = [...this.#requirements.keys()];
    for (const object of queue) {
      if (!this.#writes.has(object)) continue;
      const lists = this.#requirements.get(object) ?? [];
      const [missing] = lists.find((list) => !list.some((one) => this.#writes.has(one))) ?? [];
      if (missing === undefined) continue;
      const cause = causes.get(missing) ?? missing;
      causes.set(object, cause);
      const harmless = this.#leftOut.get(cause);
      if (harmless !== undefined) this.#leaveOut(object, harmless);
      else this.#refuse(object, `it needs ${shownObject(cause)}, which is not restored`);
      for (const dependent of supported.get(object) ?? []) queue.push(dependent);
    }
  }

  #isReplaceable({ directory }: StoredObject): boolean {
    return this.#options.skipsReplaced && REPLACED_DIRECTORIES.has(directory);
  }

  /** Notes that an object must not be written before `predecessor`. */
  #writeAfter(object: StoredObject, predecessor: StoredObject): void {
    addTo(this.#predecessors, object, predecessor);
  }

  #leaveOut(object: StoredObject, reason: string): void {
    this.#writes.delete(object);
    this.#leftOut.set(object, reason);
  }

  #refuse(object: StoredObject, reason: string): void {
    this.#writes.delete(object);
    this.#refused.set(object, reason);
  }

  #plannedAt(path: string): StoredObject | undefined {
    const object = this.#objects.get(path);
    return object && this.#writes.has(object) ? object : undefined;
  }

  async #currentAt(path: string): Promise<StoredObject | undefined> {
    if (!this.#current.has(path)) {
      const { now } = this.#options;
      const found = await now.get(path);
      this.#current.set(path, found && now.hold(found));
    }
    return this.#current.get(path);
  }

  /** Returns the selected object at a path, or else what the past had there before its deletion. */
  async #pastAt(path: string, revision: number): Promise<StoredObject | undefined> {
    const selected = this.#objects.get(path);
    if (selected !== undefined) return selected;
    if (!this.#unselected.has(path)) {
      const { past } = this.#options;
      const found = await past.get(path, revision);
      const earlier = found && (await past.beforeDeletion(found));
      this.#unselected.set(path, earlier && past.hold(earlier));
    }
    return this.#unselected.get(path);
  }
}

/**
 * Returns the object at `path` as it was before its deletion, if it was deleted between the
 * creation of `user` and the state from which `user` was read.
 */
async function deletedWhileUsed(
  past: Registry,
  path: string,
  user: StoredObject,
): Promise<StoredObject | undefined> {
  const { compacted } = await past.source.revisions();
  const span = { from: Math.max(user.keyValue.createRevision, compacted) + 1, to: user.revision };
  if (span.from > span.to) return undefined;
  const range = { key: past.keyOf(path), rangeEnd: EMPTY_BYTES };
  const [last] = await lastVersions(past, range, () => true, span);
  const earlier = last && (await past.beforeDeletion(last));
  return earlier && past.hold(earlier);
}
