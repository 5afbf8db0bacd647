import {
  bytesFieldSize,
  numberFieldSize,
  optionalFlagSize,
  writeBytesField,
  writeLengthPrefix,
  writeNumberField,
  writeOptionalFlag,
} from '../wire/fields.js';
import { MessagePieces } from '../wire/message-pieces.js';

/** Field numbers of the response types in ResponseOp. */
const RESPONSE_FIELDS = { range: 1, put: 2, deleteRange: 3, txn: 4 } as const;

/** The encoded response of one operation in a transaction. */
export interface EncodedResponse {
  readonly kind: keyof typeof RESPONSE_FIELDS;
  readonly bytes: Uint8Array;
}

/**
 * Starts a TxnResponse that is built in pieces. The responses of its operations are appended later.
 */
export function beginTxnResponse(header: Uint8Array, succeeded: boolean): MessagePieces {
  const response = new MessagePieces();
  response.append(encodeTxnResponse(header, succeeded, []));
  response.endPiece();
  return response;
}

/** Appends the response of an operation to a TxnResponse that is built in pieces. */
export function appendTxnResponse(
  response: MessagePieces,
  kind: EncodedResponse['kind'],
  operation: Uint8Array | MessagePieces,
): void {
  response.appendPrefix(3, bytesFieldSize(operation.length));
  if (operation instanceof MessagePieces) response.appendMessage(RESPONSE_FIELDS[kind], operation);
  else response.appendField(RESPONSE_FIELDS[kind], operation);
}

/**
 * Encodes a TxnResponse from an encoded header and encoded responses. The responses must be in the
 * order of the operations.
 */
export function encodeTxnResponse(
  header: Uint8Array | undefined,
  succeeded: boolean,
  responses: readonly EncodedResponse[],
): Buffer {
  let size =
    (header === undefined ? 0 : bytesFieldSize(header.length)) + optionalFlagSize(succeeded);
  for (const response of responses) {
    size += bytesFieldSize(bytesFieldSize(response.bytes.length));
  }
  const buffer = Buffer.allocUnsafe(size);
  let offset = header === undefined ? 0 : writeBytesField(buffer, 0, 1, header);
  offset = writeOptionalFlag(buffer, offset, 2, succeeded);
  for (const { kind, bytes } of responses) {
    offset = writeLengthPrefix(buffer, offset, 3, bytesFieldSize(bytes.length));
    offset = writeBytesField(buffer, offset, RESPONSE_FIELDS[kind], bytes);
  }
  return buffer;
}

/**
 * Like {@link encodeTxnResponse} for the most frequent transaction: one put that returns no previous
 * value. It needs no buffers for the inner messages.
 */
export function encodeOnePutResponse(
  header: Uint8Array,
  succeeded: boolean,
  revision: number,
): Buffer {
  const innerHeader = numberFieldSize(revision);
  const put = bytesFieldSize(innerHeader);
  const operation = bytesFieldSize(put);
  const size =
    bytesFieldSize(header.length) + optionalFlagSize(succeeded) + bytesFieldSize(operation);
  const buffer = Buffer.allocUnsafe(size);
  let offset = writeBytesField(buffer, 0, 1, header);
  offset = writeOptionalFlag(buffer, offset, 2, succeeded);
  offset = writeLengthPrefix(buffer, offset, 3, operation);
  offset = writeLengthPrefix(buffer, offset, RESPONSE_FIELDS.put, put);
  offset = writeLengthPrefix(buffer, offset, 1, innerHeader);
  writeNumberField(buffer, offset, 3, revision);
  return buffer;
}
