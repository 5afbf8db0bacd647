/**
 * Shared by the commands that check the files of one member (`verify`, `db verify` and
 * `wal verify`): the flag `--wal-dir`, and the lines that report what they have found.
 */

import { etcdkitLine } from '../../base/command-variables.js';
import { valueFlag } from '../../base/flags/declaration.js';
import { printable } from '../../base/go-format.js';
import type { Shortfall } from '../../base/shortfall.js';
import { type Finding, noteOf } from '../../tools/replay/examination/finding.js';
import type { MemberPlace } from '../../tools/replay/examination/member-files.js';

export const WAL_DIR_FLAG = {
  'wal-dir': valueFlag('string', '', 'WAL directory, if it is outside the data directory'),
};

/** Returns the sentence that sends the user to `doctor` for the remedy. */
export function adviceHint({ dataDirectory, walDirectory }: MemberPlace): string {
  const wal = walDirectory ? ['--wal-dir', walDirectory] : [];
  return `"${etcdkitLine(['doctor', dataDirectory, ...wal])}" says what to do`;
}

/**
 * Returns a line for each finding that does no harm to the member, and is therefore only a note.
 */
export function noteLines(findings: readonly Finding[]): string[] {
  return findings.filter(({ effect }) => effect === 'none').map((each) => printable(noteOf(each)));
}

/**
 * Returns the damage in the part of a member that a command was not asked to check. A script that
 * has given `db verify` a data directory must not take the member for sound if its log is damaged.
 */
export function otherPartDamage(dataDirectory: string, problems: readonly Finding[]): Shortfall[] {
  const hint = adviceHint({ dataDirectory });
  return problems.map(({ text }) => ({ kind: 'damaged-file', text, hint }));
}
