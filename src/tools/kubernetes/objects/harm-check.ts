import { addTo } from '../../../base/maps.js';
import { shellWord } from '../../../base/shell-word.js';
import { shownText } from '../../../base/shown-key.js';
import { DEFINITIONS_DIRECTORY } from '../../decoding/definitions.js';
import { ALL_OBJECTS } from '../../decoding/object-selector.js';
import type { ApiServer } from './api-server.js';
import { namespaceOfDependents } from './past-objects.js';
import type { Registry } from './registry.js';
import {
  ACCOUNTS,
  CLAIMS,
  containersOf,
  isContainer,
  isSameObject,
  kubectlCommand,
  NODES,
  PODS,
  type StoredObject,
  shownObject,
  summaryOf,
  VOLUMES,
} from './stored-object.js';

/** Why an object must not be written, or what a user should know if it is. */
export interface HarmAssessment {
  readonly refusal?: string;
  readonly warning?: string;
  /** Why the restore is incomplete although the object is written. */
  readonly impairment?: string;
  /**
   * Whether the present object must be deleted at a revision of its own before the write, so that
   * Kubernetes sees the deletion and cleans up.
   */
  readonly deletesFirst?: boolean;
}

/**
 * What the checks must know about a plan. `past` is where the objects are read from, and `now` is
 * the cluster that gets them. A path is a key without the registry prefix: `pods/shop/web-0`.
 */
export interface PlannedState {
  readonly past: Registry;
  readonly now: Registry;
  readonly apiServer: ApiServer | undefined;
  /** Returns what the cluster has at a path. */
  readonly currentAt: (path: string) => Promise<StoredObject | undefined>;
  /** Returns the object that the plan writes to a path. */
  readonly plannedAt: (path: string) => StoredObject | undefined;
}

type Dependent = Pick<
  StoredObject,
  'path' | 'directory' | 'resource' | 'namespace' | 'name' | 'uid' | 'owners'
>;

/**
 * Finds the damage that restoring an object would do to the objects that are in the cluster. A
 * write to etcd bypasses the API server's checks, and the controllers then act on it: they may
 * erase a volume, or delete what a replaced object owned. The planner (`object-restore-plan.ts`)
 * asks this class about every planned write.
 */
export class HarmCheck {
  readonly #state: PlannedState;
  /** For each namespace, or '' for all, the cluster's objects by the UIDs of their owners. */
  readonly #dependents = new Map<string, Map<string, Dependent[]>>();

  constructor(state: PlannedState) {
    this.#state = state;
  }

