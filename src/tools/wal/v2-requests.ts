import { EMPTY_BYTES } from '../../base/bytes.js';
import { prefixEnd } from '../../base/key-range.js';
import {
  bytesOf,
  type DecodedMessage,
  messageOf,
  numberOf,
} from '../../protocol/proto/text/message-schema.js';
import type { EntryContent } from './decode-entry.js';
import { oneKey, type WrittenKeys } from './written-keys.js';

/*
 * Reads the requests to the store of etcd's v2 API. Its paths begin with `/0` for what the members
 * publish, `/1` for the clients' keys, and `/2` for users and roles.
 */

const KEYS_PATH = /^\/1(?=\/|$)/;
const NANOS_PER_MILLI = 1_000_000n;
const VERBS: ReadonlyMap<string, V2Write['verb']> = new Map([
  ['PUT', 'put'],
  ['POST', 'append to'],
  ['DELETE', 'delete'],
]);

/** A client's write. Its key is the path that the client has named. */
export interface V2Write extends WrittenKeys {
  readonly verb: 'put' | 'refresh' | 'append to' | 'delete';
  readonly isDirectory: boolean;
  /** Whether it concerns a user or a role, so that its value may have the hash of a password. */
  readonly isOfAuth: boolean;
  readonly expiresMillis: number | undefined;
}

export function v2RequestOf(content: EntryContent): DecodedMessage | undefined {
  if (content.kind === 'v2') return content.request;
  return content.kind === 'request' ? messageOf(content.request, 'v2') : undefined;
}

/**
 * Returns `v2` for a client's write. What a member publishes has the kind of the v3 request that
 * has replaced it, since it does not show that anybody uses the v2 API.
 */
export function v2KindOf(request: DecodedMessage): string {
  const [method, path] = [`${bytesOf(request, 'Method')}`, `${bytesOf(request, 'Path')}`];
  if (method === '') return 'noop';
  if (!VERBS.has(method)) return method === 'SYNC' ? 'v2_sync' : 'v2_read';
  if (path === '/0/version') return 'cluster_version_set';
  return path.startsWith('/0/members/') ? 'cluster_member_attr_set' : 'v2';
}

export function v2WriteOf(content: EntryContent): V2Write | undefined {
  const request = v2RequestOf(content);
  const verb = request && VERBS.get(bytesOf(request, 'Method').toString());
  if (request === undefined || verb === undefined || v2KindOf(request) !== 'v2') return undefined;
  const isSet = (name: string): boolean => request.values.get(name)?.[0] === true;
  const path = bytesOf(request, 'Path').toString('latin1');
  const isDelete = verb === 'delete';
  return {
    ...oneKey(Buffer.from(path.replace(KEYS_PATH, '') || '/', 'latin1')),
    isDelete,
    value: isDelete ? EMPTY_BYTES : bytesOf(request, 'Val'),
    verb: verb === 'put' && isSet('Refresh') ? 'refresh' : verb,
    isDirectory: isSet('Dir') || (isDelete && isSet('Recursive')),
    isOfAuth: !KEYS_PATH.test(path),
    expiresMillis: Number(numberOf(request, 'Expiration') / NANOS_PER_MILLI) || undefined,
  };
}

/** Returns the key of a write, and the keys below it if it may delete or create one of these. */
export function v2KeysOf(write: V2Write): WrittenKeys[] {
  if (write.verb !== 'append to' && !(write.isDelete && write.isDirectory)) return [write];
  const key = Buffer.from(write.key.toString('latin1').replace(/\/?$/, '/'), 'latin1');
  return [write, { ...write, key, end: prefixEnd(key) }];
}
