import { prefixEnd } from '../../base/key-range.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { matchesContent } from '../decoding/content-match.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import { DEFINITIONS_DIRECTORY, definedResource } from '../decoding/definitions.js';
import {
  DEFAULT_REGISTRY_PREFIX,
  directoryOf,
  keyOfPath,
  keyPrefixesOf,
  type ObjectKey,
} from '../decoding/object-key.js';
import {
  hasCustomKinds,
  ObjectSelector,
  prefixSpellings,
  type Selection,
  SeveralRegistriesError,
} from '../decoding/object-selector.js';
import type { Resource } from '../decoding/resources.js';
import type { SelectionMatches } from '../decoding/selection-matches.js';
import { isJoined } from './abilities.js';
import { RangeProbe } from './range-probe.js';
import { hasKeys, searchRegistries } from './registry-search.js';
import { type KeySource, keyPages, prefixRange, type SourceRange } from './source.js';

/*
 * Turns a selection of Kubernetes objects, such as `-n shop --kind deployments`, into ranges of
 * keys. That needs the source: it tells under which prefix the API server stores its objects (the
 * registry prefix, usually `/registry/`), which custom resources are defined, and which directories
 * exist. A directory is the part of a key that names a resource, such as `deployments`.
 */

/** Number of keys that are read to find the next directories. */
const PROBE_KEYS = 100;

/** A source at a revision; by default the current one. */
export interface ReadState {
  readonly source: KeySource;
  readonly revision?: number | undefined;
}

/** The keys of a selection in some sources. */
export interface SelectedKeys {
  readonly selector: ObjectSelector;
  /** Sorted ranges that do not overlap. They may contain keys that `selector` does not match. */
  readonly ranges: readonly SourceRange[];
  /**
   * The kinds that the user has typed, but that are unknown: they are not built into Kubernetes,
   * and none of the states has a CustomResourceDefinition or a key for them.
   */
  readonly unknownKinds: readonly string[];
  /** How values are read, if the selection asks for their labels. */
  readonly decoding: DecodeOptions;
}

/**
 * Finds the registry prefix, the custom resources and the ranges that hold the selected objects in
 * any of the states.
 * @param defined custom resources in addition to those that the states define
 * @throws SeveralRegistriesError
 */
export async function selectKeys(
  states: readonly ReadState[],
  selection: Selection,
  options: DecodeOptions = {},
  defined: readonly Resource[] = [],
): Promise<SelectedKeys> {
  const prefix = await findRegistryPrefix(states, selection.registryPrefix);
  const resources = [...defined];
  if (hasCustomKinds(selection)) {
    for (const state of states) resources.push(...(await definitionsOf(state, prefix, options)));
  }
  const selector = new ObjectSelector(selection, prefix, resources);
  const directories = new Set(selector.directories);
  for (const state of selector.directories === undefined ? states : []) {
    for (const start of keyPrefixesOf(prefix))
      for await (const directory of directoriesOf(state, start, prefix)) directories.add(directory);
  }
  const starts = [...directories].flatMap((directory) => selector.prefixesIn(directory));
  const unknownKinds = selector.unknownKinds(directories);
  return { selector, ranges: rangesOf(starts), unknownKinds, decoding: options };
}

/**
 * Like {@link selectKeys}, for a caller that reads the changes between some revisions, and so needs
 * no ranges. Listing a past state may mean fetching a whole backup, so the present state of a
 * running cluster is asked first, and past states only if that leaves a kind or the prefix unknown.
 */
export async function selectChanges(
  source: KeySource,
  revisions: readonly number[],
  selection: Selection,
  options: DecodeOptions,
): Promise<Pick<SelectedKeys, 'selector' | 'unknownKinds'>> {
  const past = revisions.map((revision) => ({ source, revision }));
  const present = source.kind === 'cluster' && isJoined(source) ? [{ source }] : [];
  if (!hasCustomKinds(selection)) {
    const prefix = await findRegistryPrefix([...present, ...past], selection.registryPrefix);
    return { selector: new ObjectSelector(selection, prefix, []), unknownKinds: [] };
  }
  const known = present.length > 0 ? await selectKeys(present, selection, options) : undefined;
  return known?.unknownKinds.length === 0 ? known : selectKeys(past, selection, options);
}

