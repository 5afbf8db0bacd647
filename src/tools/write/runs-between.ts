import type { KeySource } from '../sources/source.js';
import type { Moment } from '../sources/time/moment.js';
import { type TimeOptions, TimeReport } from '../sources/time/time-report.js';
import type { RevisionRun } from './touched-keys.js';

/** Each end is a time or a revision. Without a last one the span reaches to the present. */
export interface SpanEnds {
  readonly since?: Moment | undefined;
  readonly until?: Moment | undefined;
  readonly first?: number | undefined;
  readonly last?: number | undefined;
}

/**
 * Returns the revisions between two ends, and says which one each time stands for. Changes whose
 * time is in doubt are included at the start, and left out at the end.
 * @throws ToolError
 */
export async function runsBetween(
  source: KeySource,
  ends: SpanEnds,
  options: TimeOptions,
): Promise<RevisionRun[]> {
  const { since, until } = ends;
  const oldest = since ?? until;
  const times = oldest && (await TimeReport.of(source, { ...options, writes: true }, since, until));
  const first = times && since ? times.state(since) + 1 : (ends.first ?? 0);
  const { current } = await source.revisions();
  const last = times && until ? times.state(until) : (ends.last ?? current);
  return first <= last ? [{ first, last }] : [];
}
