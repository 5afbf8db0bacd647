import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { type OperationOptions, runStep } from '../../base/operation.js';
import { narrowPages } from '../sources/narrow-pages.js';
import { type KeyPage, type KeySource, prefixRange, type SourceRange } from '../sources/source.js';
import { directoryOf, subdirectoryOf } from './key-listing.js';

const DEFAULT_ENTRIES = 1_000;
/** A cluster tells sizes only by sending the values. Up to these amounts, all are fetched. */
const MAX_EXACT_KEYS = 20_000;
const MAX_EXACT_BYTES = 32 * 1024 * 1024;
/** Number of keys of a file between two reports of progress. */
const REPORT_KEYS = 10_000;

/** The progress counts keys. Its total is 0 for a file. */
export interface LevelOptions extends OperationOptions {
  readonly prefix: KeyText;
  /** Default: `/`. */
  readonly separator?: string | undefined;
  /** Default: the current revision. */
  readonly revision?: number | undefined;
  /** The `next` of an earlier result. */
  readonly from?: KeyText | undefined;
  /** Maximum number of entries. Default: 1000. */
  readonly limit?: number | undefined;
  /** Whether to fetch all values from a cluster, so that no size is an estimate. */
  readonly exact?: boolean | undefined;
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
}

export interface Level {
  readonly revision: number;
  readonly entries: LevelEntry[];
  /** The name of the first entry that the limit left out. */
  readonly next: KeyText | undefined;
}

/**
 * Lists the keys and directories below a prefix, each with the number and size of its keys.
 * @throws the errors of the source
 */
export function listLevel(source: KeySource, options: LevelOptions): Promise<Level> {
  const { prefix, from = '' } = options;
  const whole = prefixRange(keyBytes(prefix));
  const range = from > prefix ? { ...whole, key: keyBytes(from) } : whole;
  const list = source.kind === 'cluster' ? listCluster : listFile;
  return runStep('listing', options, (report) => list(source, range, options, report));
}

type Report = (done: number, total: number) => void;

async function listFile(
  source: KeySource,
  range: SourceRange,
  options: LevelOptions,
  report: Report,
): Promise<Level> {
  const revision = options.revision ?? (await source.revisions()).current;
  const tally = new Tally(options);
  for await (const { key, valueBytes, modRevision, lease } of source.summaries(range, revision)) {
    if (!tally.add(key, valueBytes, modRevision, lease)) break;
    if (tally.keys % REPORT_KEYS === 0) report(tally.keys, 0);
  }
  return tally.level(revision);
}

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
    for (const { key, value, modRevision, lease } of page.keyValues) {
      if (!tally.add(keyText(key), value.length, modRevision, lease)) return tally.level(revision);
    }
    tally.addUnread(page.skipped);
    report(tally.keys, page.total);
  }
  return tally.level(revision);
}

interface Counted extends Pick<LevelEntry, 'name' | 'isDirectory' | 'modRevision' | 'lease'> {
  read: number;
  unread: number;
  bytes: number;
}

/** Adds up sorted keys by their entry. */
class Tally {
  keys = 0;
  /** Only of the keys that were read. */
  bytes = 0;
  readonly #separator: string;
  readonly #parent: KeyText;
  readonly #limit: number;
  readonly #entries: Counted[] = [];
  #next: KeyText | undefined;

  constructor({ prefix, separator = '/', limit = DEFAULT_ENTRIES }: LevelOptions) {
    this.#separator = separator;
    this.#parent = directoryOf(prefix, separator);
    this.#limit = limit;
  }

  directoryOf(key: KeyText): KeyText | undefined {
    return subdirectoryOf(key, this.#parent, this.#separator);
  }

  /** Returns false if the key begins an entry beyond the limit. */
  add(key: KeyText, valueBytes: number, modRevision: number, lease: bigint): boolean {
    const directory = this.directoryOf(key);
    const name = directory ?? key;
    let entry = this.#entries.at(-1);
    if (entry?.name !== name) {
      if (this.#entries.length >= this.#limit) {
        this.#next = name;
        return false;
      }
      const kind =
        directory === undefined
          ? { isDirectory: false, modRevision, lease }
          : { isDirectory: true, modRevision: undefined, lease: undefined };
      entry = { name, ...kind, read: 0, unread: 0, bytes: 0 };
      this.#entries.push(entry);
    }
    entry.read++;
    entry.bytes += key.length + valueBytes;
    this.keys++;
    this.bytes += key.length + valueBytes;
    return true;
  }

  /** Counts further keys of the last entry. */
  addUnread(keys: number): void {
    const entry = this.#entries.at(-1);
    if (entry !== undefined) entry.unread += keys;
    this.keys += keys;
  }

  level(revision: number): Level {
    const entries = this.#entries.map(({ read, unread, bytes, ...entry }) => ({
      ...entry,
      keys: read + unread,
      bytes: bytes + Math.round((bytes * unread) / read),
      isEstimate: unread > 0,
    }));
    return { revision, entries, next: this.#next };
  }
}
