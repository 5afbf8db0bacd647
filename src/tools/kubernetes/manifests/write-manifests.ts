import type { DecodeOptions } from '../../decoding/decode-value.js';
import type { Selection } from '../../decoding/object-selector.js';
import {
  nothingSelected,
  requireKnownKinds,
  SelectionMatches,
} from '../../decoding/selection-matches.js';
import { selectedObjects, selectKeys } from '../../sources/selected-objects.js';
import { keyAt } from '../../sources/source.js';
import type { SourceState } from '../../sources/source-diff.js';
import { withManifestDirectory } from './manifest-directory.js';
import { type ManifestSummary, ManifestWriter } from './manifest-writer.js';

interface WriteManifestsOptions {
  readonly selection: Selection;
  readonly decoding: DecodeOptions;
  /** Is called with a message for each object or field that is missing from the manifests. */
  readonly onProblem: (line: string) => void;
}

/**
 * The operation behind `etcdkit manifests`. Writes the selected Kubernetes objects of a source, at
 * one revision, as a tree of files for `kubectl apply`.
 * @param directory must be new or empty, and is left as it was after an error
 * @throws ToolError, also if a selected kind, namespace or name matches nothing
 */
export function writeManifests(
  state: SourceState,
  directory: string,
  { selection, decoding, onProblem }: WriteManifestsOptions,
): Promise<ManifestSummary> {
  const { source, revision } = state;
  return withManifestDirectory(directory, async (write) => {
    const keys = await selectKeys([state], selection, decoding);
    requireKnownKinds(keys);
    const { selector } = keys;
    const read = (key: Buffer) => keyAt(source, key, revision);
    const writer = new ManifestWriter({ selector, decoding, read, write, onProblem });
    const matches = new SelectionMatches(selection);
    for await (const object of selectedObjects(state, keys)) {
      matches.see(object);
      await writer.add(object, object.keyValue);
    }
    const unmatched = matches.unmatched();
    if (unmatched === undefined) return writer.finish();
    const hint =
      '"etcdkit history" with the same selection shows when objects were deleted, and --rev takes the revision before';
    const where = `in ${source.name} at revision ${revision}`;
    throw nothingSelected({ selection: unmatched, prefix: selector.prefix }, where, hint);
  });
}
