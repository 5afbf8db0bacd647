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
  /** The revisions with which it began and ended. */
  readonly first: number;
  readonly last: number;
  /** The selection, limited to the namespace of the release. */
  readonly selection: Selection;
}

/**
 * Finds the last `helm uninstall` of the one release that a selection names. Helm marks the record
 * of a release before it deletes anything. Returns undefined if the history has none.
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
    // It may go on in the next part of the history.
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
  const found = new Map<string, { first: number; last: number; isOver: boolean }>();
  let isHidden = false;
  for (const directory of ['secrets', 'configmaps']) {
    const range = prefixRange(Buffer.from(`${prefix}${directory}/`));
    for await (const changes of source.changes({ range, from, to })) {
      for (const { isDelete, keyValue } of changes) {
        const { name, namespace = '' } = recordedRelease(keyValue.key) ?? {};
        if (name !== release) continue;
        if (releaseNamespaces.length > 0 && !releaseNamespaces.includes(namespace)) continue;
        const decoded = decodeValue(keyValue.key, keyValue.value, {
          ...decoding,
          showSecrets: true,
        });
        isHidden ||= decoded?.storage === 'encrypted';
        const status = textAt(decoded?.object, 'metadata', 'labels', 'status');
        const [known, revision] = [found.get(namespace), keyValue.modRevision];
        if (revision < (known?.first ?? 0)) continue;
        if (status === 'uninstalling') {
          // Until its record is gone, all that follows belongs to it.
          found.set(namespace, { first: revision, last: to, isOver: false });
        } else if (known !== undefined && !known.isOver) {
          known.isOver = !isDelete && status !== 'uninstalled';
          known.last = known.isOver ? Math.min(known.last, revision - 1) : revision;
        }
      }
    }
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
