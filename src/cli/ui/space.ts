import type { KeyText } from '../../base/bytes.js';
import { counted } from '../../base/counted.js';
import { errorMessage } from '../../base/errors.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { listedUsage } from '../../tools/read/usage/listed-usage.js';
import {
  StoredUsage,
  type StoredUsageOptions,
  storedState,
} from '../../tools/read/usage/stored-usage.js';
import type { LevelUsage } from '../../tools/read/usage/usage-tree.js';
import type { Source } from '../../tools/sources/open/open-source.js';
import { uncountedLine } from '../files/disk-usage-report.js';
import type { Progress } from '../reading.js';
import { type Measured, Measurement, type MeasurementRequest } from './measurement.js';
import type { Kept, Space, Usage } from './page/api.js';
import type { Query } from './page/query.js';
import type { ShownSource } from './shown-source.js';

/** One level shows this many of its largest entries. The others are added up into one. */
const MAX_ENTRIES = 40;
/**
 * If a directory has at least this fraction of its level's bytes, its entries are drawn inside it.
 */
const OPENED_SHARE = 0.5;
/** For how many prefixes the listing is kept. */
const KEPT_LISTINGS = 100;

type Figures = Pick<Space, 'revision' | 'entries' | 'file' | 'notes'>;
/** `bytes` are those of all listed keys. */
type Listing = Figures & { readonly bytes: number };
type Asked = Pick<MeasurementRequest<unknown>, 'wish' | 'arrivedAt'> & { readonly prefix: KeyText };

const sizeOf = ({ live, history = 0 }: Usage): number => live + history;

/**
 * Answers the page's request for the view Space, a treemap of the bytes under each prefix, counted as
 * by `data du`. Old versions show only in a database file, so for a cluster they need a snapshot,
 * which is fetched only if the user asks. Until then its current values are listed.
 */
export class SpaceMeter {
  readonly #source: ShownSource;
  readonly #opened: Source;
  readonly #onProgress: Progress;
  readonly #listings = new Map<KeyText, Measurement<Listing>>();
  readonly #stored = new Measurement<StoredUsage>();
  #usage: StoredUsage | undefined;
  /** The page asks for the same level again and again, to learn whether it is outdated. */
  #shown: { readonly name: string; readonly figures: Promise<Figures> } | undefined;
  readonly #listing = oneAtATime();
  readonly #measuring = oneAtATime();

  constructor(source: ShownSource, opened: Source, onProgress: Progress) {
    this.#source = source;
    this.#opened = opened;
    this.#onProgress = onProgress;
  }

  async space(query: Query, signal: AbortSignal): Promise<Space> {
    const prefix = this.#source.within(query.prefix);
    // After a restore, no figure of the old cluster may stay, whatever new ones cost.
    const wish = query.wish && `${this.#source.history} ${query.wish}`;
    const asked = { prefix, wish, arrivedAt: nodeClock.monotonicMillis() };
    let note = 'Only current values are counted, without their history.';
    const wantsHistory = this.#source.keys.kind !== 'cluster' || query.history !== undefined;
    if (wantsHistory) {
      try {
        return await this.#measuring(signal, () => this.#withHistory(asked));
      } catch (error) {
        note = `The history cannot be measured: ${errorMessage(this.#opened.named(error))}`;
      }
    }
    const space = await this.#listing(signal, () => this.#ofCurrentValues(asked));
    return { ...space, notes: [note, ...space.notes], hasFailed: wantsHistory };
  }

