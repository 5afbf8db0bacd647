import type { KeyText } from '../../base/bytes.js';
import { errorMessage } from '../../base/errors.js';
import { MINUTE } from '../../base/period.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { type DiskUsage, diskUsage, prefixOf } from '../../tools/files/keys/disk-usage.js';
import { listLevel } from '../../tools/read/list-level.js';
import type { Source } from '../../tools/sources/open/open-source.js';
import type { Progress } from '../reading.js';
import type { Space, Usage } from './page/api.js';
import type { Query } from './page/query.js';
import type { ShownSource } from './shown-source.js';

/** One level shows this many of its largest entries. The others are added up into one. */
const MAX_ENTRIES = 40;
const LISTED_ENTRIES = 2000;
/**
 * If a directory has at least this fraction of its level's bytes, its entries are drawn inside it.
 */
const OPENED_SHARE = 0.5;
const MEASURED_DEPTH = 8;
/**
 * The measurement of a cluster is kept for this long, because each one fetches a whole snapshot.
 */
const SNAPSHOT_MILLIS = 5 * MINUTE;

const sizeOf = ({ live, history = 0 }: Usage): number => live + history;

/**
 * Answers the page's request for the view Space, a treemap of the bytes under each prefix. The
 * sizes of current values come from listing the keys. The sizes of old versions show only in a
 * database file, so for a cluster they need a snapshot, which is fetched only if the user asks.
 */
export class SpaceMeter {
  readonly #source: ShownSource;
  readonly #opened: Source;
  readonly #onProgress: Progress;
  #measured: { readonly usage: Promise<DiskUsage>; validUntil: number } | undefined;

  constructor(source: ShownSource, opened: Source, onProgress: Progress) {
    this.#source = source;
    this.#opened = opened;
    this.#onProgress = onProgress;
  }

  async space(query: Query, signal: AbortSignal): Promise<Space> {
    const prefix = this.#source.within(query.prefix);
    if (this.#source.keys.kind === 'cluster' && query.history === undefined) {
      return this.#ofCurrentValues(
        prefix,
        'Only current values are counted, without their history.',
        signal,
      );
    }
    let usage: DiskUsage;
    try {
      usage = await this.#measure();
    } catch (error) {
      const reason = errorMessage(this.#opened.named(error));
      return this.#ofCurrentValues(prefix, `The history cannot be measured: ${reason}`, signal);
    }
    const entries = await twoLevels(prefix, async (each) => this.#measuredLevel(usage, each));
    const { revision, fileBytes: bytes, usedBytes, compactedBytes } = usage;
    if (entries.some(({ isRest }) => !isRest)) {
      return { revision, entries, file: { bytes, usedBytes, compactedBytes }, notes: [] };
    }
    return this.#ofCurrentValues(
      prefix,
      'For single keys, only current values are counted.',
      signal,
    );
  }

  async #ofCurrentValues(prefix: KeyText, note: string, signal: AbortSignal): Promise<Space> {
    const { keys, separator } = this.#source;
    const { current: revision } = await this.#source.revisions();
    const notes = [note];
    const entries = await twoLevels(prefix, async (each) => {
      const options = { prefix: each, separator, revision, limit: LISTED_ENTRIES, signal };
      const { entries, next } = await listLevel(keys, options);
      if (next !== undefined && each !== prefix) return [];
      if (next !== undefined) {
        notes.push(
          `This prefix has more than ${LISTED_ENTRIES} entries, and only these are counted.`,
        );
      }
      return entries.map(({ name, isDirectory, keys, bytes, isEstimate }) => {
        return { name, isDirectory, keys, live: bytes, history: undefined, isEstimate };
      });
    });
    return { revision, entries, file: undefined, notes };
  }

  #measuredLevel({ prefixes }: DiskUsage, prefix: KeyText): Usage[] {
    const { separator } = this.#source;
    const groups = new Map<KeyText, Usage>();
    for (const { prefix: name, live, superseded, deleted } of prefixes) {
      if (!name.startsWith(prefix)) continue;
      const entry = prefix + prefixOf(name.slice(prefix.length), separator, 1);
      const usage = {
        name: entry,
        isDirectory: true,
        isRest: entry === prefix,
        keys: live.rows,
        live: live.bytes,
        history: superseded.bytes + deleted.bytes,
        isEstimate: false,
      };
      groups.set(entry, added(usage, groups.get(entry)));
    }
    return [...groups.values()];
  }

  #measure(): Promise<DiskUsage> {
    if (this.#measured === undefined || this.#measured.validUntil < nodeClock.monotonicMillis()) {
      const measured = { usage: this.#readUsage(), validUntil: Number.POSITIVE_INFINITY };
      const keepFor = (millis: number) => (): void => {
        measured.validUntil = nodeClock.monotonicMillis() + millis;
      };
      const isCluster = this.#source.keys.kind === 'cluster';
      measured.usage.then(keepFor(isCluster ? SNAPSHOT_MILLIS : Infinity), keepFor(0));
      this.#measured = measured;
    }
    return this.#measured.usage;
  }

  async #readUsage(): Promise<DiskUsage> {
    const { keys, prefix, separator } = this.#source;
    const path = await this.#opened.path();
    try {
      const options = { prefix, separator, depth: MEASURED_DEPTH, onProgress: this.#onProgress };
      return await diskUsage(nodeFs, path, options);
    } finally {
      if (keys.kind === 'cluster') await nodeFs.remove(path);
    }
  }
}

/**
 * Returns the entries of a prefix. If one directory has most of the bytes, its own entries are
 * added, so that the treemap is not a single box.
 */
async function twoLevels(
  prefix: KeyText,
  levelOf: (prefix: KeyText) => Promise<readonly Usage[]>,
): Promise<Usage[]> {
  const entries = largest(prefix, await levelOf(prefix));
  const total = entries.reduce((sum, entry) => sum + sizeOf(entry), 0);
  const [first] = entries;
  if (!first?.isDirectory || first.isRest || sizeOf(first) < OPENED_SHARE * total) return entries;
  const children = largest(first.name, await levelOf(first.name));
  if (children.every(({ isRest }) => isRest)) return entries;
  // The size of a large directory is an estimate. The sum over its entries is a better one, so it
  // replaces the directory's own.
  const live = children.reduce((sum, child) => sum + child.live, 0);
  const isEstimate = children.some((child) => child.isEstimate);
  return entries.with(0, { ...first, live, isEstimate, children });
}

function largest(prefix: KeyText, entries: readonly Usage[]): Usage[] {
  const sorted = entries.toSorted((a, b) => sizeOf(b) - sizeOf(a));
  const own = sorted.filter(({ isRest }) => !isRest).slice(0, MAX_ENTRIES);
  const others = sorted.filter((entry) => !own.includes(entry));
  if (others.length === 0) return own;
  return [...own, { ...others.reduce(added), name: prefix, isDirectory: true, isRest: true }];
}

function added(usage: Usage, other: Usage | undefined): Usage {
  if (other === undefined) return usage;
  return {
    ...usage,
    keys: usage.keys + other.keys,
    live: usage.live + other.live,
    history: usage.history === undefined ? undefined : usage.history + (other.history ?? 0),
    isEstimate: usage.isEstimate || other.isEstimate,
  };
}
