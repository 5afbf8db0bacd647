import type { KeySource } from '../../tools/sources/source.js';
import type { RevisionRun } from '../../tools/write/touched-keys.js';
import { badArguments } from '../exit.js';
import type { Period } from '../frame/args/time-flags.js';
import { type TimeContext, TimeReport } from '../sources/chosen-time.js';

/**
 * Parses revisions such as `1200` and `1200..1300`, and joins those that touch.
 * @throws CommandFailure
 */
export function runsOf(texts: readonly string[]): RevisionRun[] {
  const parsed = texts.map((text) => {
    const [, first, last = first] = /^(\d{1,15})(?:\.\.(\d{1,15}))?$/.exec(text) ?? [];
    if (Number(first) > 0 && Number(last) >= Number(first))
      return { first: Number(first), last: Number(last) };
    throw badArguments('--rev must be revisions or ranges, such as 1200 or 1200..1300,1305');
  });
  const runs: RevisionRun[] = [];
  for (const run of parsed.sort((a, b) => a.first - b.first)) {
    const before = runs.at(-1);
    if (before === undefined || run.first > before.last + 1) runs.push(run);
    else runs[runs.length - 1] = { first: before.first, last: Math.max(before.last, run.last) };
  }
  return runs;
}

/**
 * Returns the revisions between two ends, and says which one each time stands for. Changes whose
 * time is in doubt are included at the start, and left out at the end.
 * @param ends each is a time or a revision. Without an end the span reaches to the present.
 * @throws ToolError
 */
export async function runsBetween(
  source: KeySource,
  ends: Period & { readonly first?: number | undefined; readonly last?: number | undefined },
  context: TimeContext,
): Promise<RevisionRun[]> {
  const { since, until } = ends;
  const oldest = since ?? until;
  const times = oldest && (await TimeReport.of(source, { ...context, writes: true }, since, until));
  const first = times && since ? times.state(since) + 1 : (ends.first ?? 0);
  const { current } = await source.revisions();
  const last = times && until ? times.state(until) : (ends.last ?? current);
  return first <= last ? [{ first, last }] : [];
}
