import type { FileTimes, Fs } from '../../../base/platform/files/fs.js';
import { prefixOf } from '../../files/keys/disk-usage.js';
import { LargestKeys } from '../../files/keys/largest-keys.js';
import type { WrittenKeys } from '../../wal/written-keys.js';
import { type EntryCounts, scanWrites, type WriteScope } from './log-writes.js';
import type { MemberLog } from './member-log.js';

/*
 * The numbers behind `wal stat`: how many writes and bytes a log has for each key prefix, and how
 * fast they were written. `wal replay` uses that rate too.
 */

/** Maximum number of prefixes. Writes to further prefixes are counted under the empty prefix. */
const MAX_PREFIXES = 100_000;

/** The times of entries are known only to a second, so a shorter period gives no rate. */
const MIN_PERIOD_MILLIS = 2000;

export interface Writes {
  puts: number;
  deletes: number;
  /** Total length of the keys and values. */
  bytes: number;
}

export interface LogStatistics extends EntryCounts {
  readonly total: Readonly<Writes>;
  /** If there were too many single keys to track: the most bytes that one key's sum may lack. */
  readonly uncountedBytes: number;
  /** The prefixes or keys, sorted by bytes written, largest first. */
  readonly prefixes: readonly (readonly [prefix: string, writes: Readonly<Writes>])[];
  /** Writes per second. Undefined if neither the entries nor the files have usable times. */
  readonly perSecond: number | undefined;
  /** Whether the rate comes from the files' timestamps, which copying may have changed. */
  readonly isRateOfFiles: boolean;
}

/** The time in which the entries after the index `from`, up to the index `to`, were written. */
interface Period {
  readonly from: number;
  readonly to: number;
  readonly startMillis: number;
  readonly endMillis: number;
}

export interface StatisticsOptions {
  /** With `key`, each key is counted by itself. Default: `prefix`. */
  readonly by?: 'prefix' | 'key';
  /** Number of parts of a key, between separators, that make up its prefix. */
  readonly depth: number;
  readonly separator: string;
  /** The first and the last entry whose times are known. Default: by the files' timestamps. */
  readonly period?: Period | undefined;
  /** Whether the files were just unpacked, so that their timestamps mean nothing. */
  readonly isUnpacked?: boolean;
  /** Default: `all`. */
  readonly scope?: WriteScope;
}

/**
 * Sums up the writes in a log per key prefix, without those that are known not to have been made.
 * Prefixes are Latin-1 strings.
 * @throws WalError, ErrnoException
 */
export async function logStatistics(
  fs: Fs,
  log: MemberLog,
  options: StatisticsOptions,
): Promise<LogStatistics> {
  const ofFiles = options.isUnpacked ? undefined : await periodOfFiles(fs, log);
  const period = [options.period, ofFiles].find(isLongEnough);
  const groups =
    options.by === 'key' ? new LargestKeys(noWrites, ({ bytes }) => bytes) : new Prefixes(options);
  const total = noWrites();
  const inPeriod = noWrites();
  const counts = await scanWrites(log, options.scope ?? 'all', (write, index) => {
    addWrite(total, write);
    addWrite(groups.of(write.key.toString('latin1')), write);
    if (period && index > period.from && index <= period.to) addWrite(inPeriod, write);
  });
  return {
    ...counts,
    total,
    uncountedBytes: groups instanceof LargestKeys ? groups.uncountedBytes : 0,
    prefixes: groups.largestFirst(),
    isRateOfFiles: period !== undefined && period === ofFiles,
    perSecond: period && writesPerSecond(inPeriod, period),
  };
}

/** The sums for each prefix, with the same methods as {@link LargestKeys} has for single keys. */
class Prefixes {
  readonly #options: StatisticsOptions;
  readonly #sums = new Map<string, Writes>();

  constructor(options: StatisticsOptions) {
    this.#options = options;
  }

  /** Returns the sums of a key's prefix, to which the caller adds. */
  of(key: string): Writes {
    const wanted = prefixOf(key, this.#options.separator, this.#options.depth);
    const prefix = this.#sums.has(wanted) || this.#sums.size < MAX_PREFIXES ? wanted : '';
    const sums = this.#sums.get(prefix) ?? noWrites();
    this.#sums.set(prefix, sums);
    return sums;
  }

  largestFirst(): [prefix: string, writes: Writes][] {
    return [...this.#sums].sort(([, a], [, b]) => b.bytes - a.bytes);
  }
}

function noWrites(): Writes {
  return { puts: 0, deletes: 0, bytes: 0 };
}

function addWrite(sums: Writes, { isDelete, key, value }: WrittenKeys): void {
  sums[isDelete ? 'deletes' : 'puts'] += 1;
  sums.bytes += key.length + value.length;
}

function writesPerSecond({ puts, deletes }: Writes, { startMillis, endMillis }: Period): number {
  return (1000 * (puts + deletes)) / (endMillis - startMillis);
}

function isLongEnough(period: Period | undefined): boolean {
  return period !== undefined && period.endMillis - period.startMillis >= MIN_PERIOD_MILLIS;
}

/** Returns the period from the end of the first file to the end of the last, by their timestamps. */
async function periodOfFiles(fs: Fs, { reader }: MemberLog): Promise<Period | undefined> {
  const { runs, segments, lastIndex: to } = reader.outline;
  const [first, second] = segments;
  if (first === undefined || second === undefined) return undefined;
  const [ofFirst, ofSecond, ofLast] = await Promise.all(
    [first, second, segments.at(-1) ?? second].map(({ path }) => fs.fileTimes?.(path)),
  );
  if (!ofFirst || !ofSecond || !ofLast || areTimesOfCopying(ofFirst, ofSecond)) return undefined;
  const from = runs.findLast(({ file }) => file.path === first.path)?.lastIndex ?? 0;
  return { from, to, startMillis: ofFirst.modifiedMillis, endMillis: ofLast.modifiedMillis };
}

/**
 * Whether the timestamps of two consecutive WAL files tell when they were copied, and not when the
 * member wrote them. A member creates a file while it still writes the one before, whereas files are
 * copied one after the other. A copy that keeps the original times, as with `cp -p`, is usable: it
 * appears to have been modified before it was created.
 */
function areTimesOfCopying(first: FileTimes, second: FileTimes): boolean {
  const wasWrittenHere = first.createdMillis < first.modifiedMillis;
  const wereOpenTogether =
    second.createdMillis < first.modifiedMillis && first.createdMillis < second.modifiedMillis;
  return wasWrittenHere && !wereOpenTogether;
}
