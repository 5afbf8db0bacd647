import { createCipheriv } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { certificatesIn } from '../../../src/protocol/tls/handshake-messages.js';
import type { RecordKeys } from '../../../src/protocol/tls/record-keys.js';

const CHAIN = ['own', 'issuer'];

const KEYS: RecordKeys = (sequence) => [
  'aes-128-gcm',
  Buffer.alloc(16),
  Buffer.alloc(12, sequence),
  { authTagLength: 16 },
];

function vector(lengthBytes: number, ...parts: (Buffer | string)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const length = Buffer.alloc(lengthBytes);
  length.writeUIntBE(body.length, 0, lengthBytes);
  return Buffer.concat([length, body]);
}

const message = (type: number, ...body: Buffer[]) =>
  Buffer.concat([Buffer.of(type), vector(3, ...body)]);
const record = (type: number, body: Buffer) =>
  Buffer.concat([Buffer.of(type, 3, 3), vector(2, body)]);

function paddedAndEncrypted(fragment: Buffer, sequence: number): Buffer {
  const plain = Buffer.concat([fragment, Buffer.of(22, 0, 0)]);
  const header = record(23, Buffer.alloc(plain.length + 16)).subarray(0, 5);
  const cipher = createCipheriv(...KEYS(sequence)).setAAD(header);
  return Buffer.concat([header, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

describe.each([
  {
    version: '1.2',
    keys: undefined,
    before: [record(21, Buffer.of(1, 112))],
    body: [vector(3, ...CHAIN.map((der) => vector(3, der)))],
    wrap: (fragment: Buffer) => record(22, fragment),
  },
  {
    version: '1.3',
    keys: KEYS,
    // A hello, ChangeCipherSpec and early data.
    before: [record(22, message(1)), record(20, Buffer.of(1)), record(23, Buffer.alloc(30))],
    body: [vector(1), vector(3, ...CHAIN.flatMap((der) => [vector(3, der), vector(2, 'status')]))],
    wrap: paddedAndEncrypted,
  },
])('the certificates in a handshake of TLS $version', ({ keys, before, body, wrap }) => {
  const messages = Buffer.concat([message(13, Buffer.alloc(9)), message(11, ...body)]);
  const inRecordsOf = (size: number): Buffer => {
    const records = Array.from({ length: Math.ceil(messages.length / size) }, (_, index) =>
      wrap(messages.subarray(index * size, (index + 1) * size), index),
    );
    return Buffer.concat([...before, ...records]);
  };

  it.each([1, 7, 1000])('are found in records of %i bytes', (size) => {
    expect(certificatesIn(inRecordsOf(size), keys).map(String)).toEqual(CHAIN);
  });

  it('are not found before their last byte', () => {
    const input = inRecordsOf(7);
    for (let end = 0; end < input.length; end++) {
      expect(certificatesIn(input.subarray(0, end), keys)).toEqual([]);
    }
  });
});
