import { goJson } from '../../base/go-json.js';
import type { Member as WireMember } from '../../protocol/proto/gen/etcdserverpb/rpc.js';

/** One member of the cluster. */
export interface Member {
  readonly id: bigint;
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
  /** Empty until the member has started and published its name. */
  readonly name: string;
  readonly clientUrls: readonly string[];
}

/** Formats a member or cluster id as lower-case hexadecimal without padding. */
export function formatId(id: bigint): string {
  return id.toString(16);
}

/**
 * Encodes a member as the JSON used in the bucket `members` and in configuration change contexts.
 * The id is a 64-bit number, which JSON.stringify can't write.
 */
export function encodeMember(member: Member): string {
  const fields = [`"id":${member.id}`, `"peerURLs":${goJson(member.peerUrls)}`];
  if (member.isLearner) fields.push('"isLearner":true');
  if (member.name !== '') fields.push(`"name":${goJson(member.name)}`);
  if (member.clientUrls.length > 0) fields.push(`"clientURLs":${goJson(member.clientUrls)}`);
  return `{${fields.join(',')}}`;
}

/**
 * Parses the output of {@link encodeMember}, with the fields in any order.
 * @throws SyntaxError if the text is not such an object
 */
export function decodeMember(text: string): Member & { readonly isPromote: boolean } {
  return memberOf(parseKeepingIds(text), text);
}

/** Encodes members as a JSON array, the format in which peers exchange member lists. */
export function encodeMembers(members: readonly Member[]): string {
  return `[${members.map(encodeMember).join(',')}]`;
}

/**
 * Parses the output of {@link encodeMembers}.
 * @throws SyntaxError if the text is not such an array
 */
export function decodeMembers(text: string): Member[] {
  const list = parseKeepingIds(text);
  // Go encodes a nil slice as null.
  if (list === null) return [];
  if (!Array.isArray(list)) throw new SyntaxError(`no list of members: ${JSON.stringify(text)}`);
  return list.map((item) => {
    const { isPromote: _, ...member } = memberOf(item, text);
    return member;
  });
}

/**
 * Parses JSON and returns the ids as strings, because numbers would lose precision. The pattern
 * matches only field names, because inside a string every quote is preceded by a backslash.
 */
function parseKeepingIds(text: string): unknown {
  return JSON.parse(text.replace(/"id"\s*:\s*(\d+)/g, '"id":"$1"'));
}

const MAX_ID = 2n ** 64n - 1n;

function memberOf(value: unknown, text: string): Member & { readonly isPromote: boolean } {
  const fields = (value ?? {}) as Readonly<Record<string, unknown>>;
  const id = typeof fields.id === 'string' && /^\d{1,20}$/.test(fields.id) && BigInt(fields.id);
  if (id === false || id > MAX_ID) throw new SyntaxError(`no member id in ${JSON.stringify(text)}`);
  return {
    id,
    peerUrls: stringList(fields.peerURLs),
    isLearner: fields.isLearner === true,
    name: typeof fields.name === 'string' ? fields.name : '',
    clientUrls: stringList(fields.clientURLs),
    isPromote: fields.isPromote === true,
  };
}

function stringList(value: unknown): string[] {
  return Array.isArray(value) ? value.filter((item) => typeof item === 'string') : [];
}

/** Whether a member is the only voter of its cluster, and so commits every entry that it writes. */
export function isSoleVoter(
  members: readonly Pick<Member, 'id' | 'isLearner'>[],
  id: bigint,
): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  return voters.length === 1 && voters[0]?.id === id;
}

/** Returns a member as etcd's responses list it. */
export function wireMember(member: Member): WireMember {
  return {
    ID: member.id,
    name: member.name,
    peerURLs: [...member.peerUrls],
    clientURLs: [...member.clientUrls],
    isLearner: member.isLearner,
  };
}
