import { EMPTY_BYTES } from '../../../base/bytes.js';
import { widen } from '../../../base/margins.js';
import type { InternalRaftRequest } from '../gen/etcdserverpb/raft_internal.js';
import { fieldOf, messageTable } from '../message-table.js';
import {
  optionalBigintFieldSize,
  optionalBytesFieldSize,
  optionalNumberFieldSize,
  writeOptionalBigintField,
  writeOptionalBytesField,
  writeOptionalNumberField,
} from '../wire/fields.js';
import type { MessageCodec } from '../wire/message.js';
import { BinaryReader } from '../wire/reader.js';
import { varintSize, writeVarint } from '../wire/varint.js';

const MESSAGE = 'etcdserverpb.InternalRaftRequest';
const ID_FIELD = fieldOf(MESSAGE, 'ID').number;
const HEADER_FIELD = fieldOf(MESSAGE, 'header').number;

/** The type of request in a log entry. `v2` is for the v2 store, which etcd 3.7 no longer has. */
export type InternalRequestKind = Exclude<keyof InternalRaftRequest, 'ID' | 'header'>;

const KIND_BY_FIELD: ReadonlyMap<number, InternalRequestKind> = new Map(
  messageTable(MESSAGE)
    .fields.filter(({ number }) => number !== ID_FIELD && number !== HEADER_FIELD)
    .map(({ number, jsonName }) => [number, jsonName as InternalRequestKind]),
);

const FIELDS = Object.fromEntries(
  [...KIND_BY_FIELD].map(([field, kind]) => [kind, field]),
) as Readonly<Record<InternalRequestKind, number>>;

/** The user who sent a request, and the id under which the proposer waits for its result. */
export interface InternalRequestHeader {
  readonly id: bigint;
  /** Empty if authentication is disabled. */
  readonly username: string;
  readonly authRevision: number;
}

function tagOf(field: number): number {
  return (field << 3) | 2;
}

/**
 * Encodes an InternalRaftRequest around the request bytes that the client sent, so that nothing is
 * lost or encoded again. Pass client bytes through {@link decodeProposal} first.
 */
export function encodeInternalRequest(
  header: InternalRequestHeader,
  kind: InternalRequestKind,
  request: Uint8Array,
): Buffer {
  const username = usernameBytes(header.username);
  const headerSize =
    optionalBigintFieldSize(header.id) +
    optionalBytesFieldSize(username.length) +
    optionalNumberFieldSize(header.authRevision);
  const field = FIELDS[kind];
  const headerBytes = prefixSize(HEADER_FIELD, headerSize) + headerSize;
  // Write the fields in ascending order, as other protobuf encoders do.
  const start = field < HEADER_FIELD ? 0 : headerBytes;
  const buffer = widen(request, start + prefixSize(field, request.length), headerBytes - start);
  writeVarint(buffer, writeVarint(buffer, start, tagOf(field)), request.length);
  let offset = field < HEADER_FIELD ? buffer.length - headerBytes : 0;
  offset = writeVarint(buffer, offset, tagOf(HEADER_FIELD));
  offset = writeVarint(buffer, offset, headerSize);
  offset = writeOptionalBigintField(buffer, offset, 1, header.id);
  offset = writeOptionalBytesField(buffer, offset, 2, username);
  writeOptionalNumberField(buffer, offset, 3, header.authRevision);
  return buffer;
}

let lastUser = { name: '', bytes: EMPTY_BYTES };

/** Requests arrive in runs from one user, so the last result is kept. */
function usernameBytes(name: string): Buffer {
  if (name !== lastUser.name) lastUser = { name, bytes: Buffer.from(name) };
  return lastUser.bytes;
}

/** Returns the combined size of a field's tag and length prefix. */
function prefixSize(field: number, length: number): number {
  return varintSize(tagOf(field)) + varintSize(length);
}

/** A client's request: the decoded message, and the bytes to write to the log. */
export interface Proposal<T> {
  readonly message: T;
  readonly bytes: Uint8Array;
}

/**
 * Decodes a client's request before it is proposed. `bytes` is the input itself, unless the client
 * wrote empty fields that protobuf encoders normally omit. In that case the request is encoded
 * again.
 *
 * This matters for an empty `range_end`. Versions up to 3.6 treat a `range_end` that is present but
 * empty as "all keys from the start key on", whereas 3.7 treats it as a single key. Without
 * re-encoding, a deletion would remove different keys on members of different versions.
 *
 * @throws DecodeError
 */
export function decodeProposal<T>(codec: MessageCodec<T>, bytes: Uint8Array): Proposal<T> {
  const reader = new BinaryReader(bytes);
  const message = codec.decode(reader);
  return { message, bytes: reader.sawEmptyBytes ? codec.encode(message).finish() : bytes };
}

/** An InternalRaftRequest whose inner request is still encoded. */
export interface InternalRequest {
  /**
   * The id under which the proposer waits for the result: the old `ID` field if it is set,
   * otherwise the header's id.
   */
  readonly id: bigint;
  readonly header: InternalRequestHeader | undefined;
  /** Undefined if the entry contains none of the requests in `FIELDS`. */
  readonly kind: InternalRequestKind | undefined;
  /** The encoded request, a view of the input. */
  readonly request: Buffer;
}

/**
 * Decodes an InternalRaftRequest but not the request inside.
 *
 * Logs of etcd 3.4 and 3.5 also contain plain v2 requests, and the only way to recognize them is
 * that they fail to decode here. Therefore a known field with the wrong wire type is an error,
 * although protobuf would skip it. Every v2 request has such a field, because its flag `Dir` is
 * always written and has the field number of `delete_range`. Two requests in one entry are an error
 * too.
 *
 * @throws DecodeError
 */
export function decodeInternalRaftRequest(bytes: Uint8Array): InternalRequest {
  const reader = new BinaryReader(bytes);
  let legacyId = 0n;
  let header: InternalRequestHeader | undefined;
  let kind: InternalRequestKind | undefined;
  let request = EMPTY_BYTES;
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    const field = tag >>> 3;
    const found = KIND_BY_FIELD.get(field);
    if (found !== undefined) {
      requireTag(reader, tag, tagOf(field));
      if (kind !== undefined) throw reader.fail('two requests in one internal raft request');
      kind = found;
      request = reader.bytes();
    } else if (field === HEADER_FIELD) {
      requireTag(reader, tag, tagOf(HEADER_FIELD));
      header = decodeHeader(reader);
    } else if (field === ID_FIELD) {
      requireTag(reader, tag, ID_FIELD << 3);
      legacyId = reader.uint64();
    } else {
      reader.skip(tag);
    }
  }
  return { id: legacyId === 0n ? (header?.id ?? 0n) : legacyId, header, kind, request };
}

function decodeHeader(reader: BinaryReader): InternalRequestHeader {
  let id = 0n;
  let username = '';
  let authRevision = 0;
  const outerEnd = reader.len;
  const end = reader.enter(reader.lengthPrefix());
  while (reader.pos < end) {
    const tag = reader.tag();
    switch (tag) {
      case 0x08:
        id = reader.uint64();
        break;
      case 0x12:
        username = reader.string();
        break;
      case 0x18:
        authRevision = reader.uint64Saturated();
        break;
      default:
        reader.skip(tag);
    }
  }
  reader.leave(outerEnd);
  return { id, username, authRevision };
}

function requireTag(reader: BinaryReader, tag: number, expected: number): void {
  if (tag !== expected) {
    throw reader.fail(`wire type ${tag & 7} in field ${tag >>> 3} of an internal raft request`);
  }
}
