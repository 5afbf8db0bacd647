import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { ObjectSelector, Selection } from '../../tools/decoding/object-selector.js';
import { SelectionScan } from '../../tools/decoding/selection-scan.js';
import { decodeEntryContent } from '../../tools/logs/decode-entry.js';
import { writtenKeys } from '../../tools/logs/written-keys.js';
import type { MemberLog } from '../../tools/replay/outcomes/member-log.js';
import { withSource } from '../../tools/sources/open/open-source.js';
import { selectKeys } from '../../tools/sources/selected-objects.js';
import { unknownKind } from './search-flags.js';

/**
 * Returns the selector for the entries of a log. What the entries do not tell, such as a definition
 * that is older than the log, is taken from the database beside it.
 * @throws CommandFailure if a kind is unknown, SeveralRegistriesError
 */
export async function selectorOfLog(
  { reader, facts }: MemberLog,
  selection: Selection,
  decoding: DecodeOptions,
): Promise<ObjectSelector> {
  const scan = new SelectionScan(selection, decoding);
  await reader.entries((entry) => {
    if (scan.isComplete) return;
    const content = decodeEntryContent(entry);
    if (content.kind !== 'request') return;
    for (const { key, value } of writtenKeys(content.request)) scan.see(key, () => value);
  });
  let { selector, unknownKinds } = scan.result();
  if (facts !== undefined && (unknownKinds.length > 0 || !scan.hasRegistry)) {
    const { defined } = selector;
    const stored = await withSource({ location: facts.path }, async (database) =>
      selectKeys([{ source: await database.keys() }], selection, decoding, defined),
    );
    selector = stored.selector;
    unknownKinds = unknownKinds.filter((kind) => stored.unknownKinds.includes(kind));
  }
  if (unknownKinds.length === 0) return selector;
  throw unknownKind(unknownKinds.join(), {
    hint: 'it is no kind of Kubernetes objects in this log either',
  });
}
