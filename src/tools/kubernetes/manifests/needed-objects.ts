import type { PlainObject } from '../../../base/plain-value.js';
import { DEFINITIONS_DIRECTORY } from '../definitions.js';
import { textAt, valueAt } from '../object-fields.js';
import type { ObjectKey } from '../object-key.js';
import { builtInAt } from '../resources.js';

/** Where the workloads have the specification of their pods. */
const POD_SPECS = [
  ['spec'],
  ['spec', 'template', 'spec'],
  ['spec', 'jobTemplate', 'spec', 'template', 'spec'],
];

/** Returns the key, below the registry prefix, of a custom resource's definition. */
export function definitionKeyOf({ directory, resource }: ObjectKey): string | undefined {
  const isCustom = directory.includes('.') && builtInAt(directory) === undefined;
  return isCustom ? `${DEFINITIONS_DIRECTORY}/${resource}` : undefined;
}

/**
 * Returns the keys, below the registry prefix, of the cluster-wide objects without which an object
 * is refused or does not work.
 */
export function neededKeys(key: ObjectKey, object: PlainObject): string[] {
  const definition = definitionKeyOf(key);
  const names: [directory: string, name: string | undefined][] = [['namespaces', key.namespace]];
  if (key.resource === 'persistentvolumeclaims') {
    names.push(['persistentvolumes', textAt(object, 'spec', 'volumeName')]);
  }
  if (definition === undefined) {
    if (valueAt(object, 'roleRef', 'kind') === 'ClusterRole') {
      names.push(['clusterroles', textAt(object, 'roleRef', 'name')]);
    }
    for (const path of POD_SPECS) {
      names.push(['priorityclasses', textAt(object, ...path, 'priorityClassName')]);
      names.push(['runtimeclasses', textAt(object, ...path, 'runtimeClassName')]);
    }
  }
  const keys = names.flatMap(([directory, name]) => (name ? [`${directory}/${name}`] : []));
  return definition === undefined ? keys : [definition, ...keys];
}
