import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { recordedRelease } from '../../decoding/content-match.js';
import { type DecodeOptions, decodeValue } from '../../decoding/decode-value.js';
import { textAt } from '../../decoding/object-fields.js';
import type { Selection } from '../../decoding/object-selector.js';
import { newestFirst } from '../../sources/gaps.js';
import { findRegistryPrefix } from '../../sources/selected-objects.js';
import { type KeySource, prefixRange, type RevisionSpan } from '../../sources/source.js';

export interface Uninstall {
  /** The revisions with which the uninstall began and ended. */
  readonly first: number;
  readonly last: number;
  /** The selection, limited to the namespace of the release. */
  readonly selection: Selection;
}

/** A change of a record: the Secret or ConfigMap in which Helm stores a revision of a release. */
interface RecordChange {
  readonly namespace: string;
  readonly revision: number;
  readonly isDelete: boolean;
  readonly isEncrypted: boolean;
  /** Helm's label, such as `deployed`, `uninstalling` or `uninstalled`. */
  readonly status: string | undefined;
}

/** The revisions of the latest uninstall that has been seen in a namespace. */
interface Progress {
  readonly first: number;
  last: number;
  /** Whether the release has been installed again, so that later changes are no part of it. */
  isOver: boolean;
}

/**
 * Finds the revisions of the last `helm uninstall` of the one release that a selection names, so
 * that they can be taken back without the user naming a time. The start is recognizable because
 * Helm marks the release's record as `uninstalling` before it deletes anything. Returns undefined
 * if the history has no uninstall.
 * @throws ToolError if the selection can mean several releases, or their records are not decrypted
 */
export async function lastUninstall(
  source: KeySource,
  selection: Selection,
  decoding: DecodeOptions,
): Promise<Uninstall | undefined> {
  let later: RevisionSpan | undefined;
  for await (const span of newestFirst(source)) {
    const found = await uninstallIn(source, span, selection, decoding);
    // The history is read in spans, newest first, one for each backup or other place that it comes
    // from. An uninstall that begins in this span may end in the next newer one, so both are read
    // again as one.
    if (found && later) return uninstallIn(source, { ...span, to: later.to }, selection, decoding);
    if (found) return found;
    later = span;
  }
  return undefined;
}

async function uninstallIn(
  source: KeySource,
  { from, to }: RevisionSpan,
  selection: Selection,
  decoding: DecodeOptions,
): Promise<Uninstall | undefined> {
  const { content } = selection;
  const [release, other] = content?.releases ?? [];
  if (content === undefined || release === undefined) return undefined;
  if (other !== undefined) {
    throw new ToolError('invalid-argument', 'several releases need a time or a revision');
  }
  const prefix = await findRegistryPrefix([{ source }], selection.registryPrefix);
  const { releaseNamespaces } = content;
  const found = new Map<string, Progress>();
  let isHidden = false;
  const records = { prefix, release, releaseNamespaces };
  for await (const change of recordChanges(source, { from, to }, records, decoding)) {
    isHidden ||= change.isEncrypted;
    noteChange(found, change, to);
  }
  const shown = shownText(release);
  if (isHidden) {
    throw new ToolError('failed', `the records of the release ${shown} are encrypted`, {
      hint: 'add --encryption-provider-config, or name a time before it was uninstalled',
    });
  }
  if (found.size > 1) {
    const names = [...found.keys()].map(shownText).join(', ');
    const message = `a release ${shown} was uninstalled in each of ${names}; --namespace chooses one`;
    throw new ToolError('invalid-argument', message);
  }
  const [[namespace, span] = []] = found;
  if (namespace === undefined || span === undefined) return undefined;
  return {
    first: span.first,
    last: span.last,
    selection: { ...selection, content: { ...content, releaseNamespaces: [namespace] } },
  };
}

/** Yields the changes of a release's records: first those in Secrets, then those in ConfigMaps. */
async function* recordChanges(
  source: KeySource,
  { from, to }: RevisionSpan,
  records: { prefix: string; release: string; releaseNamespaces: readonly string[] },
  decoding: DecodeOptions,
): AsyncGenerator<RecordChange> {
  const { prefix, release, releaseNamespaces } = records;
  const isWanted = (namespace: string): boolean =>
    releaseNamespaces.length === 0 || releaseNamespaces.includes(namespace);
  for (const directory of ['secrets', 'configmaps']) {
    const range = prefixRange(Buffer.from(`${prefix}${directory}/`));
    for await (const changes of source.changes({ range, from, to })) {
      for (const { isDelete, keyValue } of changes) {
        const { name, namespace = '' } = recordedRelease(keyValue.key) ?? {};
        if (name !== release || !isWanted(namespace)) continue;
        const decoded = decodeValue(keyValue.key, keyValue.value, {
          ...decoding,
          showSecrets: true,
        });
        yield {
          namespace,
          revision: keyValue.modRevision,
          isDelete,
          isEncrypted: decoded?.storage === 'encrypted',
          status: textAt(decoded?.object, 'metadata', 'labels', 'status'),
        };
      }
    }
  }
}

/**
 * Updates the uninstall of the change's namespace.
 * @param found the latest uninstall in each namespace
 * @param end the last revision that is read
 */
function noteChange(found: Map<string, Progress>, change: RecordChange, end: number): void {
  const { namespace, revision, isDelete, status } = change;
  const known = found.get(namespace);
  // ConfigMaps are read after Secrets, so a change may be older than the known uninstall.
  if (known !== undefined && revision < known.first) return;
  if (status === 'uninstalling') {
    // Until a later change of a record shows where the uninstall ended, it includes all revisions.
    found.set(namespace, { first: revision, last: end, isOver: false });
    return;
  }
  if (known === undefined || known.isOver) return;
  if (isDelete || status === 'uninstalled') {
    known.last = revision;
  } else {
    known.isOver = true;
    known.last = Math.min(known.last, revision - 1);
  }
}
