import { shownText } from '../../../base/shown-key.js';
import { Allocations } from './allocations.js';
import { type ApiServer, isServable } from './api-server.js';
import { EncryptionCheck } from './encryption-check.js';
import { keepJobsFinished } from './finished-jobs.js';
import { HarmCheck, retainAdvice } from './harm-check.js';
import { addTo, type ObjectSet } from './object-set.js';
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

/** Objects that a running controller replaces. */
const REPLACED_DIRECTORIES = new Set([PODS, SLICES]);
const CONCURRENT_DRY_RUNS = 8;
export const REPLACED = 'their owners replace them';
export const EXISTS_AGAIN = 'it exists again, as another object';
export const CHANGED = 'it differs from the present one, which is kept; --overwrite resets it';

/** Something that a user should know about an object. Names in the reason are escaped. */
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
  /** `update`: it is the same object. Another one is deleted first, or just replaced. */
  readonly kind: 'update' | 'delete' | 'replace';
  /** Makes the update or the deletion. Undefined: they are written to etcd. */
  readonly apiServer?: ApiServer | undefined;
}

export interface RestorePlan {
  /** The registry that gets the objects. */
  readonly now: Registry;
  readonly steps: readonly Step[];
  /** The objects to write, each with the mod_revision of the key now; 0 if it does not exist. */
  readonly writes: ReadonlyMap<StoredObject, number>;
  /** For those of them whose key exists. */
  readonly overwrites: ReadonlyMap<StoredObject, Overwrite>;
  /** For an object to write, those that must have been written for it to stay. */
  readonly predecessors: ReadonlyMap<StoredObject, readonly StoredObject[]>;
  readonly allocations: Allocations;
  /** The objects that exist with their UID, and are kept as they are. */
  readonly present: readonly StoredObject[];
  /** Those of the present objects that users have changed since. */
  readonly changed: readonly StoredObject[];
  /** Not written, which is no loss. */
  readonly leftOut: readonly Finding[];
  /** Not written, which makes the restore incomplete. */
  readonly refused: readonly Finding[];
  /** Written, but unable to work, which also makes the restore incomplete. */
  readonly impaired: readonly Finding[];
  /** About the written objects, and about others that are missing or in danger. */
  readonly warnings: readonly Finding[];
  /** Unless they are among the writes, the restore is incomplete. */
  readonly dependencies: readonly Dependency[];
}

export interface PlanOptions {
  readonly past: Registry;
  readonly now: Registry;
  readonly nowMillis: number;
  readonly overwrites: boolean;
  readonly addsDependencies: boolean;
  /** Changes and deletes the objects that exist. Without it, only what is safe is done to them. */
  readonly apiServer?: ApiServer | undefined;
  /** The paths of the objects that are deleted after the restore. */
  readonly deleted?: ReadonlySet<string>;
  /** Whether to leave out the pods of controllers that were never deleted. */
  readonly skipsReplaced: boolean;
  /** The names that the user has selected. Absent if changed objects are of no interest. */
  readonly names?: readonly string[];
}

/**
 * Decides what to write, and in which order. Only reads.
 * @throws RestoreTooLargeError
 */
export function planRestore(found: PastObjects, options: PlanOptions): Promise<RestorePlan> {
  return new Planner(found, options).plan();
}

/** Where something that an object needs comes from. `unknown`: the past state lacks it, too. */
type Supply = StoredObject | 'present' | 'unknown';

