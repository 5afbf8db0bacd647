import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import type { DecodeOptions } from '../../tools/kubernetes/decode-value.js';
import type { Selection } from '../../tools/kubernetes/object-selector.js';
import type { Resource } from '../../tools/kubernetes/resources.js';
import type { ReadState, SelectedKeys } from '../../tools/sources/selected-objects.js';
import { ALL_KEYS, prefixRange, type SourceRange } from '../../tools/sources/source.js';

export {
  nothingSelected,
  requireKnownKinds,
} from '../../tools/kubernetes/selection-matches.js';

const NOT_EMPTY = { mayBeEmpty: false };

/** The flags that select Kubernetes objects. */
export const SELECTION_FLAGS = {
  namespace: valueFlag('strings', '', 'only these Kubernetes namespaces and their objects', {
    ...NOT_EMPTY,
    short: 'n',
  }),
  kind: valueFlag(
    'strings',
    '',
    'only Kubernetes objects of these kinds, spelled as for kubectl',
    NOT_EMPTY,
  ),
  name: valueFlag('strings', '', 'only Kubernetes objects with these names', NOT_EMPTY),
  'registry-prefix': valueFlag(
    'string',
    '',
    "the API server's --etcd-prefix (default: /registry, or the one that has namespaces)",
    NOT_EMPTY,
  ),
};

export type SelectionValues = FlagValues<typeof SELECTION_FLAGS>;

/** The selection of all objects. */
export const ALL_OBJECTS: Selection = {
  namespaces: [],
  kinds: [],
  names: [],
  registryPrefix: undefined,
};

/** Returns the selection, or undefined if none of the flags is set. */
export function selectionOf(flags: SelectionValues): Selection | undefined {
  const { namespace: namespaces, kind: kinds, name: names } = flags;
  const registryPrefix = flags['registry-prefix'] || undefined;
  const isSet = namespaces.length + kinds.length + names.length > 0 || registryPrefix !== undefined;
  return isSet ? { namespaces, kinds, names, registryPrefix } : undefined;
}

/** Returns the keys that must be readable to find the objects of a selection. */
export function selectionScope({ registryPrefix }: Selection): SourceRange {
  if (!registryPrefix?.startsWith('/')) return ALL_KEYS;
  return prefixRange(Buffer.from(registryPrefix.replace(/\/?$/, '/')));
}

/**
 * Finds the keys of a selection in some states, see `selectKeys`.
 * @throws SeveralRegistriesError
 */
export async function findSelectedKeys(
  states: readonly ReadState[],
  selection: Selection,
  options: DecodeOptions = {},
  defined: readonly Resource[] = [],
): Promise<SelectedKeys> {
  const { selectKeys } = await import('../../tools/sources/selected-objects.js');
  return selectKeys(states, selection, options, defined);
}
