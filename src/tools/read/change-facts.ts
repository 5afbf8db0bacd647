import { keyText } from '../../base/bytes.js';
import { isWithin, type RangeBounds } from '../../base/range-bounds.js';
import {
  areSameBytes,
  type Marked,
  type MarkedValue,
  revealed,
  textOf,
} from '../decoding/secret-value.js';
import type { OriginalChange } from '../sources/change-origins.js';

/** Of a value, the record of a change keeps this many characters. */
const MAX_VALUE_CHARACTERS = 60;

/** A change as a report gets it: see `secret-value.ts`. */
export type MarkedChange = Marked<OriginalChange>;

/** Takes the marks off, for code that prints no value. */
export function revealedChange(change: MarkedChange): OriginalChange {
  const { keyValue, previous } = change;
  return { ...change, keyValue: revealed(keyValue), previous: previous && revealed(previous) };
}

/** Why a key was deleted. Only a write-ahead log shows that. */
export type DeletionCause =
  /** Unless `isRevoked`, the lease may have expired or have been revoked. */
  | { readonly kind: 'lease'; readonly lease: bigint; readonly isRevoked: boolean }
  | { readonly kind: 'range'; readonly range: RangeBounds }
  /** A request has named the key. */
  | { readonly kind: 'request' };

/** What the changed fields do not tell of a change. Each fact is undefined where it is not known. */
export interface ChangeFacts {
  /**
   * The beginning of the text that was written or deleted, not yet escaped. Undefined if the fields
   * compare it with an earlier one, and for a Kubernetes object, which may be a Secret.
   */
  readonly value: string | undefined;
  /** The lease that the key has, or had until its deletion, with the TTL that its grant asked for. */
  readonly lease: { readonly id: bigint; readonly seconds: number | undefined } | undefined;
  readonly cause: DeletionCause | undefined;
}

export function changeFacts(change: MarkedChange, isObject: boolean): ChangeFacts {
  const { isDelete, keyValue, previous, origin } = change;
  const state = isDelete ? previous : keyValue;
  const isCompared =
    !isDelete && previous !== undefined && !areSameBytes(previous.value, keyValue.value);
  const id = state?.lease ?? 0n;
  return {
    value: state === undefined || isObject || isCompared ? undefined : beginningOf(state.value),
    lease:
      id === 0n
        ? undefined
        : { id, seconds: origin?.grant?.id === id ? origin.grant.seconds : undefined },
    cause: causeOf(change),
  };
}

export function causeOf({
  isDelete,
  keyValue,
  origin,
  gap,
}: MarkedChange): DeletionCause | undefined {
  if (!isDelete || origin === undefined || gap !== undefined) return undefined;
  const { endedLease, deletedRanges, user } = origin;
  if (endedLease !== undefined) return { kind: 'lease', lease: endedLease, isRevoked: user !== '' };
  const range = deletedRanges?.find((each) => isWithin(keyText(keyValue.key), each));
  return range === undefined ? { kind: 'request' } : { kind: 'range', range };
}

function beginningOf(value: MarkedValue): string {
  const text = textOf(value) ?? `<${value.length} bytes>`;
  if (text.length <= MAX_VALUE_CHARACTERS) return text;
  // Joining makes a copy, whereas a substring would keep all of a large value in memory. The last
  // character is dropped, because it may be half of a surrogate pair.
  return `${[...text.slice(0, MAX_VALUE_CHARACTERS)].slice(0, -1).join('')}...`;
}
