import type { RevisionRun } from '../../tools/write/touched-keys.js';
import { badArguments } from '../exit.js';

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
