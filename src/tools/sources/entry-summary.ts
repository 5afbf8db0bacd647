import { keyText } from '../../base/bytes.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { LiveEntry } from '../files/keys/live-entries.js';

/**
 * Returns a key with a hash in place of its value, so that two states can be compared without
 * keeping their values.
 * @param valueHash a hash of the value, or other text that differs whenever the value differs
 */
export function summaryOf(
  { key, createRevision, modRevision, version, lease, value }: KeyValue,
  valueHash: string,
): LiveEntry {
  const valueBytes = value.length;
  const shared = { createRevision, modRevision, version, lease, valueHash, valueBytes };
  return { key: keyText(key), ...shared };
}
