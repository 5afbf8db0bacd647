/** Notices incidents that come back on a schedule, which points to a timer or a cron job. */

import { many } from '../../../base/counted.js';
import { DAY, HOUR, MINUTE } from '../../../base/period.js';
import type { Incident } from '../incident.js';
import { clockText } from './causes/wording.js';
import { groupBy } from './digest/time-slots.js';

/** Among many incidents at random times, a few fit any schedule. */
const MIN_PUNCTUAL_SHARE = 0.6;

/** `times` is the least number of occurrences, and `slack` how far each may be off. */
const SCHEDULES = [
  ...[5, 10, 15, 30].map((minutes) => ({
    period: minutes * MINUTE,
    slack: MINUTE / 3,
    times: 4,
    text: () => `every ${minutes} minutes`,
  })),
  {
    period: HOUR,
    slack: 2 * MINUTE,
    times: 3,
    text: (clock: string) => `every hour at about minute ${clock.slice(3, 5)}`,
  },
  ...[2, 3, 4, 6, 8, 12].map((hours) => ({
    period: hours * HOUR,
    slack: 2 * MINUTE,
    times: 3,
    text: () => `every ${hours} hours`,
  })),
  {
    period: DAY,
    slack: 5 * MINUTE,
    times: 2,
    text: (clock: string) => `every day at about ${clock.slice(0, 5)}`,
  },
];

/** Adds the schedule to the effects of each incident that keeps one with others. */
export function withRecurrence(incidents: readonly Incident[]): Incident[] {
  const byCause = groupBy(incidents, ({ causes }) => causes[0].id);
  return incidents.map((incident) => {
    const { id, confidence } = incident.causes[0];
    for (const others of byCause) {
      const [cause] = others[0].causes;
      // An incident that nothing explains may keep the schedule of one whose cause was measured.
      if (cause.id !== id && confidence !== 'unknown') continue;
      const schedule = scheduleOf(incident, new Set([incident, ...others]));
      if (schedule === undefined) continue;
      const effect = `it recurs ${schedule}${cause.id === id ? '' : `, as does "${cause.title}"`}: look for a scheduled job`;
      return { ...incident, effects: [...incident.effects, effect] };
    }
    return incident;
  });
}

function scheduleOf(incident: Incident, all: ReadonlySet<Incident>): string | undefined {
  const offsets = [...all].map(({ start }) => start - incident.start);
  for (const { period, slack, times, text } of SCHEDULES) {
    const turns = new Set(
      offsets
        .filter((offset) => Math.abs(offset - period * Math.round(offset / period)) <= slack)
        .map((offset) => Math.round(offset / period)),
    );
    const consecutive = [...turns].filter((turn) => turns.has(turn - 1)).length;
    if (turns.size < Math.max(times, MIN_PUNCTUAL_SHARE * offsets.length)) continue;
    if (consecutive >= turns.size / 2)
      return `${text(clockText(incident.start))} (${many(turns.size, 'time')})`;
  }
  return undefined;
}
