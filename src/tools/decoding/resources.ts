import { RESOURCES } from './gen/resources.js';
import { OPENSHIFT_RESOURCES } from './openshift.js';

/*
 * The resources that are built into Kubernetes, with the names that kubectl accepts for them and
 * the directories in which an API server stores them. A snapshot has no API server to ask, so this
 * table is what turns `--kind deploy` into the keys below `/registry/deployments/`.
 * `scripts/kubernetes` generates it.
 */

/** A type of objects, with the names that kubectl accepts for it. */
export interface Resource {
  readonly plural: string;
  /** Empty for the core group. */
  readonly group: string;
  readonly kind: string;
  /** The singular and the short names, in lower case. */
  readonly aliases: readonly string[];
  /** The part of a key between the registry prefix and the namespace or name. */
  readonly directory: string;
}

interface BuiltInResource extends Resource {
  /** Whether its objects are in no namespace. */
  readonly isClusterWide: boolean;
  /** Whether it has only alpha and beta versions, which most clusters do not enable. */
  readonly isPreview: boolean;
}

/** The resources of Kubernetes itself, those of the core group first. */
export const BUILT_IN_RESOURCES: readonly BuiltInResource[] = RESOURCES;

const BY_DIRECTORY: ReadonlyMap<string, Resource> = new Map(
  [...BUILT_IN_RESOURCES.toReversed(), ...OPENSHIFT_RESOURCES].map((resource) => [
    resource.directory,
    resource,
  ]),
);

/** Returns the resource of Kubernetes or OpenShift that is stored in a directory. */
export function builtInAt(directory: string): Resource | undefined {
  return BY_DIRECTORY.get(directory);
}

/**
 * Returns the resources that an API server stores in a directory: none if that is not known, and
 * two for the events.
 */
export function resourcesAt(directory: string): Pick<Resource, 'plural' | 'group'>[] {
  const [group = '', plural] = directory.split('/');
  if (group.includes('.') && plural !== undefined) return [{ plural, group }];
  return BUILT_IN_RESOURCES.filter((resource) => resource.directory === directory);
}

/** Returns the regular English plural. */
export function pluralOf(singular: string): string {
  if (/(s|x|z|ch|sh)$/.test(singular)) return `${singular}es`;
  return /[^aeiou]y$/.test(singular) ? `${singular.slice(0, -1)}ies` : `${singular}s`;
}

/** A kind as a user spelled it: `deploy`, `Widget`, `widgets.example.com`, `jobs.v1.batch`. */
export class KindName {
  readonly typed: string;
  readonly #name: string;
  /**
   * The API groups that the text after the first dot may mean: `v1.batch` is a group of that name,
   * or version `v1` of `batch`. Undefined if the name has no dot.
   */
  readonly #groups: readonly string[] | undefined;

  constructor(typed: string) {
    const [name = '', ...rest] = typed.toLowerCase().split('.');
    const hasVersion = /^v\d+((alpha|beta)\d+)?$/.test(rest[0] ?? '');
    this.typed = typed;
    this.#name = name;
    this.#groups =
      rest.length === 0
        ? undefined
        : [rest.join('.'), ...(hasVersion ? [rest.slice(1).join('.')] : [])];
  }

  get builtIn(): BuiltInResource | undefined {
    return BUILT_IN_RESOURCES.find((resource) => this.means(resource));
  }

  /**
   * As in kubectl, a built-in resource hides custom resources of the same name. A preview does not,
   * because the cluster probably lacks it: `workloads` usually means those of Kueue.
   */
  get mayBeCustom(): boolean {
    return this.builtIn?.isPreview ?? true;
  }

  means({ plural, group, aliases }: Pick<Resource, 'plural' | 'group' | 'aliases'>): boolean {
    if (this.#groups !== undefined && !this.#groups.includes(group)) return false;
    return plural === this.#name || aliases.includes(this.#name) || plural === pluralOf(this.#name);
  }
}
