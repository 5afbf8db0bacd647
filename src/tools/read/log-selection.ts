import type { DecodeOptions } from '../decoding/decode-value.js';
import type { ObjectSelector, Selection } from '../decoding/object-selector.js';
import { SelectionScan } from '../decoding/selection-scan.js';
import type { MemberLog } from '../replay/outcomes/member-log.js';
import { withSource } from '../sources/open/open-source.js';
import { selectKeys } from '../sources/selected-objects.js';
import { decodeEntryContent } from '../wal/decode-entry.js';
import { unknownKind } from '../wal/entry-search.js';
import { writtenKeys } from '../wal/written-keys.js';

/**
 * Works out which keys of a log belong to the Kubernetes objects that `wal grep --kind`,
 * `--namespace` and `--name` select. That needs the cluster's key prefix, and for a custom resource
 * its definition. Both are looked for in the log first. What the log lacks, such as a definition
 * that is older than the log, is taken from the member's database.
 * @throws ToolError if neither the log nor the database knows a wanted kind
 * @throws SeveralRegistriesError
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
  const knowsEnough = unknownKinds.length === 0 && scan.hasRegistry;
  if (!knowsEnough && facts !== undefined) {
    const stored = await withSource({ location: facts.path }, async (database) =>
      selectKeys([{ source: await database.keys() }], selection, decoding, selector.defined),
    );
    selector = stored.selector;
    unknownKinds = unknownKinds.filter((kind) => stored.unknownKinds.includes(kind));
  }
  if (unknownKinds.length === 0) return selector;
  throw unknownKind(unknownKinds.join(), 'this WAL has no Kubernetes objects of that kind either');
}