class Planner {
  readonly #options: PlanOptions;
  readonly #objects: ObjectSet;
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
  readonly #visited = new Set<StoredObject>();
  readonly #leftOut = new Map<StoredObject, string>();
  readonly #refused = new Map<StoredObject, string>();
  readonly #impaired: Finding[] = [];
  /** These count only if their object is written or kept in the end. */
  readonly #warnings: Finding[] = [];
  /** Objects outside the plan that belong to one in it, by their paths. */
  readonly #missing = new Map<string, Finding & { readonly of: StoredObject }>();
  readonly #dependencies = new Map<StoredObject, Dependency>();
  /** For each object, lists of alternatives: one object of each list must be written. */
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
    const objects = this.#objects.all();
    const current = await this.#options.now.getAll(objects.map(({ path }) => path));
    for (const { path } of objects) this.#current.set(path, current.get(path));
    const done = await keepJobsFinished(this.#objects, current, this.#options);
    for (const object of this.#objects.all()) {
      if (done.has(object)) this.#leaveOut(object, 'their work has been done since');
      else await this.#admit(object);
    }
    // This also visits the dependencies that are added on the way.
    for (const object of this.#unlinked) {
      if (this.#writes.has(object)) await this.#link(object);
      else if (this.#present.has(object)) await this.#linkPresent(object);
    }
    await this.#dropHarmful();
    const changed = await this.#findChanged();
    const writes = this.#writes;
    const predecessors = new Map(
      [...writes.keys()].map((object) => {
        const all = this.#predecessors.get(object) ?? [];
        return [object, all.filter((predecessor) => writes.has(predecessor))];
      }),
    );
    const order = writeOrder([...writes.keys()], (object) => predecessors.get(object) ?? []);
    for (const object of order.cyclic) this.#refuse(object, 'its owners form a cycle');
    const findings = (reasons: ReadonlyMap<StoredObject, string>): Finding[] =>
      [...reasons].map(([object, reason]) => ({ object, reason }));
    const isThere = (object: StoredObject): boolean =>
      writes.has(object) || this.#present.has(object);
    const missing = [...this.#missing.values()].filter(
      ({ object, of }) => (isThere(of) || this.#visited.has(of)) && !this.#plannedAt(object.path),
    );
    return {
      now: this.#options.now,
      steps: order.steps,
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

  /** Decides about an object by itself. */
  async #admit(object: StoredObject): Promise<void> {
    const { overwrites, nowMillis, now } = this.#options;
    const { directory, keyValue, hiddenBy } = object;
    const current = await this.#currentAt(object.path);
    const isSame = current !== undefined && isSameObject(object, current);
    if (isSame && !current.isTerminating) {
      if (
        !overwrites ||
        isRemade(object) ||
        isSameObjectContent(current.keyValue, keyValue, now.options)
      ) {
        this.#present.add(object);
        return void this.#unlinked.push(object);
      }
    }
    if (isRemade(object)) return this.#leaveOut(object, 'Kubernetes makes them again');
    if (directory === ADDRESSES && object.holder !== undefined) {
      return this.#leaveOut(object, 'an address returns with its Service');
    }
    if (object.fault !== undefined) return this.#refuse(object, object.fault);
    if (this.#tooLate.has(object.path)) {
      return this.#refuse(object, 'its deletion began before the oldest revision of the source');
    }
    if (object.isTerminating) return this.#leaveOut(object, 'their deletion had begun earlier');
    if (!isSame && object.expiresMillis !== undefined && object.expiresMillis <= nowMillis) {
      return this.#leaveOut(object, 'the Job has finished, and its time to live is over');
    }
    // The controller that empties a namespace would not notice that the deletion is taken back.
    if (current?.isTerminating && (!overwrites || isContainer(object))) {
      const containers = await Promise.all(containersOf(object).map((at) => this.#currentAt(at)));
      const isFinal = isContainer(object) || containers.some((one) => one?.isTerminating);
      const remedy =
        isSame && !isFinal
          ? '--overwrite takes the deletion back'
          : 'repeat the command when it is gone';
      return this.#refuse(object, `it is still being deleted; ${remedy}`);
    }
    if (current !== undefined && !overwrites) {
      const isSibling = current.owners.some(({ uid }) => uid === object.owners[0]?.uid);
      if (isSibling && this.#isReplaceable(object)) return this.#leaveOut(object, REPLACED);
      return this.#refuse(object, EXISTS_AGAIN);
    }
    const hindrance = current && this.#planOverwrite(object, current);
    if (hindrance !== undefined) return this.#refuse(object, hindrance);
    if (this.#overwrites.get(object)?.apiServer !== undefined) return this.#write(object, current);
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

  /** Chooses the way of a write to a key that exists, or returns why there is none. */
  #planOverwrite(object: StoredObject, current: StoredObject): string | undefined {
    const { apiServer, now } = this.#options;
    if (!isSameObject(object, current))
      return void this.#overwrites.set(object, { current, kind: 'replace' });
    // No API server takes a deletion back, or changes a volume at one revision with its claim.
    const needsEtcd =
      current.isTerminating ||
      (this.#objects.get(object.holder ?? '') !== undefined &&
        object.holderUid !== current.holderUid);
    const isServed =
      apiServer !== undefined && !needsEtcd && isServable({ current, wanted: object });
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

  /** Finds what an object needs. */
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
      if (supply.directory !== NAMESPACES) this.#follow(object, supply);
    }
    if (node !== undefined && (await this.#isNodeGone(object, `minions/${node}`))) {
      if (object.owners.length > 0) return this.#leaveOut(object, 'their nodes are gone');
      return this.#refuse(object, `its node ${shownText(node)} is gone`);
    }
    await this.#linkOwners(object);
    if (!this.#writes.has(object)) return;
    await this.#linkReferences(object, object.references);
    if (directory === VOLUMES) await this.#linkClaim(object);
  }

  /** An object that is there may still lack what it needs, for example after an earlier restore. */
  async #linkPresent(object: StoredObject): Promise<void> {
    const current = await this.#currentAt(object.path);
    if (current === undefined || isRemade(object)) return;
    for (const path of containersOf(object)) await this.#supply(object, path);
    await this.#linkReferences(object, current.references);
  }

  async #linkReferences(object: StoredObject, references: readonly string[]): Promise<void> {
    for (const path of references) {
      const supply = await this.#supply(object, path);
      if (path.startsWith(`${VOLUMES}/`)) await this.#checkVolume(object, path, supply);
      // An earlier restore may have written the claim of a workload, but not its volume.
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

  /** @param user a binding, webhook or APIService that named the object */
  async #linkUser(object: StoredObject, user: StoredObject): Promise<void> {
    if (this.#objects.get(user.path) !== undefined || !(await this.#hasNamespace(user))) return;
    const current = await this.#currentAt(user.path);
    if (current === undefined && object.directory === ACCOUNTS) {
      await this.#supply(object, user.path);
    } else if (current === undefined) {
      // It would make requests fail as long as the Service has no pods.
      const advice = 'restore it by its name once the pods run';
      this.#noteMissing(user, object, `it used ${shownObject(object)}, and is gone; ${advice}`);
    } else if (namesOf(object).some((name) => current.subjects.includes(name))) {
      await this.#visit(await this.#pastAt(user.path, object.revision));
    } else {
      this.#noteMissing(user, object, `it no longer names ${shownObject(object)}`);
    }
  }

  async #hasNamespace({ namespace }: StoredObject): Promise<boolean> {
    const path = pathOf(NAMESPACES, '', namespace);
    return (
      namespace === '' || (this.#plannedAt(path) ?? (await this.#currentAt(path))) !== undefined
    );
  }

  #noteMissing(object: StoredObject, of: StoredObject, reason: string): void {
    if (!this.#missing.has(object.path)) this.#missing.set(object.path, { object, of, reason });
  }

  /** The garbage collector keeps an object as long as one of its owners exists. */
  async #linkOwners(object: StoredObject): Promise<void> {
    const supplies: Supply[] = [];
    for (const owner of object.owners) supplies.push(await this.#supplyOwner(object, owner));
    const owners = supplies.filter((supply) => typeof supply !== 'string');
    for (const owner of owners) this.#follow(object, owner);
    const [first] = object.owners;
    if (first === undefined || supplies.includes('present')) return;
    if (owners.length > 0) return addTo(this.#requirements, object, owners);
    const owner = shownText(`${first.kind} ${first.name}`);
    const reason = `its owner ${owner} is neither in the cluster nor at revision ${object.revision}`;
    this.#refuse(object, reason);
  }

  async #supplyOwner(object: StoredObject, owner: OwnerReference): Promise<Supply> {
    const { past, now } = this.#options;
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

  async #supply(object: StoredObject, path: string): Promise<Supply> {
    if ((await this.#currentAt(path)) !== undefined) return 'present';
    const earlier = await this.#pastAt(path, object.revision);
    return earlier === undefined ? 'unknown' : this.#depend(object, earlier);
  }

  /** Notes that an object needs one from the past, and returns that one. */
  async #depend(neededBy: StoredObject, object: StoredObject): Promise<StoredObject> {
    if (this.#objects.get(object.path) === object || this.#dependencies.has(object)) return object;
    this.#dependencies.set(object, { object, neededBy });
    if (this.#options.addsDependencies) {
      this.#objects.add(object);
      await this.#admit(object);
    }
    return object;
  }

  /** A node is not offered: its object would not bring the machine back. */
  async #isNodeGone({ revision }: StoredObject, path: string): Promise<boolean> {
    if ((await this.#currentAt(path)) !== undefined) return false;
    const node = await this.#pastAt(path, revision);
    return node !== undefined && !this.#writes.has(node);
  }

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

  /** A volume that appears without its claim is released, and by its policy perhaps erased. */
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
      this.#follow(volume, claim);
      if (isReclaimed) addTo(this.#requirements, volume, [claim]);
    } else if (isReclaimed) {
      this.#refuse(volume, 'without its claim, Kubernetes would erase it');
    }
  }

  /** Refuses the writes that would damage the cluster. Each refusal may make others harmful. */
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
      const displaced = new Set<string>();
      for (const object of this.#writes.keys()) {
        const current = await this.#currentAt(object.path);
        if (current !== undefined && !isSameObject(object, current)) displaced.add(current.uid);
      }
      const [warnings, impaired]: [Finding[], Finding[]] = [[], []];
      for (const object of this.#writes.keys()) {
        const verdicts = [...(await check.judge(object, displaced)), await releases.judge(object)];
        const current = await this.#currentAt(object.path);
        for (const { refusal, warning, impairment, deletesFirst } of verdicts) {
          if (refusal !== undefined) this.#refuse(object, refusal);
          if (warning !== undefined) warnings.push({ object, reason: warning });
          if (impairment !== undefined) impaired.push({ object, reason: impairment });
          if (deletesFirst && current)
            this.#overwrites.set(object, { current, kind: 'delete', apiServer });
        }
      }
      if (this.#writes.size === count) await this.#dropRefusedByServer();
      if (this.#writes.size < count) continue;
      for (const warning of warnings) this.#warnings.push(warning);
      for (const finding of impaired) this.#impaired.push(finding);
      return;
    }
  }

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
   * Returns the kept objects that have changed. A run must not succeed if such an object was asked
   * for by name, or if changes are all that it has found.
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

  /** Returns the volumes that are erased if the user waits for a deletion, or deletes a successor. */
  async #endangeredVolumes(): Promise<Finding[]> {
    /** Paths of claims and namespaces. */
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
    const findings: Finding[] = [];
    if (doomed.size === 0) return findings;
    for await (const volume of this.#options.now.list(VOLUMES)) {
      const { holder, isReclaimed } = volume;
      if (holder === undefined || !isReclaimed) continue;
      const [, namespace = '', name = ''] = holder.split('/');
      if (!doomed.has(holder) && !doomed.has(pathOf(NAMESPACES, '', namespace))) continue;
      const danger = `Kubernetes erases it when its claim ${shownText(`${namespace}/${name}`)} is gone`;
      findings.push({
        object: volume,
        reason: `${danger}; ${retainAdvice(volume, this.#options.apiServer?.flags)}`,
      });
    }
    return findings;
  }

  /** Drops the objects that would not stay, because something that they require is not written. */
  #dropUnsupported(): void {
    const supported = new Map<StoredObject, StoredObject[]>();
    for (const [object, lists] of this.#requirements) {
      for (const required of lists.flat()) addTo(supported, required, object);
    }
    /** The first missing object of each chain. */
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

  #follow(object: StoredObject, predecessor: StoredObject): void {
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
    if (!this.#current.has(path)) this.#current.set(path, await this.#options.now.get(path));
    return this.#current.get(path);
  }

  async #pastAt(path: string, revision: number): Promise<StoredObject | undefined> {
    const selected = this.#objects.get(path);
    if (selected !== undefined) return selected;
    if (!this.#unselected.has(path)) {
      const { past } = this.#options;
      const found = await past.get(path, revision);
      this.#unselected.set(path, found && (await past.beforeDeletion(found)));
    }
    return this.#unselected.get(path);
  }
}
