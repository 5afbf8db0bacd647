import { counted } from '../../../base/counted.js';
import { requireNoShortfall, type Shortfall } from '../../../base/shortfall.js';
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
  /** Accepts that Secrets are left out, which they are unless `decoding` shows them. */
  readonly omitsSecrets: boolean;
  /** Tells the user how to decide about Secrets. */
  readonly secretsHint: string;
}

interface WrittenManifests extends ManifestSummary {
  readonly shortfalls: readonly Shortfall[];
}

/**
 * The operation behind `etcdkit manifests`. Writes the selected Kubernetes objects of a source, at
 * one revision, as a tree of files for `kubectl apply`.
 * @param directory must be new or empty, and is left as it was after an error
 * @throws ToolError, also if a selected kind, namespace or name matches nothing, or if the
 *   selection has Secrets that are neither shown nor omitted
 */
export function writeManifests(
  state: SourceState,
  directory: string,
  { selection, decoding, onProblem, omitsSecrets, secretsHint }: WriteManifestsOptions,
): Promise<WrittenManifests> {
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
    if (unmatched !== undefined) {
      const hint =
        '"etcdkit history" with the same selection shows when objects were deleted, and --rev takes the revision before';
      const where = `in ${source.name} at revision ${revision}`;
      throw nothingSelected({ selection: unmatched, prefix: selector.prefix }, where, hint);
    }
    const summary = await writer.finish();
    // This fails before the files are in their place, so that the next run can use the directory.
    if (!omitsSecrets)
      requireNoShortfall(lackOfSecrets(summary, secretsHint), 'nothing was written');
    return { ...summary, shortfalls: faultsOf(summary) };
  });
}

function lackOfSecrets({ leftOut }: ManifestSummary, hint: string): Shortfall[] {
  const count = [...(leftOut.get('secret')?.values() ?? [])].reduce((sum, each) => sum + each, 0);
  const text = `the selection has ${counted(count, 'Secret')}, which would be written in plain text`;
  return count === 0 ? [] : [{ kind: 'left-out', text, hint }];
}

function faultsOf({ problems }: ManifestSummary): Shortfall[] {
  const text = `the manifests are incomplete: ${counted(problems, 'fault is', 'faults are')} named above`;
  return problems === 0 ? [] : [{ kind: 'not-written', text }];
}
