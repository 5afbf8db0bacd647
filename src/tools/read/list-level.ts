/**
 * Lists one level of keys, as if they were files, for `ls`, `top` and the web page of `ui`. etcd
 * has no directories: below `/app/`, the keys `/app/db/host` and `/app/db/port` are added up to one
 * entry, the directory `/app/db/`.
 */
import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { FROM_KEY_END, prefixEnd } from '../../base/key-range.js';
import { type OperationOptions, runStep } from '../../base/operation.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { narrowPages } from '../sources/narrow-pages.js';
import {
  type KeyPage,
  type KeySource,
  keyPages,
  prefixRange,
  type SourceRange,
} from '../sources/source.js';

const DEFAULT_ENTRIES = 1_000;
/**
 * A cluster tells the sizes of values only by sending them. All values are fetched as long as the
 * range has at most this many keys, and at most this many bytes have been read. Beyond that, sizes
 * are estimated.
 */
const MAX_EXACT_KEYS = 20_000;
const MAX_EXACT_BYTES = 32 * 1024 * 1024;
/** Number of keys of a file between two reports of progress. */
const REPORT_KEYS = 10_000;
/**
 * With `keysOnly`, the first read asks for only this many keys, and so does each read after a
 * directory was skipped. These keys may all lie in one directory, of which only the name is needed.
 */
const FIRST_KEYS = 50;
/** With `keysOnly`, a result is cut off after this many reads. Its `next` says where to go on. */
const MAX_READS = 30;

/** Progress is reported in keys. For a file their total is not known, and is given as 0. */
export interface LevelOptions extends OperationOptions {
  readonly prefix: KeyText;
  /** Default: `/`. */
  readonly separator?: string | undefined;
  /** Default: the current revision. */
  readonly revision?: number | undefined;
  /** Leaves out the keys that were last written before this revision. */
  readonly minModRevision?: number | undefined;
  /** With `minModRevision`: is told of each key that is counted. */
  readonly onCounted?: ((key: { readonly modRevision: number }) => void) | undefined;
  /**
   * The name at which the entries begin. To continue a listing, pass the `next` of its last result.
   */
  readonly from?: KeyText | undefined;
  /** The entries end before this name. */
  readonly to?: KeyText | undefined;
  /** Maximum number of entries. Default: 1000. */
  readonly limit?: number | undefined;
  /** The entries also end once this many keys or bytes have been read. */
  readonly budget?: { readonly keys: number; readonly bytes: number } | undefined;
  /** Returns the bytes that a key counts for. Default: those of the key and its value. */
  readonly sizeOf?: ((keyValue: KeyValue, valueBytes: number) => number) | undefined;
  /** Whether to fetch all values from a cluster, so that no size is an estimate. */
  readonly exact?: boolean | undefined;
  /**
   * Whether only the names of the entries are wanted. The keys inside directories are then skipped,
   * and the fields `keys` and `bytes` of the entries mean nothing.
   */
  readonly keysOnly?: boolean | undefined;
}

export interface LevelEntry {
  /** The whole key, or the prefix of a directory with its last separator. */
  readonly name: KeyText;
  readonly isDirectory: boolean;
  readonly keys: number;
  /** The size of the keys and their values. */
  readonly bytes: number;
  /** Whether `bytes` was extrapolated from the first keys. */
  readonly isEstimate: boolean;
  /** Undefined for a directory. */
  readonly modRevision: number | undefined;
  readonly lease: bigint | undefined;
  /** Only with `keysOnly`, and not for a directory. */
  readonly keyValue?: KeyValue | undefined;
}

export interface Level {
  readonly revision: number;
  readonly entries: LevelEntry[];
  /** Where the entries that were left out begin. */
  readonly next: KeyText | undefined;
}

/**
 * Lists the keys and directories below a prefix, each with the number and size of its keys.
 * @throws the errors of the source
 */