  async #withHistory({ prefix, ...asked }: Asked): Promise<Space> {
    const { keys, prefix: root, separator } = this.#source;
    const options = {
      source: this.#opened,
      keys,
      prefix: root,
      separator,
      onProgress: this.#onProgress,
    };
    const { stamp, bytes } = await storedState(options);
    const state = { stamp: `${this.#source.history} ${stamp}`, bytes };
    const measured = await this.#stored.get({
      ...asked,
      state,
      measure: () => this.#measure(options),
    });
    const usage = resultOf(measured);
    const name = JSON.stringify([prefix, asked.wish ?? asked.arrivedAt]);
    if (this.#shown?.name !== name) this.#shown = { name, figures: storedFigures(usage, prefix) };
    return { ...(await this.#shown.figures), ...ageOf(measured) };
  }

  async #measure(options: StoredUsageOptions): Promise<StoredUsage> {
    // First, so that the disk never holds two snapshots.
    await this.#usage?.close();
    this.#usage = this.#shown = undefined;
    this.#usage = await StoredUsage.measure(options);
    return this.#usage;
  }

  async #ofCurrentValues({ prefix, ...asked }: Asked): Promise<Space> {
    const { current } = await this.#source.revisions();
    const listing = this.#listings.get(prefix) ?? new Measurement();
    this.#listings.delete(prefix);
    this.#listings.set(prefix, listing);
    const [oldest = prefix] = this.#listings.keys();
    if (this.#listings.size > KEPT_LISTINGS) this.#listings.delete(oldest);
    const state = { stamp: `${this.#source.history} ${current}` };
    const measured = await listing.get({
      ...asked,
      state,
      measure: () => this.#list(prefix, current),
    });
    const { bytes: _, ...figures } = resultOf(measured);
    return { ...figures, ...ageOf(measured) };
  }

  async #list(prefix: KeyText, revision: number): Promise<Listing> {
    const { keys, separator } = this.#source;
    const notes: string[] = [];
    const entries = await twoLevels(prefix, async (each) => {
      const { entries, unread } = await listedUsage(keys, { prefix: each, separator, revision });
      const level: Usage[] = entries.map(({ name, isDirectory, keys, bytes, isEstimate }) => {
        return { name, isDirectory, keys, live: bytes, history: undefined, isEstimate };
      });
      if (unread === undefined) return level;
      if (each === prefix) {
        notes.push(
          `The last ${counted(unread.keys, 'key')} were counted but not read, so a large one may be among them.`,
        );
      }
      return [
        ...level,
        restOf(each, {
          keys: unread.keys,
          live: unread.bytes,
          history: undefined,
          isEstimate: true,
        }),
      ];
    });
    if (keys.kind === 'cluster' && entries.some(({ isEstimate }) => isEstimate))
      notes.push('Add the history for exact sizes.');
    const bytes = entries.reduce((sum, { live }) => sum + live, 0);
    return { revision, entries, file: undefined, notes, bytes };
  }
}

async function storedFigures(usage: StoredUsage, prefix: KeyText): Promise<Figures> {
  const { tree, revision, file, notes, ...level } = await usage.level(prefix);
  // The entries inside a directory are not worth another pass over the database.
  const entries = await twoLevels(prefix, async (each) =>
    entriesOf(each, each === prefix ? level : tree.level(each)),
  );
  const uncounted = uncountedLine(level.uncountedBytes).trim();
  return {
    revision,
    entries,
    file: file && {
      bytes: file.fileBytes,
      usedBytes: file.usedBytes,
      compactedBytes: file.compactedBytes,
    },
    notes: uncounted ? [...notes, `There are ${uncounted}.`] : notes,
  };
}

/** Returns the entries of a level, and one more for all that they lack of its total. */
function entriesOf(prefix: KeyText, level: LevelUsage | undefined): Usage[] {
  if (level === undefined) return [];
  const { entries, total, uncountedBytes } = level;
  const own = entries.map((entry) => ({ ...entry, isEstimate: false }));
  if (uncountedBytes === 0) return own;
  const left = (field: keyof typeof total): number =>
    entries.reduce((rest, entry) => rest - entry[field], total[field]);
  const rest = { keys: left('keys'), live: left('live'), history: left('history') };
  return [...own, restOf(prefix, { ...rest, isEstimate: false })];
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
  const { live, isEstimate } = first.isEstimate ? children.reduce(added) : first;
  return entries.with(0, { ...first, live, isEstimate, children });
}

function largest(prefix: KeyText, entries: readonly Usage[]): Usage[] {
  const sorted = entries.filter(({ isRest }) => !isRest).sort((a, b) => sizeOf(b) - sizeOf(a));
  const others = [...sorted.splice(MAX_ENTRIES), ...entries.filter(({ isRest }) => isRest)];
  return others.length === 0 ? sorted : [...sorted, restOf(prefix, others.reduce(added))];
}

function restOf(prefix: KeyText, sizes: Omit<Usage, 'name' | 'isDirectory'>): Usage {
  return { ...sizes, name: prefix, isDirectory: true, isRest: true };
}

function added(usage: Usage, other: Usage): Usage {
  return {
    ...usage,
    keys: usage.keys + other.keys,
    live: usage.live + other.live,
    history: usage.history === undefined ? undefined : usage.history + (other.history ?? 0),
    isEstimate: usage.isEstimate || other.isEstimate,
  };
}

function resultOf<Result>({ outcome }: Measured<Result>): Result {
  if (outcome.status === 'rejected') throw outcome.reason;
  return outcome.value;
}

function ageOf({ ageMillis, isOutdated }: Kept): Kept {
  return { ageMillis, isOutdated };
}

/** Returns a function that runs work in turns, and drops the work whose request has gone by then. */
function oneAtATime(): <T>(signal: AbortSignal, work: () => Promise<T>) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  return (signal, work) => {
    const turn = last.then(() => {
      signal.throwIfAborted();
      return work();
    });
    last = Promise.allSettled([turn]);
    return turn;
  };
}
