import type { LogGap } from './log-outline.js';
import type { EntryRange, LogReader } from './log-reader.js';
import type { LogDamage } from './scan-records.js';

/** Of each kind of fault, at most this many are listed. */
const MAX_LINES = 10;

/** What a reader of a log must be told, one sentence each. */
export interface LogLimits {
  /** If there are any, the result is incomplete. */
  readonly faults: readonly string[];
  /** Things that are normal for a log, but may explain why an entry is not there. */
  readonly notes: readonly string[];
}

/** Describes what is wrong with a range of a log's entries, or missing from it. */
export function limitsOf(
  { outline, files }: Pick<LogReader, 'outline' | 'files'>,
  { from = 0, to = Number.POSITIVE_INFINITY }: EntryRange = {},
  allGaps: readonly LogGap[] = outline.gaps,
): LogLimits {
  const { runs, torn, lastIndex } = outline;
  const order = new Map(files.files.map(({ name }, at) => [name, at]));
  const isBefore = (damage: LogDamage, { file, offset }: (typeof runs)[number]): boolean =>
    ((order.get(damage.file) ?? 0) - (order.get(file.name) ?? 0) || damage.end - offset) <= 0;
  const earlier = from > outline.firstIndex ? runs : [];
  const first = earlier.findLast(({ firstIndex, isVerified }) => firstIndex <= from && isVerified);
  const last = runs.find((run) => run.lastIndex >= to && run.certainIndex >= to && run.isVerified);
  const damage = outline.damage.filter(
    (each) => !(first && isBefore(each, first)) && (last === undefined || isBefore(each, last)),
  );
  const gaps = allGaps.filter((gap) => gap.to >= from && gap.from <= to);
  const unverified = runs.filter(
    ({ firstIndex, isVerified }) => !isVerified && firstIndex >= from && firstIndex <= to,
  );
  const lost = gaps.filter(({ cause }) => cause === 'damage');
  const received = gaps.filter(({ cause }) => cause === 'snapshot');
  return {
    faults: [
      ...some(damage, damageText),
      ...some(lost, (gap) => `${entriesText(gap)} missing`),
      ...some(unverified, ({ firstIndex }) => `entry ${firstIndex} is not verified`),
    ],
    notes: [
      ...some(received, (gap) => `${entriesText(gap)} not in the log: the leader sent a snapshot`),
      ...(torn === undefined || to <= lastIndex
        ? []
        : [`${torn.file} ends within a record at offset ${torn.offset}, as after a crash`]),
      ...some(files.brokenCopies, (path) => `${path} is read only if it is named`),
    ],
  };
}

export function damageText({ file, offset, end, reason }: LogDamage): string {
  if (offset === end) return `${file}: ${reason}`;
  return `${file} is damaged at offset ${offset} (${end - offset} bytes): ${reason}`;
}

function entriesText({ from, to }: LogGap): string {
  return from === to ? `entry ${from} is` : `entries ${from} to ${to} are`;
}

function some<T>(items: readonly T[], text: (item: T) => string): string[] {
  const more = items.length - MAX_LINES;
  return [...items.slice(0, MAX_LINES).map(text), ...(more > 0 ? [`and ${more} more`] : [])];
}
