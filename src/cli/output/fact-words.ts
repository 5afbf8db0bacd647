/** Words for the value, lease and cause of a change, which all views of a history share. */
import { keyBytes } from '../../base/bytes.js';
import { prefixRange } from '../../base/key-range.js';
import { boundsOf, type RangeBounds } from '../../base/range-bounds.js';
import { shownKey, shownLine } from '../../base/shown-key.js';
import type { ChangeFacts, DeletionCause } from '../../tools/read/change-facts.js';
import { leaseId } from './go-text.js';
import type { Members } from './record-fields.js';

/** Returns escaped phrases such as `was pg1` and `lease 694d9b2c51e07a0c (30 s)`. */
export function factWords({ value, lease, cause }: ChangeFacts, isDelete: boolean): string[] {
  const words = value === undefined ? [] : [`${isDelete ? 'was ' : ''}${shownLine(value)}`];
  if (cause !== undefined && cause.kind !== 'request') return [...words, causeWords(cause)];
  if (lease === undefined) return words;
  const name = `lease ${leaseId(lease.id)}`;
  // Without the request, it is not known whether the key went with its lease.
  if (isDelete) return [...words, cause ? `on request, before ${name} ended` : `had ${name}`];
  return [...words, lease.seconds === undefined ? name : `${name} (${lease.seconds} s)`];
}

export function causeWords(cause: Exclude<DeletionCause, { kind: 'request' }>): string {
  if (cause.kind === 'range') return `with ${rangeWords(cause.range)}`;
  return `lease ${leaseId(cause.lease)} ${cause.isRevoked ? 'was revoked' : 'expired or was revoked'}`;
}

/** Returns the same as {@link causeWords}, as fields of a record. */
export function causeMembers(cause: DeletionCause | undefined): Members {
  if (cause?.kind === 'lease')
    return [
      ['deleted_with', 'lease'],
      ['ended_lease', leaseId(cause.lease)],
    ];
  return cause?.kind === 'range' ? [['deleted_with', 'range']] : [];
}

function rangeWords(range: RangeBounds): string {
  const start = shownKey(keyBytes(range.start));
  if (range.end === undefined) return range.start > '\0' ? `all keys from ${start} on` : 'all keys';
  const isPrefix = boundsOf(prefixRange(keyBytes(range.start))).end === range.end;
  return isPrefix
    ? `the prefix ${start}`
    : `the range from ${start} to ${shownKey(keyBytes(range.end))}`;
}
