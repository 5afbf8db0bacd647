import { EMPTY_BYTES } from '../../base/bytes.js';
import { shownKey } from '../../base/shown-key.js';
import type { RequestOp, TxnRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { refusal } from './follow-errors.js';
import { type FollowedKeys, prefixesText } from './followed-keys.js';

interface NamedKeys {
  readonly key: Buffer;
  readonly rangeEnd?: Buffer;
  readonly lease?: bigint;
}

/** Returns the comparisons and operations of a transaction, nested ones included. */
export function partsOf({ compare, success, failure }: TxnRequest): NamedKeys[] {
  const ofOperation = ({ request }: RequestOp): NamedKeys[] => {
    if (request === undefined) return [];
    return request.$case === 'requestTxn' ? partsOf(request.value) : [request.value];
  };
  return [...compare, ...success.flatMap(ofOperation), ...failure.flatMap(ofOperation)];
}

/** A write of other keys would be acknowledged, and then be missing from this cluster. */
export function requireFollowed(keys: FollowedKeys, named: readonly NamedKeys[]): void {
  for (const { key, rangeEnd = EMPTY_BYTES } of named) {
    // The source refuses an empty key with the usual error.
    if (key.length === 0 || keys.isWritable(key, rangeEnd)) continue;
    const followed = prefixesText(keys.prefixes);
    throw refusal(`this cluster follows ${followed}, and cannot write ${shownKey(key)} yet`);
  }
}
