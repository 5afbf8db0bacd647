/** Joins saved pages of `/metrics` by member. */

import { basename } from 'node:path';
import { groupedBy } from '../../../base/maps.js';
import { ESSENTIAL_READINGS, READINGS } from '../series/readings.js';
import { type MemberSeries, readingsOf } from '../series/series.js';
import type { Omissions } from './omissions.js';

/** @param areAll whether the pages are all that is examined */
export function savedMetricsOf(
  pages: readonly MemberSeries[],
  areAll: boolean,
  omissions: Omissions,
): MemberSeries[] {
  // Nothing says that two pages without an id are of one member, even in one file.
  const groups = groupedBy(pages, (page) => page.memberId ?? page);
  const members = [...groups.values()].map(joined);
  const [files, paths] = [
    members.map(({ name }) => basename(name)),
    members.map(({ name }) => name),
  ];
  return members.map((member, at) => {
    const unique = (names: readonly string[], own = names[at] ?? '-') =>
      own !== '-' && names.indexOf(own) === names.lastIndexOf(own) ? own : undefined;
    const name = unique(files) ?? member.memberId ?? unique(paths) ?? `page ${at + 1}`;
    const lacking = ESSENTIAL_READINGS.filter((reading) => !(reading in member.readings));
    const metrics = lacking.map((reading) => READINGS[reading].metric).join(', ');
    if (metrics !== '')
      omissions.add(`the saved metrics of ${name} lack ${metrics}; give the whole page`, areAll);
    return { ...member, name };
  });
}

function joined(pages: readonly MemberSeries[]): MemberSeries {
  const timeOf = ({ times: [time = 0] }: MemberSeries) => time;
  const sizeOf = ({ readings }: MemberSeries) => Object.keys(readings).length;
  const fsyncsOf = ({ readings }: MemberSeries) => readings.fsyncs?.[0] ?? 0;
  // Of pages with the same time, the most complete one counts, and then the latest.
  const ordered = pages.toSorted(
    (a, b) => timeOf(a) - timeOf(b) || sizeOf(a) - sizeOf(b) || fsyncsOf(a) - fsyncsOf(b),
  );
  const kept = [...new Map(ordered.map((page) => [timeOf(page), page])).values()];
  const readings = readingsOf(kept, (page, reading) => page.readings[reading]?.[0]);
  const { name = '', memberId, alarms } = kept.at(-1) ?? {};
  return { name, memberId, times: kept.map(timeOf), readings, ...(alarms && { alarms }) };
}
