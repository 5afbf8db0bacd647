/** Finds the certificates in the bytes of a handshake that OpenSSL has accepted. */

import { nodeCrypto } from '../../base/platform/node-crypto.js';
import {
  APPLICATION_DATA_RECORD,
  RECORD_HEADER_BYTES,
  type RecordKeys,
  TAG_BYTES,
} from './record-keys.js';

const HANDSHAKE_RECORD = 22;
const CERTIFICATE_MESSAGE = 11;
const MESSAGE_HEADER_BYTES = 4;

/**
 * Returns the certificates of the first Certificate message (RFC 8446, section 4.4.2), in DER.
 * Returns none if the bytes do not contain the whole message.
 *
 * @param input what one side has sent, from its first byte on
 * @param keys that side's keys for the handshake; undefined for TLS 1.2, which sends it in the clear
 */
export function certificatesIn(input: Buffer, keys: RecordKeys | undefined): Buffer[] {
  // A message may span several records, and a record may hold several messages.
  let messages: Buffer = Buffer.alloc(0);
  for (const fragment of handshakeFragments(input, keys)) {
    messages = Buffer.concat([messages, fragment]);
    for (let body = vectorAt(messages, 1, 3); body !== undefined; body = vectorAt(messages, 1, 3)) {
      if (messages[0] === CERTIFICATE_MESSAGE) return certificateList(body, keys !== undefined);
      messages = messages.subarray(MESSAGE_HEADER_BYTES + body.length);
    }
  }
  return [];
}

function* handshakeFragments(input: Buffer, keys: RecordKeys | undefined): Generator<Buffer> {
  let sequence = 0;
  for (let at = 0; ; ) {
    const body = vectorAt(input, at + 3, 2);
    if (body === undefined) return;
    const header = input.subarray(at, at + RECORD_HEADER_BYTES);
    at += header.length + body.length;
    if (keys === undefined) {
      if (header[0] === HANDSHAKE_RECORD) yield body;
    } else if (header[0] === APPLICATION_DATA_RECORD) {
      const plain = decrypt(keys(sequence), header, body);
      if (plain === undefined) continue;
      sequence++;
      const end = plain.findLastIndex((byte) => byte !== 0);
      if (plain[end] === HANDSHAKE_RECORD) yield plain.subarray(0, end);
    }
  }
}

/** Returns undefined for a record with other keys: early data, which a server skips. */
function decrypt(keys: ReturnType<RecordKeys>, header: Buffer, body: Buffer): Buffer | undefined {
  if (body.length < TAG_BYTES) return undefined;
  const decryption = nodeCrypto().createDecipheriv(...keys);
  decryption.setAAD(header).setAuthTag(body.subarray(-TAG_BYTES));
  const plain = decryption.update(body.subarray(0, -TAG_BYTES));
  try {
    decryption.final();
    return plain;
  } catch {
    return undefined;
  }
}

/** TLS 1.3 has a context before the list, and extensions after each certificate. */
function certificateList(message: Buffer, isTls13: boolean): Buffer[] {
  const list = vectorAt(message, isTls13 ? 1 + (message[0] ?? 0) : 0, 3) ?? Buffer.alloc(0);
  const certificates: Buffer[] = [];
  for (let at = 0; ; ) {
    const der = vectorAt(list, at, 3);
    if (der === undefined) return certificates;
    // Copy it, so that a cached certificate does not keep the whole message.
    certificates.push(Buffer.from(der));
    at += 3 + der.length;
    if (isTls13) at += 2 + (vectorAt(list, at, 2)?.length ?? 0);
  }
}

/** Returns the bytes that follow their length at `at`, or undefined if some are missing. */
function vectorAt(bytes: Buffer, at: number, lengthBytes: number): Buffer | undefined {
  const start = at + lengthBytes;
  if (start > bytes.length) return undefined;
  const end = start + bytes.readUIntBE(at, lengthBytes);
  return end > bytes.length ? undefined : bytes.subarray(start, end);
}
