import type { KeyText } from '../../base/bytes.js';
import { sharedPrefixLength } from '../../base/key-coverage.js';
import { writeVarint } from '../../protocol/proto/wire/varint.js';
import { DeletedRevision, Generation, KeyHistory, SingleRevision } from './key-history.js';
import type { KeyRecord } from './key-record.js';
import type { Entries, PackedLeaf } from './key-tree-nodes.js';

/*
 * Stores the entries of a leaf of the key index as one string. The garbage collector visits a few
 * objects for such a leaf, instead of at least one for each key. The format exists only in memory.
 *
 * All numbers are varints. An entry consists of the number of bytes that its key shares with the
 * previous key, the length of the rest of the key, the rest of the key, the record's kind, and the
 * record's numbers.
 */

/**
 * A leaf larger than this is not packed, which limits the time to pack or unpack a leaf. Keys count
 * with their full length.
 */
export const MAX_PACKED_BYTES: number = 256 * 1024;

const NUMBER = 0;
const SINGLE = 1;
const DELETED = 2;
/** The kind of a {@link KeyHistory} is this number plus the number of its closed generations. */
const HISTORY = 3;

/**
 * Returns the entries in packed form, or undefined if they need more than {@link MAX_PACKED_BYTES}
 * or contain a negative number, which only a damaged database can cause.
 *
 * @param entries at least one entry
 */
export function packEntries(entries: Entries<KeyRecord>): PackedLeaf<KeyRecord> | undefined {
  const { keys, values } = entries;
  const writer = new EntryWriter();
  for (let index = 0; index < keys.length && writer.isValid; index++) {
    writer.key(keys[index] as KeyText);
    writer.record(values[index] as KeyRecord);
  }
  if (!writer.isValid) return undefined;
  return new PackedEntries(keys[0] as KeyText, writer.bytes, writer.finish());
}

class PackedEntries implements PackedLeaf<KeyRecord> {
  readonly firstKey: KeyText;
  readonly wastesMemory = false;
  readonly bytes: number;
  readonly #packed: string;

  constructor(firstKey: KeyText, size: number, packed: string) {
    this.firstKey = firstKey;
    this.bytes = size;
    this.#packed = packed;
  }

  createEntries(): Entries<KeyRecord> {
    const reader = new EntryReader(this.#packed);
    const keys: KeyText[] = [];
    const values: KeyRecord[] = [];
    while (!reader.isAtEnd) {
      keys.push(reader.key());
      values.push(reader.record());
    }
    return { keys, values };
  }
}

/** The packed bytes of the leaf that is being packed or unpacked. */
const bytes = Buffer.allocUnsafeSlow(MAX_PACKED_BYTES);
/**
 * The key that was unpacked last. All its bytes come from `bytes`, so it cannot be longer than that
 * buffer.
 */
const keyBytes = Buffer.allocUnsafeSlow(MAX_PACKED_BYTES);

class EntryWriter {
  /**
   * The write offset. It may exceed the size of the buffer, which ignores writes beyond its end.
   */
  #at = 0;
  #lastKey: KeyText = '';
  /** Number of key bytes that were omitted because the previous key has the same prefix. */
  #sharedBytes = 0;
  #hasInvalidNumber = false;

  get bytes(): number {
    return this.#at + this.#sharedBytes;
  }

  get isValid(): boolean {
    return this.bytes <= MAX_PACKED_BYTES && !this.#hasInvalidNumber;
  }

  finish(): string {
    return bytes.toString('latin1', 0, this.#at);
  }

  key(key: KeyText): void {
    const shared = sharedPrefixLength(key, this.#lastKey);
    this.#number(shared);
    this.#number(key.length - shared);
    let at = this.#at;
    this.#at += key.length - shared;
    this.#sharedBytes += shared;
    this.#lastKey = key;
    if (!this.isValid) return;
    for (let index = shared; index < key.length; index++) bytes[at++] = key.charCodeAt(index);
  }

  record(record: KeyRecord): void {
    if (typeof record === 'number') {
      this.#number(NUMBER);
      this.#number(record);
    } else if (record instanceof KeyHistory) {
      const { generations } = record;
      this.#number(HISTORY + generations.length - 1);
      for (let index = 0; index < generations.length && this.isValid; index++) {
        this.#generation(generations[index] as Generation);
      }
    } else if (record instanceof DeletedRevision) {
      this.#number(DELETED);
      this.#single(record.last);
      this.#number(record.main);
      this.#number(record.sub);
    } else {
      this.#number(SINGLE);
      this.#single(record);
    }
  }

  #single({ main, sub, created, version }: SingleRevision): void {
    this.#number(main);
    this.#number(sub);
    this.#number(created);
    this.#number(version);
  }

  /** Each main revision is written as the difference from the previous one. */
  #generation({ created, version, revisions }: Generation): void {
    this.#number(created);
    this.#number(version);
    this.#number(revisions.length / 2);
    let before = 0;
    for (let index = 0; index < revisions.length && this.isValid; index += 2) {
      const main = revisions[index] as number;
      this.#number(main - before);
      this.#number(revisions[index + 1] as number);
      before = main;
    }
  }

  #number(value: number): void {
    if (value < 0 || !Number.isSafeInteger(value)) this.#hasInvalidNumber = true;
    else this.#at = writeVarint(bytes, this.#at, value);
  }
}

class EntryReader {
  #at = 0;
  readonly #end: number;

  constructor(packed: string) {
    this.#end = bytes.write(packed, 'latin1');
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#end;
  }

  key(): KeyText {
    const shared = this.#number();
    const length = shared + this.#number();
    let at = this.#at;
    for (let index = shared; index < length; index++) keyBytes[index] = bytes[at++] as number;
    this.#at = at;
    return keyBytes.toString('latin1', 0, length);
  }

  record(): KeyRecord {
    const kind = this.#number();
    if (kind === NUMBER) return this.#number();
    if (kind === SINGLE) return this.#single();
    if (kind === DELETED) {
      return new DeletedRevision(this.#single(), this.#number(), this.#number());
    }
    const closed: Generation[] = [];
    while (closed.length < kind - HISTORY) closed.push(this.#generation());
    return KeyHistory.of(closed, this.#generation());
  }

  #single(): SingleRevision {
    return new SingleRevision(this.#number(), this.#number(), this.#number(), this.#number());
  }

  #generation(): Generation {
    const created = this.#number();
    const version = this.#number();
    const revisions: number[] = [];
    let main = 0;
    for (let left = this.#number(); left > 0; left--) {
      main += this.#number();
      revisions.push(main, this.#number());
    }
    return new Generation(created, version, revisions);
  }

  #number(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const byte = bytes[this.#at++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  }
}
