import type { KeyText } from '../../../base/bytes.js';
import { BackupDamage } from '../../archives/damage.js';
import type { Segment } from './segment.js';
import {
  decodeSegment,
  type SegmentContent,
  type SegmentHeader,
  segmentContent,
} from './segment-content.js';

/*
 * Most changes in a segment of a Kubernetes cluster are heartbeats, which nobody asks about. Two
 * small files beside a segment let a reader avoid fetching it. This file has their formats:
 * - The *index* lists the keys that change in the segment, with their numbers of changes.
 * - The *extract* has a copy of all changes of some of these keys, with their times. It holds the
 *   keys that change seldom, because people mostly ask about those.
 *
 * Both have the layout of a segment (a line of JSON, then binary data), are compressed and
 * encrypted like it, and can be made again from it. An extract has no leases.
 */

/**
 * The values of `format` in the first line. They differ from a segment's, so that an index or an
 * extract is never mistaken for a segment.
 */
const INDEX_FORMAT = 'index 1';
const EXTRACT_FORMAT = 'extract 1';
/**
 * The offsets within an entry: the key's length, its changes and its deletions (4 bytes each,
 * big-endian), one byte of flags, and the key.
 */
const Field = { keyLength: 0, changes: 4, deletions: 8, flags: 12, key: 13 } as const;
const IS_EXTRACTED = 1;

/** What a segment has of one key. */
export interface IndexEntry {
  readonly key: KeyText;
  /** The number of its puts and deletions. */
  readonly changes: number;
  readonly deletions: number;
  /** Whether the extract has all changes of this key. Otherwise it has none. */
  readonly isExtracted: boolean;
}

/** The first line of an index. */
interface IndexHeader extends SegmentHeader {
  /** The name and the stored size of the segment that the index was made from. */
  readonly segment: string;
  readonly segment_bytes: number;
  /** The SHA-256 of the extract's records, if there is an extract. */
  readonly extract_sha256?: string | undefined;
}

export function indexFile({ file }: Pick<Segment, 'file'>): string {
  return file.replace(/\.log\.gz(?=(\.age)?$)/, '.index.gz');
}

export function extractFile({ file }: Pick<Segment, 'file'>): string {
  return file.replace(/\.log\.gz(?=(\.age)?$)/, '.extract.gz');
}

/**
 * Returns the name of the segment that an index or an extract is for; undefined for other files.
 */
export function indexedFile(name: string): string | undefined {
  const [, start, age = ''] = /^(.+)\.(?:index|extract)\.gz(\.age)?$/.exec(name) ?? [];
  return start && `${start}.log.gz${age}`;
}

/** Yields the content of an extract with these encoded records. */
export function encodeExtract(header: SegmentHeader, records: readonly Buffer[]): Iterable<Buffer> {
  return segmentContent(header, records, EXTRACT_FORMAT);
}

/**
 * Yields the content of an index.
 * @param entries sorted by key
 */
export function encodeIndex(
  { file, bytes }: Segment,
  header: SegmentHeader,
  entries: readonly IndexEntry[],
  extractSha256: string | undefined,
): Iterable<Buffer> {
  const body = Buffer.alloc(entries.reduce((sum, { key }) => sum + Field.key + key.length, 0));
  let at = 0;
  for (const { key, changes, deletions, isExtracted } of entries) {
    body.writeUInt32BE(key.length, at + Field.keyLength);
    body.writeUInt32BE(changes, at + Field.changes);
    body.writeUInt32BE(deletions, at + Field.deletions);
    body.writeUInt8(isExtracted ? IS_EXTRACTED : 0, at + Field.flags);
    at += Field.key + body.write(key, at + Field.key, 'latin1');
  }
  const facts: IndexHeader = {
    ...header,
    segment: file,
    segment_bytes: bytes,
    extract_sha256: extractSha256,
  };
  return segmentContent(facts, [body], INDEX_FORMAT);
}

/**
 * An index that has been read. Its entries stay encoded and are searched in place, because a reader
 * holds hundreds of indexes.
 */
export class SegmentIndex {
  readonly header: IndexHeader;
  readonly #body: Buffer;
  /** Where each entry begins. */
  readonly #starts: Uint32Array;

  /** @throws BackupDamage, also if the content is the index of another segment */
  constructor(content: Buffer, segment: Segment) {
    const { header, body } = decodeSegment(content, INDEX_FORMAT);
    this.header = header as IndexHeader;
    if (this.header.segment !== segment.file || this.header.segment_bytes !== segment.bytes)
      throw new BackupDamage('it was made from another file');
    const starts: number[] = [];
    let at = 0;
    for (; at + Field.key <= body.length; at += Field.key + body.readUInt32BE(at)) starts.push(at);
    if (at !== body.length) throw new BackupDamage('its last entry is cut off');
    this.#body = body;
    this.#starts = Uint32Array.from(starts);
  }

  /** Yields the entries from a key on, in order. */
  *entriesFrom(start: KeyText): Generator<IndexEntry> {
    for (let at = this.#lowerBound(start); at < this.#starts.length; at++) yield this.#entry(at);
  }

  /** Returns undefined if the key does not change in the segment. */
  entryOf(key: KeyText): IndexEntry | undefined {
    const at = this.#lowerBound(key);
    return at < this.#starts.length && this.#keyAt(at) === key ? this.#entry(at) : undefined;
  }

  /** @throws BackupDamage, also if the content is not the extract that this index describes */
  decodeExtract(content: Buffer): SegmentContent {
    const extract = decodeSegment(content, EXTRACT_FORMAT);
    if (extract.sha256 === this.header.extract_sha256) return extract;
    throw new BackupDamage('it belongs to another index');
  }

  #lowerBound(key: KeyText): number {
    let [low, high] = [0, this.#starts.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#keyAt(middle) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #keyAt(position: number): KeyText {
    const start = (this.#starts[position] as number) + Field.key;
    return this.#body.toString('latin1', start, this.#starts[position + 1] ?? this.#body.length);
  }

  #entry(position: number): IndexEntry {
    const [body, at] = [this.#body, this.#starts[position] as number];
    return {
      key: this.#keyAt(position),
      changes: body.readUInt32BE(at + Field.changes),
      deletions: body.readUInt32BE(at + Field.deletions),
      isExtracted: (body.readUInt8(at + Field.flags) & IS_EXTRACTED) !== 0,
    };
  }
}
