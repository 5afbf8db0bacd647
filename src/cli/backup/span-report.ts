import { isoText, lengthText, type Period, totalMillis } from '../../base/period.js';
import type { ListedSpan, Restorable } from '../../tools/backup/listing/list-backups.js';
import type { WindowCheck } from '../../tools/backup/restore/check-backups.js';

/*
 * Prints what a store can restore, for `backup list` and `backup verify --window`. A *span* is a
 * range of revisions of which none is missing (`tools/backup/spans.ts`). Its *untimed* periods are
 * those for which no backup follower recorded when each revision was made.
 */

const COLUMNS = ['RESTORABLE FROM', 'UNTIL', 'REVISIONS', 'GAP BEFORE'];
/** The text lists only this many of the latest untimed periods. The JSON output has all of them. */
const SHOWN_UNTIMED = 5;

export function spanJson(span: ListedSpan): object {
  const periodJson = ({ fromMillis, untilMillis }: Period) => ({
    from: isoText(fromMillis),
    until: isoText(untilMillis),
  });
  return {
    history: span.history,
    timeline: span.timeline,
    ...periodJson(span),
    from_revision: span.fromRevision,
    to_revision: span.toRevision,
    untimed: span.untimed.map(periodJson),
    backups: span.backups,
    keys: span.parts.map((part) => ({
      key: part.key,
      key_ids: part.keyIds,
      ...periodJson(part),
      from_revision: part.fromRevision,
      to_revision: part.toRevision,
    })),
  };
}

export function spansText(
  spans: readonly ListedSpan[],
  layout: (heads: string[], rows: string[][]) => string,
): string {
  if (spans.length === 0) return 'Nothing can be restored.\n';
  const hasKeys = spans.some((span) => span.hasKeys);
  const rows = spans.flatMap((span) => {
    if (!hasKeys) return [[...cells(span), span.gap]];
    // If parts of a span need different decryption keys, each part gets a line of its own.
    return span.parts.map((part, n) => [...cells(part), n === 0 ? span.gap : '', part.key]);
  });
  const table = layout(hasKeys ? [...COLUMNS, 'KEY'] : COLUMNS, rows);
  return table + untimedText(spans.flatMap(({ untimed }) => untimed));
}

function cells({ fromMillis, untilMillis, fromRevision, toRevision }: Restorable): string[] {
  return [isoText(fromMillis), isoText(untilMillis), `${fromRevision} to ${toRevision}`];
}

function untimedText(untimed: readonly Period[]): string {
  if (untimed.length === 0) return '';
  const earlier = untimed.slice(0, -SHOWN_UNTIMED);
  return [
    'No times were recorded for these periods, so choose their states with --rev:\n',
    earlier.length === 0
      ? ''
      : `  ${earlier.length} earlier, ${lengthText(totalMillis(earlier))} in all\n`,
    ...untimed
      .slice(-SHOWN_UNTIMED)
      .map(
        ({ fromMillis, untilMillis }) => `  ${isoText(fromMillis)} to ${isoText(untilMillis)}\n`,
      ),
  ].join('');
}

export function windowJson({ state, problems, span, earlier }: WindowCheck): string {
  const met = state === 'unreadable' ? null : state === 'sound';
  const earlier_spans = earlier.length === 0 ? undefined : earlier.map(spanJson);
  const window = { met, problems, ...(span && spanJson(span)), earlier_spans };
  return `${JSON.stringify({ window })}\n`;
}

export function windowText({ state, problems, span, earlier }: WindowCheck): string {
  if (problems.length > 0 || span === undefined) return `window: not met: ${problems.join('; ')}\n`;
  const spans = [...earlier, span];
  const from = isoText((earlier[0] ?? span).fromMillis);
  const result = state === 'sound' ? 'met' : 'not checked, only listed';
  return [
    `window: ${result}, from ${from} until ${isoText(span.untilMillis)} (revision ${span.toRevision})\n`,
    ...earlier.map((before, at) => pauseText(before, spans[at + 1] as Restorable)),
    untimedText(spans.flatMap(({ untimed }) => untimed)),
  ].join('');
}

/** Nothing tells whether the cluster was down between two timelines, or only its backup. */
function pauseText({ untilMillis }: Restorable, { fromMillis, timeline }: Restorable): string {
  if (fromMillis <= untilMillis) return '';
  return `Nothing was backed up from ${isoText(untilMillis)} to ${isoText(fromMillis)}, when timeline ${timeline} began.\n`;
}