/** Yields the selected objects of a state in the order of their keys. */
export async function* selectedObjects(
  { source, revision }: ReadState & { readonly revision: number },
  { selector, ranges, decoding }: SelectedKeys,
): AsyncGenerator<ObjectKey & { readonly keyValue: KeyValue }> {
  for (const range of ranges) {
    const probe = new RangeProbe(source, range);
    for await (const { keyValues } of keyPages(probe, { range, revision })) {
      for (const keyValue of keyValues) {
        const object = selector.select(keyValue.key);
        if (object && matchesContent(selector.selection, keyValue, decoding))
          yield { ...object, keyValue };
      }
    }
  }
}

/**
 * Finds out whether each part of a selection, such as each namespace that the user has named,
 * matches at least one object. It passes the selected objects of a state to `matches`, and stops as
 * soon as every part has a match. The caller then asks `matches` for the parts without one.
 */
export async function findMatches(
  { source, revision }: ReadState,
  { selector, ranges, decoding }: SelectedKeys,
  matches: SelectionMatches,
): Promise<void> {
  if (matches.unmatched() === undefined) return;
  const keysOnly = selector.selection.content === undefined;
  for (const range of ranges) {
    const probe = new RangeProbe(source, range);
    for await (const { keyValues } of keyPages(probe, { range, revision, keysOnly })) {
      for (const keyValue of keyValues) {
        const object = selector.select(keyValue.key);
        if (object && matchesContent(selector.selection, keyValue, decoding)) matches.see(object);
      }
      if (matches.unmatched() === undefined) return;
    }
  }
}

/**
 * Returns the registry prefix with a slash at its end. If the user has not typed one, the result is
 * `/registry/` if that has keys, and otherwise the prefix that has a directory `namespaces/`.
 * @throws SeveralRegistriesError
 */
export async function findRegistryPrefix(
  states: readonly ReadState[],
  typed: string | undefined,
): Promise<string> {
  const [first = DEFAULT_REGISTRY_PREFIX, ...others] =
    typed === undefined ? [] : prefixSpellings(typed);
  for (const prefix of [first, ...others]) {
    for (const { source, revision } of states)
      if (await hasKeys(source, revision, Buffer.from(prefix))) return prefix;
  }
  for (const { source, revision } of typed === undefined ? states : []) {
    const found = await searchRegistries(source, revision);
    if (found.length > 1) throw new SeveralRegistriesError(found);
    if (found[0] !== undefined) return found[0];
  }
  return first;
}

/**
 * Yields the directories of a registry, and skips the keys in them.
 * @param start what the keys to look at begin with
 */
async function* directoriesOf(
  { source, revision }: ReadState,
  start: string,
  prefix: string,
): AsyncGenerator<string> {
  let last: string | undefined;
  let range: SourceRange | undefined = prefixRange(Buffer.from(start));
  const probe = new RangeProbe(source, range);
  while (range !== undefined) {
    const page = await probe.page({ range, revision, limit: PROBE_KEYS, keysOnly: true });
    for (const { key } of page.keyValues) {
      const directory = directoryOf(key.toString(), prefix);
      if (directory !== undefined && directory !== last) yield directory;
      last = directory;
    }
    range = page.rest;
    // The next page begins after the last directory. If the name of that directory is not valid
    // UTF-8, its bytes cannot be recovered from the text, so its keys are read and not skipped.
    if (range === undefined || last === undefined || last.includes('\ufffd')) continue;
    range = { ...range, key: prefixEnd(Buffer.from(keyOfPath(`${last}/`, prefix))) };
  }
}

async function definitionsOf(
  { source, revision }: ReadState,
  prefix: string,
  options: DecodeOptions,
): Promise<Resource[]> {
  const resources: Resource[] = [];
  const range = prefixRange(Buffer.from(`${prefix}${DEFINITIONS_DIRECTORY}/`));
  // The first page is small, because one CustomResourceDefinition may have more than a megabyte.
  for await (const { keyValues } of keyPages(source, { range, revision, firstPage: 4 })) {
    resources.push(
      ...keyValues.flatMap(({ key, value }) => definedResource(key, value, options) ?? []),
    );
  }
  return resources;
}

/** Returns the ranges of prefixes in order, without those that lie within another. */
function rangesOf(prefixes: readonly string[]): SourceRange[] {
  const ranges: SourceRange[] = [];
  for (const prefix of prefixes.map((text) => Buffer.from(text)).sort(Buffer.compare)) {
    const end = ranges.at(-1)?.rangeEnd;
    if (end === undefined || prefix.compare(end) >= 0) ranges.push(prefixRange(prefix));
  }
  return ranges;
}
