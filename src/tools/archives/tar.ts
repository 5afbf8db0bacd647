import { Header } from 'tar/core/raw';
import { startingWith } from '../../base/chunks.js';

/*
 * Reads the files of a tar archive. The library decodes the headers. Its own parser skips sparse
 * files, but a member's database and WAL have holes, and `tar --sparse` stores them as such.
 */

const BLOCK_BYTES = 512;
/** The limit for a long name, an extended header or the map of a sparse file. */
const MAX_META_BYTES = 4 * 1024 * 1024;
/** tar pads an archive to a whole record, usually of 10 kB. */
const MAX_PADDING_BYTES = 16 * 1024 * 1024;
const PLAIN_TYPES: readonly string[] = ['File', 'OldFile', 'ContiguousFile'];
const ZEROS = Buffer.alloc(1024 * 1024);

/** In GNU's format: where a header and its extension blocks list the regions of a sparse file. */
const GNU_MAP = { inHeader: [386, 482], inExtension: [0, 504], realSize: 483 } as const;
const NUMBER_BYTES = 12;

export interface ArchivedFile {
  /** The path in the archive, which may be anything. */
  readonly name: string;
  readonly size: number;
  /** The type, owner, mode and link target, if the archive is a tar. */
  readonly header?: Header;
  /** False for a directory, a link, and a header that describes the archive. */
  readonly isRegular: boolean;
  /** Valid until the next file is requested. Undefined for a link or an unsupported encoding. */
  readonly content: (() => AsyncIterable<Uint8Array>) | undefined;
}

/** Where the stored bytes of a file belong. All other bytes are zeros. */
interface Layout {
  readonly size: number;
  /** The offset and the length of each region, in turn. */
  readonly regions: readonly number[];
}

/** @throws Error if the archive is damaged, and the errors of `chunks` */
export async function* tarFiles(chunks: AsyncGenerator<Uint8Array>): AsyncGenerator<ArchivedFile> {
  const input = new Input(chunks);
  try {
    for (let entry = await nextEntry(input); entry !== undefined; entry = await nextEntry(input)) {
      const { name, type, header, storedBytes, block, extended } = entry;
      // GNU's map comes before the stored bytes, whereas that of pax is a part of them.
      const gnuMap = type === 'SparseFile' ? await gnuLayout(input, block) : undefined;
      const end = input.position + padded(storedBytes);
      const layout = PLAIN_TYPES.includes(type)
        ? await paxLayout(input, extended, storedBytes)
        : gnuMap;
      const content = layout && (() => expanded(input, layout, end));
      yield {
        name: type === 'Directory' ? `${name}/` : name,
        size: Math.max(layout?.size ?? 0, storedBytes),
        header,
        isRegular: type === 'SparseFile' || PLAIN_TYPES.includes(type),
        content,
      };
      await input.skipTo(end);
    }
    await input.skipPadding();
  } finally {
    await chunks.return(undefined);
  }
}

/** Reads a header, with the long name or extended header before it. Returns undefined at the end. */
async function nextEntry(input: Input) {
  const limit = input.position + MAX_META_BYTES;
  let extended: PaxRecords = new Map();
  let longName = '';
  for (;;) {
    const block = await input.read(BLOCK_BYTES);
    // Without the whole name, a file whose shortened name ends with a slash is taken for a directory.
    const wholeName =
      sparseField(extended, 'name') ?? extended.get('path') ?? (longName || undefined);
    const known = wholeName === undefined ? undefined : { path: wholeName };
    const header = new Header(block, 0, known);
    header.linkpath = extended.get('linkpath') ?? header.linkpath ?? '';
    const { nullBlock, cksumValid, type, path = '', size = 0 } = header;
    if (nullBlock) return undefined;
    if (!cksumValid) throw new Error('a header has a wrong checksum');
    if (type !== 'ExtendedHeader' && type !== 'NextFileHasLongPath') {
      return {
        name: known?.path ?? path,
        type,
        header,
        storedBytes: validSize(Number(extended.get('size') ?? size)),
        block,
        extended,
      };
    }
    if (input.position + validSize(size) > limit) throw new Error('a header is too large');
    const body = (await input.read(padded(size))).subarray(0, size);
    if (type === 'ExtendedHeader') extended = paxRecords(body);
    else [longName = ''] = body.toString().split('\0', 1);
  }
}

type PaxRecords = ReadonlyMap<string, string>;

/**
 * Each record is `LENGTH NAME=VALUE` and a line break. The library splits at line breaks instead,
 * and so loses a long name that has one.
 */
function paxRecords(body: Buffer): PaxRecords {
  const records = new Map<string, string>();
  for (let at = 0; at < body.length && body[at] !== 0;) {
    const length = Number.parseInt(body.toString('latin1', at, at + NUMBER_BYTES), 10);
    const record = length > 0 ? body.toString('utf8', at, at + length) : '';
    const [, name, value = ''] = /^\d+ ([^=]+)=(.*)\n$/s.exec(record) ?? [];
    if (name === undefined) throw new Error('an extended header is invalid');
    records.set(name, value);
    at += length;
  }
  return records;
}

