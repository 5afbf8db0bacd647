import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { EntryType } from '../gen/raftpb/raft.js';
import {
  numberFieldSize,
  optionalBytesFieldSize,
  optionalNumberFieldSize,
  writeNumberField,
  writeOptionalBytesField,
  writeOptionalNumberField,
} from '../wire/fields.js';
import { BinaryReader } from '../wire/reader.js';

/** raftpb.Entry. Missing fields have their zero values. */
export interface EntryFields {
  readonly type: EntryType;
  readonly term: number;
  readonly index: number;
  readonly data: Buffer;
}

/*
 * Fields are written as in etcd 3.7: term and index always, the type only if it is not Normal, and
 * the data only if it is not empty. Versions up to 3.6 also write the type Normal. All versions can
 * read entries with or without the type field.
 */

/** Returns the number of bytes that {@link encodeEntryInto} writes. */
export function entryEncodedSize(entry: EntryFields): number {
  return (
    optionalNumberFieldSize(entry.type) +
    numberFieldSize(entry.term) +
    numberFieldSize(entry.index) +
    optionalBytesFieldSize(entry.data.length)
  );
}

/**
 * Writes an entry at `start`. The buffer must have enough space. Returns the offset after the
 * entry.
 */
export function encodeEntryInto(buffer: Uint8Array, start: number, entry: EntryFields): number {
  let offset = writeOptionalNumberField(buffer, start, 1, entry.type);
  offset = writeNumberField(buffer, offset, 2, entry.term);
  offset = writeNumberField(buffer, offset, 3, entry.index);
  return writeOptionalBytesField(buffer, offset, 4, entry.data);
}

/**
 * Decodes an entry. Its data is a view of `bytes`.
 *
 * @throws DecodeError
 */
export function decodeEntry(bytes: Uint8Array): EntryFields {
  const reader = new BinaryReader(bytes);
  let type: EntryType = 0;
  let term = 0;
  let index = 0;
  let data = EMPTY_BYTES;
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    switch (tag) {
      case 0x08:
        type = reader.enumeration();
        break;
      case 0x10:
        term = reader.uint64Safe();
        break;
      case 0x18:
        index = reader.uint64Safe();
        break;
      case 0x22:
        data = reader.bytes();
        break;
      default:
        reader.skip(tag);
    }
  }
  return { type, term, index, data };
}