export function listLevel(source: KeySource, options: LevelOptions): Promise<Level> {
  const { prefix, from = '', to, keysOnly } = options;
  const { key, rangeEnd } = prefixRange(keyBytes(prefix));
  const range = {
    key: from > prefix ? keyBytes(from) : key,
    rangeEnd: to ? keyBytes(to) : rangeEnd,
  };
  const mayEstimate = source.kind === 'cluster' && !options.minModRevision;
  const list = keysOnly ? listNames : mayEstimate ? listCluster : listFile;
  return runStep('listing', options, (report) => list(source, range, options, report));
}

type Report = (done: number, total: number) => void;

/**
 * Lists only names. When a read ends inside a directory, the next one begins behind that directory.
 */
async function listNames(
  source: KeySource,
  range: SourceRange,
  options: LevelOptions,
): Promise<Level> {
  const tally = new Tally(options);
  const { rangeEnd } = range;
  for (let reads = 1, limit = FIRST_KEYS, { key } = range; ; reads++) {
    const request = { range: { key, rangeEnd }, revision: options.revision, limit, keysOnly: true };
    const { keyValues, revision, rest } = await source.page(request);
    const fits = keyValues.every((each) => tally.add(keyText(each.key), 0, each, each));
    const directory = tally.directoryOf(keyText(keyValues.at(-1)?.key ?? FROM_KEY_END));
    if (!fits || rest === undefined) return tally.level(revision);
    key = directory ? prefixEnd(keyBytes(directory)) : rest.key;
    limit = directory ? FIRST_KEYS : (options.limit ?? DEFAULT_ENTRIES);
    const isEnd = key === FROM_KEY_END || (rangeEnd !== FROM_KEY_END && key.compare(rangeEnd) >= 0);
    if (isEnd || reads === MAX_READS)
      return tally.level(revision, isEnd ? undefined : keyText(key));
  }
}

/**
 * Adds up the exact size of every key. This is the way for files, which know the sizes without
 * reading the values. It is also used for a cluster with `minModRevision`, because each key must then be looked
 * at.
 */
async function listFile(
  source: KeySource,
  range: SourceRange,
  options: LevelOptions,
  report: Report,
): Promise<Level> {
  const revision = options.revision ?? (await source.revisions()).current;
  const tally = new Tally(options);
  const pages = keyPages(source, { range, revision, sizesOnly: true });
  for await (const { keyValues, valueBytes } of pages) {
    for (const [place, each] of keyValues.entries()) {
      if (each.modRevision < (options.minModRevision ?? 0)) continue;
      const bytes = valueBytes?.[place] ?? each.value.length;
      if (!tally.add(keyText(each.key), bytes, each)) return tally.level(revision);
      options.onCounted?.(each);
      if (tally.keys % REPORT_KEYS === 0) report(tally.keys, 0);
    }
  }
  return tally.level(revision);
}

/**
 * Reads values to learn their sizes. In a large range, only the first page of each directory is
 * read. Its other keys are counted by the server, and their size is estimated.
 */
async function listCluster(
  source: KeySource,
  range: SourceRange,
  options: LevelOptions,
  report: Report,
): Promise<Level> {
  const tally = new Tally(options);
  const skip = ({ keyValues }: KeyPage, total: number): KeyText | undefined => {
    const last = keyValues.at(-1);
    const isSmall = total <= MAX_EXACT_KEYS && tally.bytes <= MAX_EXACT_BYTES;
    return options.exact || isSmall || !last ? undefined : tally.directoryOf(keyText(last.key));
  };
  let revision = 0;
  for await (const page of narrowPages(source, { range, revision: options.revision, skip })) {
    revision = page.revision;
    for (const each of page.keyValues) {
      if (!tally.add(keyText(each.key), each.value.length, each)) return tally.level(revision);
    }
    tally.addUnread(page.skipped);
    report(tally.keys, page.total);
  }
  return tally.level(revision);
}

