/** Compares two values of a key line by line, to show what a change has done. */

import { structuredPatch } from 'diff';

const CONTEXT_LINES = 3;
/** Values that differ in more lines than this are not compared line by line. */
const MAX_CHANGED_LINES = 2_000;

/**
 * Returns the lines of a unified diff without the file headers: `@@ -1,2 +1,3 @@`, then removed
 * lines with `-`, added lines with `+` and context lines with a space. If only one of two values ends
 * with a line break, a line that begins with `\` marks the other. `undefined` stands for a value that does not exist.
 */
export function valueDiff(before: string | undefined, after: string | undefined): string[] {
  const endsAlike =
    before === undefined || after === undefined || before.endsWith('\n') === after.endsWith('\n');
  const [old, current] = endsAlike ? [ended(before), ended(after)] : [before, after];
  const options = { context: CONTEXT_LINES, maxEditLength: MAX_CHANGED_LINES };
  const patch = structuredPatch('', '', old, current, '', '', options);
  // There is no patch if more than MAX_CHANGED_LINES differ. In that case, show all old lines as
  // removed and all new lines as added.
  const hunks = patch?.hunks ?? [
    ...structuredPatch('', '', old, '').hunks,
    ...structuredPatch('', '', '', current).hunks,
  ];
  return hunks.flatMap(({ oldStart, oldLines, newStart, newLines, lines }) => [
    `@@ -${placeOf(oldStart, oldLines)} +${placeOf(newStart, newLines)} @@`,
    ...lines,
  ]);
}

/** Formats a line range for a hunk header. An empty range uses the number of the preceding line. */
function placeOf(start: number, lines: number): string {
  return `${lines === 0 ? start - 1 : start},${lines}`;
}

function ended(text: string | undefined): string {
  return text === undefined ? '' : `${text.replace(/\n$/, '')}\n`;
}
