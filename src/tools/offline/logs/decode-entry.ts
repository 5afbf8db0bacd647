import { DecodeError } from '../../../protocol/proto/decode-error.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import {
  type DecodedMessage,
  decodeMessage,
  type MessageSchema,
  messageOf,
} from '../../../protocol/proto/text/message-schema.js';
import {
  CONF_CHANGE,
  INTERNAL_RAFT_REQUEST,
  V2_REQUEST,
} from '../../../protocol/proto/text/request-schemas.js';
import { withCopiedChanges } from './copied-changes.js';

/** The decoded content of a log entry. */
export type EntryContent =
  | { readonly kind: 'request'; readonly request: DecodedMessage }
  /** A request to the v2 store, without a surrounding InternalRaftRequest. */
  | { readonly kind: 'v2'; readonly request: DecodedMessage }
  | { readonly kind: 'unknown' }
  /** `change` is undefined if it cannot be decoded. */
  | { readonly kind: 'conf'; readonly change: DecodedMessage | undefined }
  /** A change of several members at once. etcd never proposes one. */
  | { readonly kind: 'conf2' };

/** Decodes the data of an entry. Returns `unknown` if the data has no known format. */
export function decodeEntryContent({ type, data }: EntryFields): EntryContent {
  if (type === 1) return { kind: 'conf', change: tryDecode(CONF_CHANGE, data) };
  if (type === 2) return { kind: 'conf2' };
  const request = tryDecode(INTERNAL_RAFT_REQUEST, data);
  if (request !== undefined) return { kind: 'request', request };
  const stored = tryDecode(V2_REQUEST, data);
  return stored === undefined ? { kind: 'unknown' } : { kind: 'v2', request: stored };
}

function tryDecode(schema: MessageSchema, bytes: Uint8Array): DecodedMessage | undefined {
  try {
    return withCopiedChanges(decodeMessage(schema, bytes));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** Maps the request type names of {@link EntryFilter} to fields of InternalRaftRequest. */
const REQUEST_FIELDS: ReadonlyMap<string, string> = new Map([
  ['IRRRange', 'range'],
  ['IRRPut', 'put'],
  ['IRRDeleteRange', 'delete_range'],
  ['IRRTxn', 'txn'],
  ['IRRCompaction', 'compaction'],
  ['IRRLeaseGrant', 'lease_grant'],
  ['IRRLeaseRevoke', 'lease_revoke'],
  ['IRRLeaseCheckpoint', 'lease_checkpoint'],
]);

/** The names that {@link entryFilter} accepts, in the same order as in etcd-dump-logs. */
export const ENTRY_TYPES: readonly string[] = [
  'ConfigChange',
  'Normal',
  'Request',
  'InternalRaftRequest',
  ...REQUEST_FIELDS.keys(),
];

export type EntryFilter = (content: EntryContent) => boolean;

/**
 * Returns a filter for entries of any of the given types. Names that are not in {@link ENTRY_TYPES}
 * match nothing.
 */
export function entryFilter(types: readonly string[]): EntryFilter {
  return (content) => types.some((type) => isOfType(content, type));
}

function isOfType(content: EntryContent, type: string): boolean {
  const { kind } = content;
  switch (type) {
    case 'ConfigChange':
      return kind === 'conf';
    case 'Normal':
      return kind === 'request' || kind === 'v2' || kind === 'unknown';
    case 'Request':
      return kind === 'v2';
    case 'InternalRaftRequest':
      return kind === 'request';
    default: {
      const field = REQUEST_FIELDS.get(type);
      if (field === undefined || kind !== 'request') return false;
      return messageOf(content.request, field) !== undefined;
    }
  }
}