async function gnuLayout(input: Input, header: Buffer): Promise<Layout> {
  const limit = input.position + MAX_META_BYTES;
  const regions: number[] = [];
  for (let block = header; input.position < limit; block = await input.read(BLOCK_BYTES)) {
    const [start, end] = block === header ? GNU_MAP.inHeader : GNU_MAP.inExtension;
    for (let at = start; at < end && block[at] !== 0; at += NUMBER_BYTES)
      regions.push(numberAt(block, at));
    const isExtended = block[end] !== 0;
    if (!isExtended) return { size: numberAt(header, GNU_MAP.realSize), regions };
  }
  throw new Error('a sparse file has too many holes');
}

/** A number is in octal, or in binary if its first bit is set. */
function numberAt(block: Buffer, at: number): number {
  const field = block.subarray(at, at + NUMBER_BYTES);
  return validSize(
    field[0] === 0x80
      ? Number(field.readBigUInt64BE(4))
      : Number.parseInt(field.toString('latin1'), 8),
  );
}

/** Returns undefined for the obsolete versions 0.0 and 0.1 of the sparse format. */
async function paxLayout(
  input: Input,
  extended: PaxRecords,
  storedBytes: number,
): Promise<Layout | undefined> {
  const isSparse = [...extended.keys()].some((name) => name.startsWith('GNU.sparse.'));
  if (!isSparse) return { size: storedBytes, regions: [0, storedBytes] };
  if (sparseField(extended, 'major') !== '1') return undefined;
  // The map has a number on each line, and begins with the count of regions.
  const limit = input.position + Math.min(MAX_META_BYTES, storedBytes);
  const numbers: number[] = [];
  for (let unfinished = ''; numbers.length <= 2 * (numbers[0] ?? 0);) {
    if (input.position >= limit) throw new Error('a sparse file has too many holes');
    const lines = (unfinished + (await input.read(BLOCK_BYTES)).toString('latin1')).split('\n');
    unfinished = lines.pop()?.slice(0, BLOCK_BYTES) ?? '';
    numbers.push(...lines.map((line) => validSize(Number(line))));
  }
  return { size: validSize(Number(sparseField(extended, 'realsize'))), regions: numbers.slice(1) };
}

function sparseField(extended: PaxRecords, name: string): string | undefined {
  return extended.get(`GNU.sparse.${name}`);
}

/** @param end the position in the archive at which the file's stored bytes end */
async function* expanded(
  input: Input,
  { size, regions }: Layout,
  end: number,
): AsyncGenerator<Uint8Array> {
  let written = 0;
  for (let at = 0; at < regions.length; at += 2) {
    const [offset = 0, length = 0] = regions.slice(at, at + 2);
    if (offset < written || offset + length > size || input.position + length > end)
      throw new Error('the map of a sparse file is invalid');
    yield* zeros(offset - written);
    yield* input.take(length);
    written = offset + length;
  }
  yield* zeros(size - written);
}

function* zeros(length: number): Generator<Uint8Array> {
  for (let left = length; left > 0; left -= ZEROS.length) yield ZEROS.subarray(0, left);
}

function validSize(size: number): number {
  if (Number.isSafeInteger(size) && size >= 0) return size;
  throw new Error('a header has an invalid size');
}

function padded(size: number): number {
  return Math.ceil(size / BLOCK_BYTES) * BLOCK_BYTES;
}

/** Hands out the bytes of a stream in pieces of chosen lengths. */
class Input {
  position = 0;
  readonly #chunks: AsyncGenerator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array();

  constructor(chunks: AsyncGenerator<Uint8Array>) {
    this.#chunks = chunks;
  }

  async *take(length: number): AsyncGenerator<Uint8Array> {
    for (const end = this.position + length; this.position < end;) yield await this.#piece(end);
  }

  async read(length: number): Promise<Buffer> {
    const pieces: Uint8Array[] = [];
    for await (const piece of this.take(length)) pieces.push(piece);
    return Buffer.concat(pieces);
  }

  async skipTo(end: number): Promise<void> {
    while (this.position < end) await this.#piece(end);
  }

  /** Reads to the very end, where gzip has its checksum. A zeroed header looks like the end too. */
  async skipPadding(): Promise<void> {
    let bytes = 0;
    for await (const chunk of startingWith(this.#rest, this.#chunks)) {
      bytes += chunk.length;
      if (bytes > MAX_PADDING_BYTES || chunk.some((byte) => byte !== 0))
        throw new Error('other data follows its end');
    }
  }

  async #piece(end: number): Promise<Uint8Array> {
    if (this.#rest.length === 0) {
      const next = await this.#chunks.next();
      if (next.done) throw new Error('it is truncated');
      this.#rest = next.value;
    }
    const piece = this.#rest.subarray(0, end - this.position);
    this.#rest = this.#rest.subarray(piece.length);
    this.position += piece.length;
    return piece;
  }
}
