import { joinedRuns, type RevisionRun } from '../../tools/write/touched-keys.js';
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
  return joinedRuns(parsed);
}