  /**
   * Returns all verdicts on writing one object. An empty verdict means that a check found nothing.
   * @param displaced the UIDs of all objects that the plan replaces with others
   */
  async judge(object: StoredObject, displaced: ReadonlySet<string>): Promise<HarmAssessment[]> {
    const verdicts = [await this.#judgeVersion(object), await this.#judgeDefinition(object)];
    const current = await this.#state.currentAt(object.path);
    if (current === undefined) return verdicts;
    if (object.directory === VOLUMES) verdicts.push(await this.#judgeVolume(object, current));
    if (isSameObject(object, current)) return verdicts;
    // From here on, the write replaces another object that has the same name.
    if (object.directory === CLAIMS) verdicts.push(await this.#judgeRelease(current));
    if (object.directory === ACCOUNTS) {
      verdicts.push({ warning: 'the tokens of the present one become invalid; restart its pods' });
    }
    const orphans = await this.#orphansOf(current, displaced);
    for (const { path } of orphans.filter(({ directory }) => directory === CLAIMS)) {
      const claim = await this.#state.currentAt(path);
      if (claim !== undefined) verdicts.push(await this.#judgeRelease(claim));
    }
    return [...verdicts, this.#judgeSuccession(object, current, orphans)];
  }

  /**
   * Decides how to replace `current` with `object`, which has the same name but another UID. A put
   * that just changes the UID starts no finalizer, frees no node port, and does not wake the
   * garbage collector. Where one of these is needed, `current` must be deleted first.
   * @param orphans the objects that are left without an owner when `current` is gone
   */
  #judgeSuccession(
    object: StoredObject,
    current: StoredObject,
    orphans: readonly Dependent[],
  ): HarmAssessment {
    // These kinds are overwritten and never deleted first. Their deletion would destroy what the
    // restored object takes over, such as the contents of a namespace or the data of a volume.
    if (isContainer(object) || [CLAIMS, VOLUMES, NODES, PODS].includes(object.directory)) {
      return orphans.length === 0
        ? {}
        : {
            warning: `what the present one owns stays until the controller manager restarts: ${summaryOf(orphans)}`,
          };
    }
    const hasApiServer = this.#state.apiServer !== undefined;
    const needsKubernetes =
      current.hasFinalizers || current.ports.some((port) => !object.ports.includes(port));
    if (needsKubernetes && !hasApiServer) {
      const remedy = `add --kubeconfig, or repeat the command ("undelete" with --rev ${object.revision}) after`;
      return {
        refusal: `Kubernetes must clean up after the present one; ${remedy}: ${kubectlCommand('delete', current)}`,
      };
    }
    if (orphans.length === 0)
      return { deletesFirst: needsKubernetes || (hasApiServer && current.addresses.length > 0) };
    return {
      deletesFirst: true,
      warning: `Kubernetes deletes what the present one owns: ${summaryOf(orphans)}`,
    };
  }

  /**
   * Checks a custom resource against its CustomResourceDefinition. One object with a version, kind
   * or scope that the definition lacks breaks every list of its kind.
   */
  async #judgeVersion(object: StoredObject): Promise<HarmAssessment> {
    const { past, plannedAt, currentAt } = this.#state;
    const path = containersOf(object).find((one) => one.startsWith(DEFINITIONS_DIRECTORY));
    if (path === undefined) return {};
    const planned = plannedAt(path);
    const definition = planned ?? (await currentAt(path));
    if (definition?.definition === undefined) return {};
    const { versions, storedVersions } = definition.definition;
    const failure = `every list of ${shownText(object.resource)}`;
    const misfit = misfitOf(object, definition);
    if (misfit !== undefined) {
      const remedy = 'change the definition first, or adapt the file from "etcdkit manifests"';
      return { refusal: `it ${misfit}, and would break ${failure}; ${remedy}` };
    }
    if (planned !== undefined) return {};
    if (definition.hiddenBy !== undefined) {
      const fact = 'its definition is not decrypted';
      return { warning: `${fact}; if that lacks its version, ${failure} fails` };
    }
    if (object.hiddenBy !== undefined) {
      const earlier = (await past.get(path, object.revision))?.definition?.versions ?? [];
      const dropped = shownText(earlier.filter((one) => !versions.includes(one)).join(' or '));
      if (earlier.every((one) => versions.includes(one))) return {};
      const fact = `it may be stored as ${dropped}, which its definition lacks`;
      return { refusal: `${fact}; --encryption-provider-config shows its version` };
    }
    if (storedVersions.length === 0 || storedVersions.includes(object.version)) return {};
    const fact = `it is stored as ${shownText(object.version)}, which is not among the storedVersions of its definition`;
    return { warning: `${fact}; update the object before that version is removed` };
  }

  /**
   * The reverse of {@link #judgeVersion}: checks that a restored CustomResourceDefinition covers
   * the custom resources that the cluster has now.
   */
  async #judgeDefinition(definition: StoredObject): Promise<HarmAssessment> {
    if (definition.definition === undefined) return {};
    const [plural, ...group] = definition.name.split('.');
    for await (const object of this.#state.now.list(`${group.join('.')}/${plural}`)) {
      const misfit = misfitOf(object, definition);
      if (misfit === undefined || this.#state.plannedAt(object.path) !== undefined) continue;
      return {
        refusal: `${shownObject(object)} ${misfit}, and would break every list of its kind`,
      };
    }
    return {};
  }

  /**
   * Judges the removal of a PersistentVolumeClaim of the cluster. Kubernetes then releases the
   * claim's volume, and erases it unless its reclaim policy is Retain.
   */
  async #judgeRelease(claim: StoredObject): Promise<HarmAssessment> {
    const path = claim.references.find((one) => one.startsWith(`${VOLUMES}/`));
    if (claim.hiddenBy !== undefined) {
      const fact = `${shownObject(claim)} is not decrypted, and replacing it may erase its volume`;
      return { refusal: `${fact}; add --encryption-provider-config` };
    }
    const volume = path === undefined ? undefined : await this.#state.currentAt(path);
    if (volume === undefined) return {};
    const isUnknown = volume.hiddenBy !== undefined;
    if (!isUnknown && (volume.holder !== claim.path || volume.holderUid !== claim.uid)) return {};
    const planned = this.#state.plannedAt(volume.path);
    // If the plan also writes the earlier version of this volume, that binds the volume to the
    // restored claim, and Kubernetes does not release it.
    if (planned !== undefined && isSameObject(planned, volume)) return {};
    const what = `${shownObject(volume)}, which the present ${shownObject(claim)} uses`;
    if (volume.isReclaimed || isUnknown) {
      return {
        refusal: `Kubernetes would erase ${what}; ${retainAdvice(volume, this.#state.apiServer?.flags)}`,
      };
    }
    return { warning: `this releases ${what}; its data is retained` };
  }

  /** Judges overwriting a PersistentVolume, which must not take it from a claim that stays. */
  async #judgeVolume(volume: StoredObject, current: StoredObject): Promise<HarmAssessment> {
    const { currentAt, plannedAt } = this.#state;
    const isSame = isSameObject(volume, current);
    const claim = current.holder === undefined ? undefined : await currentAt(current.holder);
    if (claim !== undefined && claim.uid === current.holderUid) {
      const keepsClaim = isSame && volume.holderUid === claim.uid;
      const successor = plannedAt(claim.path);
      if (!keepsClaim && (successor === undefined || isSameObject(successor, claim))) {
        return { refusal: `${shownObject(claim)} uses the present one, and would lose it` };
      }
    }
    if (!isSame) return { warning: 'Kubernetes forgets the disk of the present one' };
    if (!volume.isReclaimed || current.isReclaimed) return {};
    return { warning: 'its reclaim policy is no longer Retain afterwards' };
  }

  /**
   * Returns the objects that the garbage collector deletes, directly or in turn, when `owner` is
   * gone.
   */
  async #orphansOf(owner: StoredObject, displaced: ReadonlySet<string>): Promise<Dependent[]> {
    const dependents = await this.#dependentsIn(namespaceOfDependents(owner));
    const orphans = new Map<string, Dependent>();
    const queue = [owner.uid];
    for (const uid of queue) {
      for (const dependent of dependents.get(uid) ?? []) {
        const isKept =
          this.#state.plannedAt(dependent.path) !== undefined ||
          dependent.owners.some((one) => !displaced.has(one.uid) && !orphans.has(one.uid));
        if (isKept || orphans.has(dependent.uid)) continue;
        orphans.set(dependent.uid, dependent);
        queue.push(dependent.uid);
      }
    }
    return [...orphans.values()];
  }

