import { keyText } from '../../base/bytes.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { LiveEntry } from '../files/keys/live-entries.js';

/** @param valueHash a hash of the value, or other text that differs whenever the value differs */
export function summaryOf(
  { key, createRevision, modRevision, version, lease, value }: KeyValue,
  valueHash: string,
): LiveEntry {
  const valueBytes = value.length;
  const shared = { createRevision, modRevision, version, lease, valueHash, valueBytes };
  return { key: keyText(key), ...shared };
}
