/**
 * Prints the summary of a change (`tools/read/describe-change.ts`) for `history`: as one line of
 * text with its time, revision, key and fields, or as additional properties of a JSON record.
 */

import { plainObject } from '../../base/plain-value.js';
import { shownKey, shownText } from '../../base/shown-key.js';
import { type ChangeSummary, LEASE_FIELD } from '../../tools/read/describe-change.js';
import { isExact, type TimeBounds } from '../../tools/sources/time/chronology.js';
import { timeText } from '../../tools/sources/time/moment.js';
import { factWords } from '../output/fact-words.js';
import type { Members } from '../output/record-fields.js';
import { textWidth } from '../output/text-width.js';
import { fieldsText } from './fields-text.js';

/**
 * In a text such as `2026-01-31T12:00:00+01:00`, the time of day lies between these two offsets.
 */
const DAY_LENGTH = 11;
const CLOCK_END = 19;
/** A line that continues a change is indented by at least this many columns. */
export const CONTINUATION = 4;

/**
 * Formats the times of a list of changes. Each change shows only its time of day, and the date is
 * printed as a heading whenever it differs from that of the change before.
 */
export class DayClock {
  #day = '';

  read(time: TimeBounds): { readonly heading: string; readonly when: string | undefined } {
    const [start, end] = endsOf(time);
    const day = dayOf(end ?? start);
    const heading = day === this.#day || day === '' ? '' : `${day}\n`;
    this.#day = day || this.#day;
    const clock = (text: string) =>
      dayOf(text) === day ? text.slice(DAY_LENGTH, CLOCK_END) : text;
    const when = boundsOnClock(start, end, clock);
    return { heading, when: time.isDoubtful ? `${when} (doubtful)` : when };
  }
}

/** Returns `12:00:00`, `12:00:00..12:00:30`, `before 12:00:30` or `after 12:00:00`. */
function boundsOnClock(
  start: string | undefined,
  end: string | undefined,
  clock: (time: string) => string,
): string | undefined {
  if (start === undefined) return end && `before ${clock(end)}`;
  if (end === undefined) return `after ${clock(start)}`;
  return start === end ? clock(start) : `${clock(start)}..${clock(end)}`;
}

/** Writes one line for each change. */
export class ChangeLines {
  readonly #clock = new DayClock();

  /** @param screen set for a terminal, which also gets values, leases and causes */
  line(change: ChangeSummary, screen?: { readonly columns: number | undefined }): string {
    const { time, revision, action, key, user, manager, gap } = change;
    const { heading, when } = this.#clock.read(time);
    const parts = [
      when,
      gap ? `net of revisions ${gap.from}..${gap.to}` : `revision ${revision}`,
      `${action} ${shownKey(key)}`,
      user && `by user ${shownText(user)}`,
      manager && `by field manager ${shownText(manager)}`,
      ...(screen ? detailWords(change, screen.columns) : [fieldsText(change)]),
    ];
    return `${heading}${filledLines(parts, screen?.columns)}\n`;
  }
}

/** Returns the changed fields or the value, and then the lease or the cause. */
export function detailWords(
  { action, fields, moreFields, facts }: ChangeSummary,
  columns?: number,
): string[] {
  const others = fields.filter(({ path }) => path !== LEASE_FIELD || facts.lease === undefined);
  const room = columns && columns - CONTINUATION;
  return [
    fieldsText({ fields: others, moreFields }, room),
    ...factWords(facts, action === 'deleted'),
  ];
}

/** Joins the parts of a change. One that does not fit begins a new line, so that none is cut off. */
export function filledLines(
  parts: readonly (string | false | undefined)[],
  columns = Number.POSITIVE_INFINITY,
  indent = CONTINUATION,
): string {
  let [text, used] = ['', 0];
  for (const part of parts) {
    if (!part) continue;
    const [gap, width] = [text === '' ? '' : '  ', textWidth(part)];
    if (text === '' || used + gap.length + width <= columns) {
      text += gap + part;
      used += gap.length + width;
    } else {
      const margin = indent + width <= columns ? indent : CONTINUATION;
      text += `\n${' '.repeat(margin)}${part}`;
      used = margin + width;
    }
  }
  return text;
}

/**
 * Returns the earliest and the latest time at which a change can have been made, as texts. A bound
 * that is not known is undefined. For an exact time, the two texts are the same.
 */
function endsOf(time: TimeBounds): [start: string | undefined, end: string | undefined] {
  const { notBefore, notAfter } = time;
  const start = notBefore === undefined ? undefined : timeText(notBefore);
  if (isExact({ notBefore, notAfter })) return [start, start];
  return [start, notAfter === undefined ? undefined : timeText(Math.ceil(notAfter / 1000) * 1000)];
}

function dayOf(time: string | undefined): string {
  if (time === undefined) return '';
  return `${time.slice(0, DAY_LENGTH - 1)}, UTC${time.slice(CLOCK_END).replace('Z', '')}`;
}

/**
 * Returns the properties that the summary of a change adds to its JSON record. Properties without a
 * value are left out.
 */
export function summaryMembers(
  change: Pick<ChangeSummary, 'time' | 'fields' | 'moreFields'> &
    Partial<Pick<ChangeSummary, 'manager' | 'routine'>>,
): Members {
  const { time, manager, routine, fields, moreFields } = change;
  const iso = (millis: number | undefined) => millis && new Date(millis).toISOString();
  const members = {
    time_not_before: iso(time.notBefore),
    time_not_after: iso(time.notAfter),
    time_doubtful: time.isDoubtful,
    field_manager: manager,
    routine,
    fields:
      fields.length > 0 &&
      fields.map((field) =>
        plainObject(Object.entries(field).filter(([, text]) => text !== undefined)),
      ),
    more_fields: moreFields,
  };
  return Object.entries(members).flatMap(([name, value]) =>
    value ? [[name, value] as const] : [],
  );
}
