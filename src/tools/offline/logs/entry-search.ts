import {
  bytesOf,
  type DecodedMessage,
  messageOf,
} from '../../../protocol/proto/text/message-schema.js';
import { INTERNAL_RAFT_REQUEST } from '../../../protocol/proto/text/request-schemas.js';
import type { ObjectSelector } from '../../kubernetes/object-selector.js';
import type { EntryFilter } from './decode-entry.js';
import { writtenKeys } from './written-keys.js';

/** The entry kind for membership changes. */
const MEMBER_CHANGE = 'conf_change';

/** The kinds that {@link searchFilter} knows: the names that `dump-logs -w json` prints. */
export const SEARCH_KINDS: readonly string[] = [
  ...INTERNAL_RAFT_REQUEST.fields.map(({ name }) => name).filter(isRequestName),
  MEMBER_CHANGE,
];

/** What to look for in a log. An entry must match all criteria. */
export interface EntrySearch {
  /** Matches entries that write a key in this range. An undefined `end` means no upper bound. */
  readonly keys?: { readonly key: Buffer; readonly end: Buffer | undefined } | undefined;
  /** Matches entries that write one of these Kubernetes objects. */
  readonly objects?: ObjectSelector | undefined;
  /** The user who sent the request. */
  readonly user?: string | undefined;
  /** A subset of {@link SEARCH_KINDS}. An empty list matches all kinds. */
  readonly kinds: readonly string[];
}

export function searchFilter({ keys, objects, user, kinds }: EntrySearch): EntryFilter {
  return (content) => {
    if (content.kind === 'conf') {
      const isWanted = kinds.length === 0 || kinds.includes(MEMBER_CHANGE);
      return isWanted && keys === undefined && objects === undefined && user === undefined;
    }
    if (content.kind !== 'request') return false;
    const { request } = content;
    if (kinds.length > 0 && !kinds.some((kind) => messageOf(request, kind) !== undefined)) {
      return false;
    }
    if (user !== undefined && userOf(request) !== user) return false;
    if (objects !== undefined) {
      const written = [...writtenKeys(request)];
      if (!written.some(({ key, end }) => objects.overlaps(key, end))) return false;
    }
    return keys === undefined || writes(request, keys);
  };
}

function isRequestName(name: string): boolean {
  return name !== 'header' && name !== 'ID';
}

function userOf(request: DecodedMessage): string {
  const header = messageOf(request, 'header');
  return header === undefined ? '' : bytesOf(header, 'username').toString();
}

function writes(request: DecodedMessage, wanted: NonNullable<EntrySearch['keys']>): boolean {
  for (const { key, end } of writtenKeys(request)) {
    const beginsInTime = wanted.end === undefined || key.compare(wanted.end) < 0;
    if (beginsInTime && (end === undefined || wanted.key.compare(end) < 0)) return true;
  }
  return false;
}
