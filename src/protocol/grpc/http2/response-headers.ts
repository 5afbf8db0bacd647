import type { RpcStatus } from '../../proto/errors.js';
import { encodeHeader, encodeTableEntry, encodeTableReference } from '../framing/hpack.js';

/**
 * Header blocks of responses. Except for {@link INDEXING_REPLY} and {@link INDEXED_REPLY}, they do
 * not use HPACK's dynamic table, so the same bytes are valid at any time on every connection.
 */

const STATUS_200 = Buffer.of(0x88);
const CONTENT_TYPE = 'application/grpc';

/** Header block at the start of a response. */
export const RESPONSE_HEADERS: Buffer = responseHeaders('');

/** Trailers of a successful call. */
export const OK_TRAILERS: Buffer = encodeHeader('grpc-status', '0');

/** The header blocks of a successful call. */
export interface ReplyBlocks {
  readonly headers: Buffer;
  readonly trailers: Buffer;
}

/**
 * Like {@link RESPONSE_HEADERS} and {@link OK_TRAILERS}, but also adds `content-type` and
 * `grpc-status` to the client's dynamic table.
 */
export const INDEXING_REPLY: ReplyBlocks = {
  headers: Buffer.concat([STATUS_200, encodeTableEntry('content-type', CONTENT_TYPE)]),
  trailers: encodeTableEntry('grpc-status', '0'),
};

/**
 * Encodes the same fields as {@link INDEXING_REPLY}, but by reference to the dynamic table entries
 * that it added, so the client need not decode any text.
 */
export const INDEXED_REPLY: ReplyBlocks = {
  headers: Buffer.concat([STATUS_200, encodeTableReference(1)]),
  trailers: encodeTableReference(0),
};

/**
 * Returns the header block at the start of a response. `subtype` is the part of the request's
 * content type after `application/grpc+` or `application/grpc;`.
 */
export function responseHeaders(subtype: string): Buffer {
  const type = subtype === '' ? CONTENT_TYPE : `${CONTENT_TYPE}+${subtype}`;
  return Buffer.concat([STATUS_200, encodeHeader('content-type', type)]);
}

/** Adds the message encoding to the initial header block of a response. */
export function compressedHeaders(start: Buffer, encoding: string): Buffer {
  return Buffer.concat([start, encodeHeader('grpc-encoding', encoding)]);
}

/** Trailers of a failed call. */
export function errorTrailers({ code, message }: RpcStatus): Buffer {
  return Buffer.concat([
    encodeHeader('grpc-status', String(code)),
    encodeHeader('grpc-message', percentEncode(message)),
  ]);
}

/** Returns the only header block of a call that is refused before it starts. */
export function refusalHeaders(httpStatus: number, start: Buffer, status: RpcStatus): Buffer {
  const head =
    httpStatus === 200
      ? start
      : Buffer.concat([encodeHeader(':status', String(httpStatus)), start.subarray(1)]);
  return Buffer.concat([head, errorTrailers(status)]);
}

/**
 * Percent-encodes a status message as gRPC does: `%` and all UTF-8 bytes that are not printable
 * ASCII.
 */
function percentEncode(message: string): string {
  return Buffer.from(message)
    .toString('latin1')
    .replace(/[^ -$&-~]/g, (character) => {
      const hex = character.charCodeAt(0).toString(16).toUpperCase();
      return `%${hex.padStart(2, '0')}`;
    });
}
