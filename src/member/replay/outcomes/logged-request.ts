import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { ConfChange, EntryType } from '../../../protocol/proto/gen/raftpb/raft.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import type { Operation } from '../../../protocol/proto/requests/writes.js';
import {
  type AppliedKind,
  decodeApplied,
  isAppliedKind,
  type RequestOf,
} from '../../apply/requests.js';
import { decodeLoggedRequest, StoreWriteError } from '../../apply/store-request.js';
import { ANONYMOUS, type Caller } from '../../auth/caller.js';

/*
 * Decodes a log entry into the typed request that the server's code applies. All tools that
 * interpret requests, as opposed to printing them, begin here.
 */

/** A request that the state machine applies. */
export type AppliedRequest = {
  [Kind in AppliedKind]: {
    readonly kind: Kind;
    readonly request: RequestOf<Kind>;
    readonly caller: Caller;
    readonly id: bigint;
  };
}[AppliedKind];

/**
 * The content of an entry. `conf` is a change of membership. `idle` changes nothing, like the empty
 * entry of a new leader. `other` changes no key, user or alarm, like a write to the v2 store.
 */
export type LoggedRequest =
  | AppliedRequest
  | { readonly kind: 'conf'; readonly request: ConfChange }
  | { readonly kind: 'idle' }
  | { readonly kind: 'other' }
  | { readonly kind: 'unreadable' };

/** Keys and values in the result are views of the entry's data. */
export function loggedRequestOf({ type, data }: EntryFields): LoggedRequest {
  try {
    if (type === EntryType.EntryConfChange)
      return { kind: 'conf', request: ConfChange.decode(data) };
    if (type !== EntryType.EntryNormal) return { kind: 'other' };
    const logged = data.length === 0 ? undefined : decodeLoggedRequest(data);
    if (logged === undefined || logged.kind === 'range') return { kind: 'idle' };
    const { id, kind, request, header = ANONYMOUS } = logged;
    if (!isAppliedKind(kind)) return { kind: 'unreadable' };
    return { id, kind, request: decodeApplied(kind, request), caller: header } as AppliedRequest;
  } catch (error) {
    if (error instanceof StoreWriteError) return { kind: 'other' };
    if (error instanceof DecodeError) return { kind: 'unreadable' };
    throw error;
  }
}

/** Returns a put, a deletion or a transaction as an operation; undefined for other requests. */
export function operationOf(logged: LoggedRequest): Operation | undefined {
  if (logged.kind === 'put') return { $case: 'requestPut', value: logged.request };
  if (logged.kind === 'txn') return { $case: 'requestTxn', value: logged.request };
  if (logged.kind === 'deleteRange') return { $case: 'requestDeleteRange', value: logged.request };
  return undefined;
}
