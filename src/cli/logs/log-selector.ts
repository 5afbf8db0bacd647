import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import type { DecodeOptions } from '../../tools/kubernetes/decode-value.js';
import type { ObjectSelector, Selection } from '../../tools/kubernetes/object-selector.js';
import { SelectionScan } from '../../tools/kubernetes/selection-scan.js';
import { decodeEntryContent } from '../../tools/offline/logs/decode-entry.js';
import { writtenKeys } from '../../tools/offline/logs/written-keys.js';
import { findSelectedKeys } from '../kubernetes/selection-flags.js';
import { withSourceOfLog } from './revision-range.js';
import { unknownKind } from './search-flags.js';

/**
 * Returns the selector for the entries of a log. What the entries do not tell, such as a definition
 * that is older than the log, is taken from the database beside it.
 * @param read passes all entries of the log to `take`
 * @throws CommandFailure if a kind is unknown, SeveralRegistriesError
 */
export async function selectorOfLog(
  path: string,
  selection: Selection,
  decoding: DecodeOptions,
  read: (take: (entry: EntryFields) => undefined) => Promise<unknown>,
): Promise<ObjectSelector> {
  const scan = new SelectionScan(selection, decoding);
  await read((entry) => {
    if (scan.isComplete) return;
    const content = decodeEntryContent(entry);
    if (content.kind !== 'request') return;
    for (const { key, value } of writtenKeys(content.request)) scan.see(key, () => value);
  });
  let { selector, unknownKinds } = scan.result();
  if (unknownKinds.length > 0 || !scan.hasRegistry) {
    const { logHasDatabase } = await import('../../tools/sources/log-database.js');
    if (await logHasDatabase(nodeFs, path)) {
      const { defined } = selector;
      const stored = await withSourceOfLog(path, (source) =>
        findSelectedKeys([{ source }], selection, decoding, defined),
      );
      selector = stored.selector;
      unknownKinds = unknownKinds.filter((kind) => stored.unknownKinds.includes(kind));
    }
  }
  if (unknownKinds.length === 0) return selector;
  throw unknownKind(unknownKinds.join(), {
    hint: 'it is no kind of Kubernetes objects in this log either',
  });
}
