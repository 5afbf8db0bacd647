import type { Fs } from '../../../base/platform/files/fs.js';
import { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { Database, Row } from '../../../storage/offline/database.js';
import { type Keyspace, openKeyspace } from '../../../storage/offline/keyspace.js';
import { RegistryKeys } from '../../decoding/registry-keys.js';
import type { SelectionScan } from '../../decoding/selection-scan.js';
import { readDatabase } from '../database/database.js';
import { pageProgress } from '../database/file-hash.js';
import { LargestKeys } from './largest-keys.js';
import { classifyRows, RowClass } from './row-classes.js';

/** Pages 0 and 1 hold metadata. */
const META_PAGES = 2;
/** Maximum number of prefixes. If there are more, all prefixes are shortened by one level. */
const MAX_PREFIXES = 100_000;

/** Number of rows in the bucket `key`, and the total length of their keys and values. */
interface Amount {
  rows: number;
  bytes: number;
}

/** Disk usage of the keys with a prefix, or of a Kubernetes resource. */
export interface PrefixUsage {
  /**
   * The key prefix, in Latin-1. With {@link DiskUsageOptions.by}, this is the whole key, or the
   * name of the Kubernetes resource or namespace (empty for keys that belong to none).
   */
  readonly prefix: string;
  /** Current values: one row per key. */
  readonly live: Readonly<Amount>;
  /** Old values that a later put replaced. */
  readonly superseded: Readonly<Amount>;
  /** The last values of deleted keys, and the tombstones. */
  readonly deleted: Readonly<Amount>;
}

export interface DiskUsage {
  /** Sorted by size, largest first. */
  readonly prefixes: readonly PrefixUsage[];
  readonly total: Omit<PrefixUsage, 'prefix'>;
  /** Number of levels in the prefixes; smaller than requested if there were too many prefixes. */
  readonly depth: number;
  /** By key: the most bytes that one key's figures may lack, because there were too many keys. */
  readonly uncountedBytes?: number;
  readonly revision: number;
  /** -1 if the database was never compacted. */
  readonly compactRevision: number;
  /** Total size of all pages. */
  readonly fileBytes: number;
  /** Size of the pages in use, which is roughly the file size after a defragmentation. */
  readonly usedBytes: number;
  /** Estimated size after a compaction to the current revision and a defragmentation. */
  readonly compactedBytes: number;
  /** The part of `usedBytes` that holds keys and their history. */
  readonly keyBytes: number;
  /** The number of leases, and their part of `usedBytes`. */
  readonly leases: { readonly count: number; readonly bytes: number };
}

export interface DiskUsageOptions {
  /** Count only keys with this prefix, in Latin-1. */
  readonly prefix?: string;
  /** Number of key parts that form a prefix. A leading separator does not count. */
  readonly depth: number;
  /** The string between key parts, in Latin-1. Must not be empty. */
  readonly separator: string;
  /** Group by single key, Kubernetes resource or namespace instead of by prefix. */
  readonly by?: 'key' | 'kind' | 'namespace' | undefined;
  /**
   * Count only the Kubernetes objects that this scan selects. The scan is given every row in a
   * first pass, from which it learns which keys these objects have.
   */
  readonly scan?: SelectionScan | undefined;
  /** Is told of each row of the keys with the prefix, for a caller that groups them itself. */
  readonly onRow?: ((key: string, rowClass: RowClass, bytes: number) => void) | undefined;
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
}

/**
 * Computes the disk usage of a database's keys by prefix, for `data du`. It reads the rows twice:
 * first to find out which are current, superseded or deleted, and then to add up their sizes.
 * Memory use is limited to {@link MAX_PREFIXES} prefixes plus the memory of `classifyRows`.
 * @throws DatabaseRowError, and any error from `readDatabase`
 */
export function diskUsage(fs: Fs, path: string, options: DiskUsageOptions): Promise<DiskUsage> {
  return readDatabase(fs, path, (database) => databaseUsage(database, options));
}

/** Like {@link diskUsage}, for a database that is open. */
export async function databaseUsage(
  database: Database,
  options: DiskUsageOptions,
): Promise<DiskUsage> {
  const keyspace = await openKeyspace(database);
  const { groups, keyPages, rowBytes, compactableBytes } = await measureKeys(
    database,
    keyspace,
    options,
  );
  const { otherPages, leases } = await measureOtherBuckets(database);
  const usedBytes = (META_PAGES + keyPages + otherPages) * database.pageBytes;
  const keyBytes = keyPages * database.pageBytes;
  // This estimate assumes that the rows are spread evenly over the pages.
  const freedBytes = rowBytes === 0 ? 0 : (keyBytes * compactableBytes) / rowBytes;
  return {
    ...groups.result(),
    revision: keyspace.currentRevision,
    compactRevision: keyspace.compactRevision,
    fileBytes: database.bytes,
    usedBytes,
    compactedBytes: Math.round(usedBytes - freedBytes),
    keyBytes,
    leases,
  };
}

/** The sizes in the bucket `key`. Only `groups` is limited to the keys that the user has chosen. */
interface MeasuredKeys {
  readonly groups: PrefixGroups | KeyGroups;
  readonly keyPages: number;
  readonly rowBytes: number;
  /** The part of `rowBytes` that a compaction to the current revision would remove. */
  readonly compactableBytes: number;
}

async function measureKeys(
  database: Database,
  { bucket, userKeyOf, currentRevision }: Keyspace,
  options: DiskUsageOptions,
): Promise<MeasuredKeys> {
  if (bucket === undefined)
    return { groups: new PrefixGroups(options), keyPages: 0, rowBytes: 0, compactableBytes: 0 };
  const { prefix = '', by, scan, onRow } = options;
  const isByObject = by === 'kind' || by === 'namespace';
  // Grouping by kind or namespace needs the prefix under which Kubernetes keeps its objects. A scan
  // finds that prefix by itself. Without one, it is learned from the keys during the first pass.
  let registry = isByObject && scan === undefined ? new RegistryKeys() : undefined;
  const learnFrom = (row: Row): void => {
    registry?.learn(userKeyOf(row).toString('latin1'));
    scan?.see(userKeyOf(row), () => KeyValue.decode(row[1]).value);
  };
  const visit = pageProgress(database, options.onProgress);
  const readRows = async function* () {
    for await (const rows of bucket.rows({ visit, reuses: true })) {
      for (const row of rows) learnFrom(row);
      yield rows;
    }
  };
  const classes = await classifyRows(readRows, userKeyOf, currentRevision);
  const selector = scan?.result().selector;
  if (isByObject && selector !== undefined)
    registry = new RegistryKeys(Buffer.from(selector.prefix).toString('latin1'));

  const groups = by === 'key' ? new KeyGroups(options) : new PrefixGroups(options, registry);
  const sizes = { keyPages: 0, rowBytes: 0, compactableBytes: 0 };
  const countPages = (_page: number, pages: number) => {
    sizes.keyPages += pages;
  };
  let ordinal = 0;
  for await (const rows of bucket.rows({ visit: countPages, reuses: true })) {
    for (const row of rows) {
      const rowClass = classes.of(ordinal++);
      const bytes = row[0].length + row[1].length;
      sizes.rowBytes += bytes;
      if (!staysAfterCompaction(row, rowClass, currentRevision)) sizes.compactableBytes += bytes;
      const key = userKeyOf(row);
      if (selector?.matches(key) === false) continue;
      const text = key.toString('latin1');
      groups.add(text, rowClass, bytes);
      if (onRow !== undefined && text.startsWith(prefix)) onRow(text, rowClass, bytes);
    }
  }
  return { groups, ...sizes };
}

/**
 * Returns whether a compaction keeps a row. A compaction keeps a tombstone at exactly the compacted
 * revision, for watchers that start at that revision.
 */
function staysAfterCompaction([key]: Row, rowClass: RowClass, revision: number): boolean {
  if (rowClass === RowClass.live) return true;
  return rowClass === RowClass.deleted && mainRevisionOf(key) === revision;
}

/** Counts the pages that the list of buckets and all buckets but `key` use. */
async function measureOtherBuckets(
  database: Database,
): Promise<Pick<DiskUsage, 'leases'> & { readonly otherPages: number }> {
  let otherPages = 0;
  let leases = { count: 0, bytes: 0 };
  const visit = (_page: number, count: number) => {
    otherPages += count;
  };
  for await (const bucket of database.buckets({ visit })) {
    if (bucket.name === 'key') continue;
    const before = otherPages;
    let count = 0;
    for await (const rows of bucket.rows({ visit })) count += rows.length;
    if (bucket.name === 'lease')
      leases = { count, bytes: (otherPages - before) * database.pageBytes };
  }
  return { otherPages, leases };
}

interface MutableUsage {
  live: Amount;
  superseded: Amount;
  deleted: Amount;
}

const KINDS = ['live', 'superseded', 'deleted'] as const;

/** Adds up the sizes of rows by key. */
class KeyGroups {
  readonly #prefix: string;
  readonly #keys = new LargestKeys(emptyUsage, bytesOf);
  readonly #total = emptyUsage();

  constructor({ prefix = '' }: DiskUsageOptions) {
    this.#prefix = prefix;
  }

  add(key: string, rowClass: RowClass, bytes: number): void {
    if (!key.startsWith(this.#prefix)) return;
    addRow(this.#keys.of(key), rowClass, bytes);
    addRow(this.#total, rowClass, bytes);
  }

  result(): Pick<DiskUsage, 'prefixes' | 'total' | 'depth' | 'uncountedBytes'> {
    const prefixes = this.#keys.largestFirst().map(([prefix, usage]) => ({ prefix, ...usage }));
    return { prefixes, total: this.#total, depth: 0, uncountedBytes: this.#keys.uncountedBytes };
  }
}

/** Adds up the sizes of rows by the prefix, resource or namespace of their keys. */
class PrefixGroups {
  readonly #prefix: string;
  readonly #separator: string;
  #depth: number;
  readonly #registry: RegistryKeys | undefined;
  readonly #isByNamespace: boolean;
  #groups = new Map<string, MutableUsage>();

  /** @param registry if given, the keys are grouped by Kubernetes resource or namespace */
  constructor({ prefix = '', separator, depth, by }: DiskUsageOptions, registry?: RegistryKeys) {
    this.#isByNamespace = by === 'namespace';
    this.#registry = registry;
    this.#prefix = prefix;
    this.#separator = separator;
    this.#depth = depth;
  }

  add(key: string, rowClass: RowClass, bytes: number): void {
    if (!key.startsWith(this.#prefix)) return;
    addRow(this.#group(this.#nameOf(key)), rowClass, bytes);
    if (this.#registry !== undefined) return;
    while (this.#groups.size > MAX_PREFIXES && this.#depth > 0) this.#shorten();
  }

  result(): Pick<DiskUsage, 'prefixes' | 'total' | 'depth'> {
    const total = emptyUsage();
    const prefixes = [...this.#groups].map(([prefix, usage]) => ({ prefix, ...usage }));
    for (const usage of prefixes) merge(total, usage);
    prefixes.sort((a, b) => bytesOf(b) - bytesOf(a) || (a.prefix < b.prefix ? -1 : 1));
    return { prefixes, total, depth: this.#depth };
  }

  #nameOf(key: string): string {
    if (this.#registry === undefined) return prefixOf(key, this.#separator, this.#depth);
    const name = this.#isByNamespace
      ? this.#registry.namespaceOf(key)
      : (this.#registry.resourceOf(key) ?? '');
    return this.#groups.size < MAX_PREFIXES || this.#groups.has(name) ? name : '';
  }

  #group(prefix: string): MutableUsage {
    let group = this.#groups.get(prefix);
    if (group === undefined) {
      group = emptyUsage();
      this.#groups.set(prefix, group);
    }
    return group;
  }

  /** Merges the groups into those of one level less, such as `/a/b/` and `/a/c/` into `/a/`. */
  #shorten(): void {
    const before = this.#groups;
    this.#depth--;
    this.#groups = new Map();
    for (const [prefix, usage] of before) {
      merge(this.#group(prefixOf(prefix, this.#separator, this.#depth)), usage);
    }
  }
}

/**
 * Returns the first `depth` parts of a key, including the separator after them. For example, the
 * prefix of `/a/b/c` is `/a/` at depth 1, and `/a/b/` at depths 2 and 3. A key without a separator
 * has an empty prefix.
 */
export function prefixOf(key: string, separator: string, depth: number): string {
  let end = key.startsWith(separator) ? separator.length : 0;
  if (depth === 0) return '';
  for (let part = 0; part < depth; part++) {
    const next = key.indexOf(separator, end);
    if (next < 0) break;
    end = next + separator.length;
  }
  return key.slice(0, end);
}

function kindOf(rowClass: RowClass): (typeof KINDS)[number] {
  if (rowClass === RowClass.live) return 'live';
  return rowClass === RowClass.superseded ? 'superseded' : 'deleted';
}

function addRow(usage: MutableUsage, rowClass: RowClass, bytes: number): void {
  const amount = usage[kindOf(rowClass)];
  amount.rows++;
  amount.bytes += bytes;
}

function bytesOf({ live, superseded, deleted }: MutableUsage): number {
  return live.bytes + superseded.bytes + deleted.bytes;
}

function emptyUsage(): MutableUsage {
  const empty = () => ({ rows: 0, bytes: 0 });
  return { live: empty(), superseded: empty(), deleted: empty() };
}

function merge(into: MutableUsage, from: MutableUsage): void {
  for (const kind of KINDS) {
    into[kind].rows += from[kind].rows;
    into[kind].bytes += from[kind].bytes;
  }
}
