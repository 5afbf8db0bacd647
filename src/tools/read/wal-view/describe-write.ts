import { keyBytes } from '../../../base/bytes.js';
import { isOneKey } from '../../../base/range-bounds.js';
import type { Outcome } from '../../../member/replay/outcomes/outcome.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import type { KeyWrite, Put } from '../../../protocol/proto/requests/writes.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { type ObjectName, objectNameOf, objectNameOfKey } from '../../decoding/object-name.js';
import { type MarkedValue, markedValue, shownObject } from '../../decoding/secret-value.js';
import type { RequestedWrite } from '../../replay/outcomes/requested-writes.js';
import { type ChangeSummary, describeChange } from '../describe-change.js';
import type { EarlierValues } from './earlier-values.js';

type MarkedPut = Omit<Put, 'value'> & { readonly value: MarkedValue | undefined };

export interface DescribedWrite extends Omit<RequestedWrite, 'write'> {
  readonly write: MarkedPut | Exclude<KeyWrite, Put>;
  /** Set if the key is that of a Kubernetes object. */
  readonly object: ObjectName | undefined;
  /** Whether the value is encoded by Kubernetes, so that its bytes are not worth showing. */
  readonly isEncoded: boolean;
  /** The value that a deletion has removed, if that is known. */
  readonly removed?: MarkedValue | undefined;
  /** How the value differs from the one that it replaces, if that is known. */
  readonly change: Pick<ChangeSummary, 'fields' | 'moreFields'> | undefined;
}

/** Says which object a write concerns, and which fields it changes. */
export async function describeWrite(
  requested: RequestedWrite,
  outcome: Outcome,
  values: EarlierValues,
  decoding: DecodeOptions,
): Promise<DescribedWrite> {
  const { write, demanded } = requested;
  const plain = { ...requested, object: undefined, isEncoded: false, change: undefined };
  if (write.kind === 'delete') {
    if (!isOneKey(write.range)) return plain;
    const key = keyBytes(write.range.start);
    const last = values.latest(key);
    if (last === undefined) return { ...plain, object: objectNameOfKey(key) };
    const decoded = shownObject(key, last, decoding);
    const removed = outcome.kind === 'applied' && !requested.isAlternative ? last : undefined;
    return {
      ...plain,
      object: objectNameOf(key, decoded),
      isEncoded: decoded !== undefined,
      removed: removed && markedValue(key, removed),
    };
  }
  const { key, value } = write;
  if (value === undefined) return plain;
  const mayReplace = outcome.changesKeys !== false && demanded !== 0;
  const earlier = mayReplace ? await replacedValue(key, demanded, outcome, values) : undefined;
  const after = shownObject(key, value, { ...decoding, earlier });
  const described = {
    ...plain,
    write: { ...write, value: markedValue(key, value) },
    object: objectNameOf(key, after),
    isEncoded: after !== undefined,
  };
  if (earlier === undefined) return described;
  const keyValue = KeyValue.create({ key, value });
  const change = { isDelete: false, keyValue, previous: { ...keyValue, value: earlier } };
  const sides = { before: shownObject(key, earlier, decoding), after };
  return { ...described, change: describeChange(change, { decoding }, sides) };
}

async function replacedValue(
  key: Buffer,
  demanded: number | undefined,
  { kind }: Outcome,
  values: EarlierValues,
): Promise<Buffer | undefined> {
  if (demanded === undefined) return values.latest(key);
  // A request that may have failed is compared with the value that its client had read.
  return (kind === 'applied' ? values.latest(key) : undefined) ?? values.at(key, demanded);
}
