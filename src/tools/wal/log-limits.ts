import { counted } from '../../base/counted.js';
import type { Shortfall } from '../../base/shortfall.js';
import type { EntryRun, LogGap } from '../../storage/offline/log-outline.js';
import type { EntryRange, LogReader } from '../../storage/offline/log-reader.js';
import type { LogDamage } from '../../storage/offline/scan-records.js';

/*
 * The commands that read a log continue past damage, so their output can lack entries. This file
 * describes, for the user, what was damaged or missing within the entries that were asked for.
 * Damage elsewhere in the log does not make the result incomplete.
 */

/** Of each kind of fault, at most this many are listed. */
const MAX_LINES = 10;

/** What the user must be told about the entries that were read, one sentence each. */
export interface LogLimits {
  /** Damage and lost entries. If there are any, the result is incomplete. */
  readonly faults: readonly string[];
  /** Things that are normal for a log, but may explain why an entry is not there. */
  readonly notes: readonly string[];
}

export function logShortfalls({ faults }: Pick<LogLimits, 'faults'>): Shortfall[] {
  return faults.map((text) => ({ kind: 'missing-in-log', text }));
}

/** For a command that has shown each damaged place among the entries, as it went past it. */
export function skippedDamage(places: number): Shortfall[] {
  const text = `the WAL is damaged in ${counted(places, 'place')}, so entries may be missing`;
  return logShortfalls({ faults: places === 0 ? [] : [text] });
}

/**
 * Describes what is wrong with a range of a log's entries, or missing from it.
 * @param allGaps the ranges of missing entries. Default: those that the log itself shows.
 */
export function limitsOf(
  { outline, files }: Pick<LogReader, 'outline' | 'files'>,
  { from = 0, to = Number.POSITIVE_INFINITY }: EntryRange = {},
  allGaps: readonly LogGap[] = outline.gaps,
): LogLimits {
  const { runs, torn, lastIndex } = outline;
  const damage = damageWithin({ outline, files }, from, to);
  const gaps = allGaps.filter((gap) => gap.to >= from && gap.from <= to);
  const unverified = runs.filter(
    ({ firstIndex, isVerified }) => !isVerified && firstIndex >= from && firstIndex <= to,
  );
  const lost = gaps.filter(({ cause }) => cause === 'damage');
  const received = gaps.filter(({ cause }) => cause === 'snapshot');
  return {
    faults: [
      ...firstLines(damage, damageText),
      ...firstLines(lost, (gap) => `${entriesText(gap)} missing`),
      ...firstLines(unverified, ({ firstIndex }) => `entry ${firstIndex} is not verified`),
    ],
    notes: [
      ...firstLines(received, receivedText),
      ...(torn === undefined || to <= lastIndex
        ? []
        : [`${torn.file} ends within a record at offset ${torn.offset}, as after a crash`]),
      ...firstLines(files.brokenCopies, (path) => `${path} is read only if it is named`),
    ],
  };
}

/**
 * Like {@link limitsOf}, for `dump-logs`. Also says if the first of the wanted entries were in
 * files that the member has purged.
 */
export function limitsOfDump(
  reader: Pick<LogReader, 'outline' | 'files'>,
  range: { readonly from: number; readonly to: number },
): LogLimits {
  const { faults, notes } = limitsOf(reader, range);
  const { firstIndex } = reader.outline;
  if (firstIndex <= Math.max(1, range.from)) return { faults, notes };
  const purged = `the log begins with entry ${firstIndex}`;
  // A start at index 0 or 1 is how users ask for all that is left, so nothing is missing then.
  if (range.from <= 1) return { faults, notes: [purged, ...notes] };
  return { faults: [purged, ...faults], notes };
}

/**
 * For a reader that wants all that happened within a range, and not only what the files have. It
 * also misses the entries that were purged, or that the member got as a snapshot.
 */
export function limitsOfHistory(
  { faults, notes }: LogLimits,
  { firstIndex, gaps }: LogReader['outline'],
  { from = 0, to = Number.POSITIVE_INFINITY }: EntryRange,
): LogLimits {
  const received = gaps.filter(
    (gap) => gap.cause === 'snapshot' && gap.from > firstIndex && gap.to >= from && gap.from <= to,
  );
  const missed = [
    // A start at index 0 or 1 is how users ask for all that is left.
    ...(from > 1 && from < firstIndex ? [`the log begins with entry ${firstIndex}`] : []),
    ...firstLines(received, receivedText),
  ];
  return { faults: [...missed, ...faults], notes: notes.filter((note) => !missed.includes(note)) };
}

function receivedText(gap: LogGap): string {
  return `${entriesText(gap)} not in the log: the leader sent a snapshot`;
}

/**
 * Returns the damage that may have hit the entries `from` to `to`. Damage has a position in a file
 * but no index. It is therefore ruled out only if it lies before a sound entry at or below `from`,
 * or after a sound entry at or above `to`.
 */
function damageWithin(
  { outline, files }: Pick<LogReader, 'outline' | 'files'>,
  from: number,
  to: number,
): LogDamage[] {
  const { runs } = outline;
  const order = new Map(files.files.map(({ name }, at) => [name, at]));
  const isBefore = (damage: LogDamage, { file, offset }: EntryRun): boolean =>
    ((order.get(damage.file) ?? 0) - (order.get(file.name) ?? 0) || damage.end - offset) <= 0;
  const earlier = from > outline.firstIndex ? runs : [];
  const first = earlier.findLast(({ firstIndex, isVerified }) => firstIndex <= from && isVerified);
  const last = runs.find((run) => run.lastIndex >= to && run.certainIndex >= to && run.isVerified);
  return outline.damage.filter(
    (each) => !(first && isBefore(each, first)) && (last === undefined || isBefore(each, last)),
  );
}

export function damageText({ file, offset, end, reason }: LogDamage): string {
  if (offset === end) return `${file}: ${reason}`;
  return `${file} is damaged at offset ${offset} (${end - offset} bytes): ${reason}`;
}

function entriesText({ from, to }: LogGap): string {
  return from === to ? `entry ${from} is` : `entries ${from} to ${to} are`;
}

function firstLines<T>(items: readonly T[], text: (item: T) => string): string[] {
  const more = items.length - MAX_LINES;
  return [...items.slice(0, MAX_LINES).map(text), ...(more > 0 ? [`and ${more} more`] : [])];
}
