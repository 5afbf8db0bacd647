/** Draws signals over time as lines of bars, for a terminal. */

import { DAY, HOUR } from '../../../base/period.js';
import { shownText } from '../../../base/shown-key.js';
import type { Facts } from '../facts.js';
import type { Incident, SignalChange } from '../incident.js';
import { sum } from '../series/numbers.js';
import { SIGNALS } from '../series/signals.js';
import { clockText, dayText, valueText } from './causes/wording.js';
import { lanesOf } from './lanes.js';

const BARS = '▁▂▃▄▅▆▇█';
/** Each divides the number of columns in the facts. */
const WIDTHS = [60, 40, 30, 20, 10];
const MAX_NAME_LENGTH = 24;
const LABEL_SPACING = 10;
/** The rows of a table. The page and the JSON have all. */
const MAX_ROWS = { symptoms: 3, others: 5 };
const TABLE_BAR_WIDTHS = [20, 10];

/** Returns an axis and a line for each member; nothing if no request was slow. */
export function barLines(facts: Facts, lineWidth: number): string[] {
  const { start = 0, end = 0, lanes: members = [] } = lanesOf(facts) ?? {};
  if (members.length === 0) return [];
  const names = members.map(({ track }) => shownText(track.name).slice(-MAX_NAME_LENGTH));
  const totals = members.map(({ counts }) => `${sum(counts).toLocaleString('en-US')} slow`);
  const [nameWidth = 0, totalWidth = 0] = [names, totals].map((texts) =>
    Math.max(...texts.map(({ length }) => length)),
  );
  const width = WIDTHS.find((each) => each + nameWidth + totalWidth + 6 <= lineWidth);
  if (width === undefined) return [];
  const rows = members.map(({ counts }) => {
    const step = counts.length / width;
    return Array.from({ length: width }, (_, at) => sum(counts.slice(at * step, (at + 1) * step)));
  });
  const highest = Math.max(...rows.flat());
  if (highest === 0) return [];
  const timeAt = (column: number): number => start + ((end - start) * column) / width;
  const labels = Array.from({ length: width / LABEL_SPACING }, (_, at) =>
    labelOf(timeAt(at * LABEL_SPACING), end - start).padEnd(LABEL_SPACING),
  );
  return [
    `  ${' '.repeat(nameWidth)}  ${labels.join('')}`.trimEnd(),
    ...rows.map((counts, row) => {
      const bars = counts.map((count, column) => {
        const { firstTime = 0, lastTime = end } = members[row] ?? {};
        const isUnknown =
          count === 0 && (timeAt(column + 1) < firstTime || timeAt(column) > lastTime);
        return isUnknown ? ' ' : BARS[Math.ceil(((BARS.length - 1) * count) / highest)];
      });
      return `  ${names[row]?.padEnd(nameWidth)}  ${bars.join('')}  ${totals[row]?.padStart(totalWidth)}`;
    }),
  ];
}

function labelOf(time: number, spanMillis: number): string {
  const [day, clock] = [dayText(time).slice(5), clockText(time)];
  if (spanMillis > DAY) return `${day} ${clock.slice(0, 2)}h`;
  return spanMillis > HOUR / 4 ? clock.slice(0, 5) : clock;
}

/** Returns the table of what changed during an incident; nothing if nothing was measured. */
export function tableLines({ comparison, isTimed }: Incident, lineWidth: number): string[] {
  const isSymptom = ({ signal }: SignalChange): boolean => SIGNALS[signal].group === 'symptom';
  const changes = [
    ...comparison.changes.filter(isSymptom).slice(0, MAX_ROWS.symptoms),
    ...comparison.changes.filter((each) => !isSymptom(each)).slice(0, MAX_ROWS.others),
  ];
  if (changes.length === 0) return [];
  const hasBefore = changes.some(({ before }) => before !== undefined);
  const rows = [
    ['', '', hasBefore ? 'before' : '', isTimed ? 'during' : 'since the start'],
    ...changes.map(({ signal, member, before, during }) => {
      const { label, unit } = SIGNALS[signal];
      const earlier = before === undefined ? '' : valueText(before, unit);
      return [shownText(member).slice(-MAX_NAME_LENGTH), label, earlier, valueText(during, unit)];
    }),
  ];
  const widthOf = (column: number): number =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0));
  return rows.map((row, at) => {
    const cells = row.map((cell, column) =>
      column < 2 ? cell.padEnd(widthOf(column)) : cell.padStart(widthOf(column)),
    );
    const text = `   ${cells.join('  ')}  `;
    const width = TABLE_BAR_WIDTHS.find((each) => text.length + each <= lineWidth) ?? 0;
    return (text + barsOf(changes[at - 1]?.points ?? [], width)).trimEnd();
  });
}

function barsOf(points: SignalChange['points'], width: number): string {
  const step = points.length / width;
  const peaks = Array.from({ length: width }, (_, at) =>
    Math.max(...points.slice(at * step, (at + 1) * step).filter((point) => point !== null)),
  );
  const highest = Math.max(...peaks, Number.MIN_VALUE);
  return peaks
    .map((peak) => BARS[Math.round(((BARS.length - 1) * peak) / highest)] ?? ' ')
    .join('');
}