interface Counted extends Omit<LevelEntry, 'keys' | 'bytes' | 'isEstimate'> {
  read: number;
  unread: number;
  bytes: number;
}

/**
 * Groups keys, which must arrive in order, into the entries of a level, and adds up their numbers
 * and sizes.
 */
class Tally {
  keys = 0;
  /** The total size of the keys that were read, without those that were only counted. */
  bytes = 0;
  readonly #separator: string;
  readonly #parent: KeyText;
  readonly #limit: number;
  readonly #entries: Counted[] = [];
  readonly #budget: LevelOptions['budget'];
  readonly #sizeOf: LevelOptions['sizeOf'];
  #readKeys = 0;
  #next: KeyText | undefined;

  constructor({ prefix, separator = '/', limit = DEFAULT_ENTRIES, budget, sizeOf }: LevelOptions) {
    this.#budget = budget;
    this.#sizeOf = sizeOf;
    this.#separator = separator;
    this.#parent = directoryOf(prefix, separator);
    this.#limit = limit;
  }

  directoryOf(key: KeyText): KeyText | undefined {
    return subdirectoryOf(key, this.#parent, this.#separator);
  }

  /** Returns false if the key begins an entry beyond the limit. */
  add(key: KeyText, valueBytes: number, read: KeyValue, keyValue?: KeyValue): boolean {
    const { modRevision, lease } = read;
    const directory = this.directoryOf(key);
    const name = directory ?? key;
    let entry = this.#entries.at(-1);
    if (entry?.name !== name) {
      if (this.#entries.length >= this.#limit || this.#isSpent()) {
        this.#next = name;
        return false;
      }
      const kind =
        directory === undefined
          ? { isDirectory: false, modRevision, lease, keyValue }
          : { isDirectory: true, modRevision: undefined, lease: undefined, keyValue: undefined };
      entry = { name, ...kind, read: 0, unread: 0, bytes: 0 };
      this.#entries.push(entry);
    }
    entry.read++;
    const bytes = this.#sizeOf?.(read, valueBytes) ?? key.length + valueBytes;
    entry.bytes += bytes;
    this.keys++;
    this.#readKeys++;
    this.bytes += bytes;
    return true;
  }

  #isSpent(): boolean {
    const budget = this.#budget;
    return budget !== undefined && (this.#readKeys >= budget.keys || this.bytes >= budget.bytes);
  }

  /** Counts further keys of the last entry. */
  addUnread(keys: number): void {
    const entry = this.#entries.at(-1);
    if (entry !== undefined) entry.unread += keys;
    this.keys += keys;
  }

  level(revision: number, next = this.#next): Level {
    // Rest and spread would take most of the time of a level with millions of entries.
    const entries = this.#entries.map(
      ({ name, isDirectory, modRevision, lease, keyValue, read, unread, bytes }): LevelEntry => ({
        name,
        isDirectory,
        modRevision,
        lease,
        keyValue,
        keys: read + unread,
        bytes: bytes + Math.round((bytes * unread) / read),
        isEstimate: unread > 0,
      }),
    );
    return { revision, entries, next };
  }
}

/** Returns a prefix up to its last separator. */
export function directoryOf(prefix: KeyText, separator: string): KeyText {
  const end = prefix.lastIndexOf(separator);
  return end < 0 ? '' : prefix.slice(0, end + separator.length);
}

/** Returns the directory right below `parent` that contains a key, if there is one. */
export function subdirectoryOf(
  key: KeyText,
  parent: KeyText,
  separator: string,
): KeyText | undefined {
  const start = parent.length;
  // A separator directly after the parent does not count. Otherwise all keys that begin with a
  // slash would form one directory `/`. The top level shows the key `/a/b` as `/a/` instead.
  const from = key.startsWith(separator, start) ? start + separator.length : start;
  const end = key.indexOf(separator, from);
  return end < 0 ? undefined : key.slice(0, end + separator.length);
}
