import { ToolError } from '../../base/tool-error.js';
import {
  bytesOf,
  type DecodedMessage,
  messageOf,
} from '../../protocol/proto/text/message-schema.js';
import { INTERNAL_RAFT_REQUEST } from '../../protocol/proto/text/request-schemas.js';
import { containsText } from '../decoding/json-escapes.js';
import type { ObjectSelector } from '../decoding/object-selector.js';
import type { EntryContent, EntryFilter } from './decode-entry.js';
import { v2KeysOf, v2KindOf, v2RequestOf, v2WriteOf } from './v2-requests.js';
import { type WrittenKeys, writtenKeys } from './written-keys.js';

/** The entry kind for membership changes. */
const MEMBER_CHANGE = 'conf_change';

const REQUEST_KINDS = INTERNAL_RAFT_REQUEST.fields.map(({ name }) => name).filter(isRequestName);

/** What `dump-logs -w json` calls every request to the v2 store, also those of the members. */
const ANY_V2_REQUEST = 'v2_request';

/** The kinds that must be named in full. `no` is kubectl's word for nodes, and not for `noop`. */
export const UNABRIDGED_KINDS: readonly string[] = [
  'v2_read',
  'v2_sync',
  ANY_V2_REQUEST,
  'noop',
  'unknown',
];

/** The kinds that {@link searchFilter} knows. */
export const SEARCH_KINDS: readonly string[] = [
  ...REQUEST_KINDS,
  MEMBER_CHANGE,
  ...UNABRIDGED_KINDS,
];

export function unknownKind(name: string, hint?: string): ToolError {
  const message = `unknown --kind ${name}; valid values: ${SEARCH_KINDS.join(', ')}`;
  return new ToolError('invalid-argument', message, { hint });
}

/** Returns the one of {@link SEARCH_KINDS} by which an entry is found and counted. */
export function entryKindOf(content: EntryContent): string {
  if (content.kind === 'conf' || content.kind === 'conf2') return MEMBER_CHANGE;
  if (content.kind === 'unknown') return 'unknown';
  const { request } = content;
  if (content.kind === 'v2') return v2KindOf(request);
  const kind = REQUEST_KINDS.find((name) => request.values.has(name));
  return kind ?? (request.unknown.length === 0 ? 'noop' : 'unknown');
}

/**
 * What `wal grep` or `wal follow` looks for in a log. An entry must match all criteria. In a
 * transaction, one and the same write must match `keys`, `objects`, `value` and `kinds`.
 */
export interface EntrySearch {
  /** Matches entries that write a key in this range. An undefined `end` means no upper bound. */
  readonly keys?: { readonly key: Buffer; readonly end: Buffer | undefined } | undefined;
  /** Matches entries that write one of these Kubernetes objects. */
  readonly objects?: ObjectSelector | undefined;
  /** Matches entries that put a value which contains these bytes, also in JSON's escapes. */
  readonly value?: Buffer | undefined;
  /** The user who sent the request, or who logs in with it. */
  readonly user?: string | undefined;
  /**
   * A subset of {@link SEARCH_KINDS}. An empty list matches all kinds. `put` and `delete_range` also
   * match such an operation in a transaction.
   */
  readonly kinds: readonly string[];
}

/** Returns a function that tells whether a decoded entry matches a search. */
export function searchFilter(search: EntrySearch): EntryFilter {
  const { user, kinds } = search;
  const isWantedWrite = keysFilter(search);
  const isWantedOperation = operationFilter(search);
  return (content) => {
    const request = content.kind === 'request' ? content.request : undefined;
    if (user !== undefined && (request === undefined || userOf(request) !== user)) return false;
    const isAnyV2 = kinds.includes(ANY_V2_REQUEST) && v2RequestOf(content) !== undefined;
    if (kinds.length > 0 && !isAnyV2 && !kinds.includes(entryKindOf(content))) {
      if (request === undefined || isWantedOperation === undefined) return false;
      return writtenKeys(request).some(isWantedOperation);
    }
    if (isWantedWrite === undefined) return true;
    const v2Write = v2WriteOf(content);
    if (v2Write !== undefined) return v2KeysOf(v2Write).some(isWantedWrite);
    return request !== undefined && [...writtenKeys(request)].some(isWantedWrite);
  };
}

type WriteFilter = (write: WrittenKeys) => boolean;

/**
 * Returns a function that tells which puts and deletions of a matching entry were searched for, or
 * undefined if the search makes no difference between them.
 */
export function writeFilter(search: EntrySearch): WriteFilter | undefined {
  const wantsWholeTransactions = search.kinds.includes('txn');
  return (wantsWholeTransactions ? undefined : operationFilter(search)) ?? keysFilter(search);
}

/** Like {@link keysFilter}, and tests the kind too. Undefined if no kind of write is searched for. */
function operationFilter(search: EntrySearch): WriteFilter | undefined {
  const [wantsPuts, wantsDeletions] = [
    search.kinds.includes('put'),
    search.kinds.includes('delete_range'),
  ];
  if (!wantsPuts && !wantsDeletions) return undefined;
  const hasWantedKeys = keysFilter(search);
  return (write) =>
    (write.isDelete ? wantsDeletions : wantsPuts) && (hasWantedKeys?.(write) ?? true);
}

/** Tests a write for the keys, objects and value of a search. Undefined if it names none of them. */
export function keysFilter(search: EntrySearch): WriteFilter | undefined {
  const { keys, objects, value } = search;
  if (keys === undefined && objects === undefined && value === undefined) return undefined;
  return (write) =>
    (keys === undefined || overlaps(write, keys)) &&
    objects?.overlaps(write.key, write.end) !== false &&
    (value === undefined || containsText(write.value, value));
}

function isRequestName(name: string): boolean {
  return name !== 'header' && name !== 'ID';
}

function userOf(request: DecodedMessage): string {
  const login = messageOf(request, 'authenticate');
  if (login !== undefined) return bytesOf(login, 'name').toString();
  const header = messageOf(request, 'header');
  return header === undefined ? '' : bytesOf(header, 'username').toString();
}

function overlaps({ key, end }: WrittenKeys, wanted: NonNullable<EntrySearch['keys']>): boolean {
  const beginsBeforeEnd = wanted.end === undefined || key.compare(wanted.end) < 0;
  return beginsBeforeEnd && (end === undefined || wanted.key.compare(end) < 0);
}