  /**
   * Returns the cluster's objects by the UIDs of their owners.
   * @param scope a namespace, or '' for the whole cluster
   */
  async #dependentsIn(scope: string): Promise<Map<string, Dependent[]>> {
    const known = this.#dependents.get(scope);
    if (known !== undefined) return known;
    const { now } = this.#state;
    const { current } = await now.source.revisions();
    const found = new Map<string, Dependent[]>();
    const selection = { ...ALL_OBJECTS, namespaces: scope === '' ? [] : [scope] };
    for await (const object of now.select(selection, current)) {
      const { path, directory, resource, namespace, name, uid, owners } = object;
      const dependent = { path, directory, resource, namespace, name, uid, owners };
      for (const owner of owners) addTo(found, owner.uid, dependent);
    }
    this.#dependents.set(scope, found);
    return found;
  }
}

/** Says how to keep the data of a volume when its claim goes. */
export function retainAdvice({ name }: StoredObject, flags: readonly string[] = []): string {
  const patch = `'{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'`;
  return `to keep its data, first run: kubectl patch pv ${shellWord(shownText(name))} -p ${[patch, ...flags.map(shellWord)].join(' ')}`;
}

/**
 * Returns why a custom resource does not fit its CustomResourceDefinition, as words that follow the
 * object's name: `is stored as v1, which the definition lacks`. Undefined if it fits.
 */
function misfitOf(object: StoredObject, { definition }: StoredObject): string | undefined {
  if (definition === undefined) return undefined;
  const { kind, scope, versions } = definition;
  if (scope !== undefined && (scope === 'Namespaced') !== (object.namespace !== '')) {
    return `does not fit the scope ${shownText(scope)} of the definition`;
  }
  if (object.hiddenBy !== undefined || object.fault !== undefined) return undefined;
  if (versions.length > 0 && !versions.includes(object.version)) {
    return `is stored as ${shownText(object.version)}, which the definition lacks`;
  }
  if (kind === undefined || kind === object.kind) return undefined;
  return `has the kind ${shownText(object.kind)}, which the definition lacks`;
}
