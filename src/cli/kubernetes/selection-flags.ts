import type { FlagValues } from '../../base/flags/declaration.js';
import { requireNoShortfall, type Shortfall } from '../../base/shortfall.js';
import { shownText } from '../../base/shown-key.js';
import { parseLabelSelector } from '../../tools/decoding/label-selector.js';
import { registryRange, type Selection } from '../../tools/decoding/object-selector.js';
import { ALL_KEYS, type SourceRange } from '../../tools/sources/source.js';
import { OBJECT_FLAGS, SELECTION_FLAGS } from './object-flags.js';

/*
 * Turns the flags that select Kubernetes objects (`--namespace`, `--kind`, `--name`, `--selector`
 * and `--release`) into the `Selection` that the tools take.
 */

export { OBJECT_FLAGS, SELECTION_FLAGS };

export type SelectionValues = FlagValues<typeof SELECTION_FLAGS> &
  Partial<FlagValues<typeof OBJECT_FLAGS>>;

/**
 * Returns the selection, or undefined if none of the flags is set.
 * @throws ToolError
 */
export function selectionOf(flags: SelectionValues): Selection | undefined {
  const { namespace: namespaces, kind: kinds, name: names } = flags;
  const registryPrefix = flags['registry-prefix'] || undefined;
  const { selector: labelText = '', release: releases = [] } = flags;
  if (labelText !== '' || releases.length > 0) {
    const labels = labelText === '' ? [] : parseLabelSelector(labelText);
    // With --release, --namespace says where the release is installed. It does not limit the
    // objects, because a release may have some in other namespaces, or cluster-wide.
    const [own, releaseNamespaces] = releases.length > 0 ? [[], namespaces] : [namespaces, []];
    const undecided = new Set<string>();
    const content = { labels, labelText, releases, releaseNamespaces, undecided };
    return { namespaces: own, kinds, names, registryPrefix, content };
  }
  const isSet = namespaces.length + kinds.length + names.length > 0 || registryPrefix !== undefined;
  return isSet ? { namespaces, kinds, names, registryPrefix } : undefined;
}

/**
 * Is called at the end of a command, so that it does not succeed if objects may have been missed.
 * @throws ShortfallError if the selection has met encrypted objects whose labels it could not read
 */
export function requireDecided(selection: Selection): void {
  requireNoShortfall(undecidedShortfalls(selection));
}

/** Names the encrypted objects that a selection by labels could neither take nor rule out. */
export function undecidedShortfalls({ content }: Selection): Shortfall[] {
  const [first, ...others] = content?.undecided ?? [];
  if (first === undefined) return [];
  const which = `${shownText(first)}${others.length > 0 ? ` and ${others.length} more` : ''}`;
  const text = `encrypted objects may belong to the selection: ${which}`;
  const hint =
    '--encryption-provider-config decrypts them; --kind and --name select objects without reading them';
  return [{ kind: 'unread', text, hint }];
}

/**
 * Returns the range of keys that a source must make readable for a selection: those below
 * `--registry-prefix`, or all keys if the exact prefix still has to be found among them.
 */
export function selectionScope({ registryPrefix }: Selection): SourceRange {
  if (!registryPrefix?.startsWith('/')) return ALL_KEYS;
  return registryRange(registryPrefix.replace(/\/?$/, '/'));
}
