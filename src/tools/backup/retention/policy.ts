import { parseKeptPeriod, refuseBareM, unitMillis } from '../../../base/duration.js';
import { quoteGo } from '../../../base/go-format.js';
import { DAY } from '../../../base/period.js';
import { ToolError } from '../../../base/tool-error.js';

/* The retention policy as users write it. `retention.ts` applies it to the backups of a store. */

/** Offset that makes weeks begin on Monday. The Unix epoch was a Thursday. */
const FIRST_MONDAY = 4 * DAY;
const RULE = /^(?:last|(\d{1,6})(min|mo|[mhdwMy])):(\d{1,6}|unlimited)$/;

/** Keeps the latest backup in each of the last `count` intervals that have backups. */
export interface KeepRule {
  /** Returns the number of the interval that contains a time. */
  readonly intervalOf: (time: Date) => number;
  readonly count: number;
  /** The rule as the user has written it, such as `1h:24`. */
  readonly text?: string;
}

/** What stays in a store. */
export interface Retention {
  /** The rules of `--keep`, which keep single full backups. */
  readonly rules: readonly KeepRule[];
  /** The window of `--keep-within`: every state of a period of this length is kept. */
  readonly withinMillis?: number | undefined;
}

/**
 * Parses the values of `--keep` and `--keep-within`. Of several windows the longest counts. Returns
 * undefined if all backups are kept.
 * @param flag the name of the flag that `keep` comes from, for messages. The server calls it
 *   `--backup-keep`
 * @throws ToolError
 */
export function parseRetention(
  keep: string,
  within: string,
  flag = '--keep',
): Retention | undefined {
  if (keep === '' && within === '') return undefined;
  const rules = keep === '' ? [] : parseKeepRules(keep);
  if (rules === undefined) {
    const message = `invalid ${flag} ${quoteGo(keep)}: it must be a list such as 1h:24,1d:14`;
    throw new ToolError('invalid-argument', message);
  }
  refuseBareM(keep, flag);
  const windows = (within === '' ? [] : within.split(',')).map((text) =>
    parseKeptPeriod(text, `${flag}-within`),
  );
  return {
    rules,
    withinMillis: windows.length === 0 ? undefined : Math.max(...windows),
  };
}

/**
 * Parses rules such as `10min:12,1h:24,1M:24`: each has an interval length and the number of
 * intervals to keep. The units are min, h, d, w, M or mo, and y. `last:5` keeps the five latest
 * backups. Returns undefined if the text is invalid.
 */
export function parseKeepRules(text: string): readonly KeepRule[] | undefined {
  const rules: KeepRule[] = [];
  for (const part of text.split(',')) {
    const [, length = '1', unit = 'last', count] = RULE.exec(part.trim()) ?? [];
    const rule = {
      intervalOf: intervals(Number(length), unit),
      count: count === 'unlimited' ? Infinity : Number(count),
    };
    if (!(Number(length) > 0 && rule.count > 0)) return undefined;
    rules.push({ ...rule, text: part.trim() });
  }
  return rules;
}

function intervals(length: number, unit: string): KeepRule['intervalOf'] {
  // No two backups of a store start in the same millisecond, so each is alone in its interval.
  if (unit === 'last') return (time) => time.getTime();
  if (unit === 'y') return (time) => Math.floor(time.getUTCFullYear() / length);
  if (unit === 'M' || unit === 'mo') {
    return (time) => Math.floor((12 * time.getUTCFullYear() + time.getUTCMonth()) / length);
  }
  const offset = unit === 'w' ? FIRST_MONDAY : 0;
  const millis = length * (unitMillis(unit) as number);
  return (time) => Math.floor((time.getTime() - offset) / millis);
}
