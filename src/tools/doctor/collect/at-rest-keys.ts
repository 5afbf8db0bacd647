/**
 * Reads a few of Kubernetes' objects as the API server of this node would, with the check of a drill.
 * A wrong key, or a provider that is missing, spoils all values that were written with it.
 */

import { shownText } from '../../../base/shown-key.js';
import { DEFAULT_REGISTRY_PREFIX } from '../../decoding/object-key.js';
import { BUILT_IN_RESOURCES } from '../../decoding/resources.js';
import { type AtRestConfig, type StoredValue, tryAtRestKeys } from '../../nodes/at-rest-keys.js';
import { type KeySource, prefixRange } from '../../sources/source.js';

/** Bounds that keep the load on the member small. */
const VALUES_PER_READ = 8;
const MAX_DIRECTORIES = 12;
/** These are encrypted if anything is, even though the configuration may have ceased to list them. */
const USUAL_DIRECTORIES = ['secrets', 'secrets/kube-system', 'configmaps'];

/** Returns why the API server cannot read some objects. The reasons name no object. */
export async function unreadableObjects(
  source: KeySource,
  config: AtRestConfig,
): Promise<readonly string[]> {
  const { keys, prefix = DEFAULT_REGISTRY_PREFIX } = config;
  const listed = (typeof keys === 'string' ? [] : keys.resources).flatMap(({ plural, group }) => {
    const builtIn = BUILT_IN_RESOURCES.filter(
      (each) => [each.plural, '*'].includes(plural) && [each.group, '*'].includes(group),
    );
    const isCustom = builtIn.length === 0 && plural !== '*' && group !== '';
    return isCustom ? `${group}/${plural}` : builtIn.map(({ directory }) => directory);
  });
  const directories = new Map<StoredValue, string>();
  for (const directory of [...new Set([...USUAL_DIRECTORIES, ...listed])].slice(
    0,
    MAX_DIRECTORIES,
  )) {
    const range = prefixRange(Buffer.from(`${prefix}${directory}/`));
    const { keyValues } = await source.page({ range, limit: VALUES_PER_READ });
    for (const each of keyValues) directories.set(each, directory.replace('/kube-system', ''));
  }
  const describe = (sample: StoredValue): string =>
    `the stored ${shownText(directories.get(sample) ?? '')}`;
  return tryAtRestKeys([...directories.keys()], [{ ...config, prefix }], describe).failures;
}
