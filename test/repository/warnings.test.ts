import { describe, expect, it } from 'vitest';
import { sourceFiles } from './sources.js';
import { BACKUP_WARNINGS } from './warnings/backups.js';
import { CLUSTER_WARNINGS } from './warnings/cluster.js';
import { COMMAND_LINE_WARNINGS } from './warnings/command-line.js';
import { FILE_WARNINGS } from './warnings/files.js';
import { READ_WARNINGS } from './warnings/reading.js';
import { RESTORE_WARNINGS } from './warnings/restores.js';
import { WRITE_WARNINGS } from './warnings/writing.js';

/*
 * Scripts never read a warning. So whatever tells of a wrong, partial or lost result must be a
 * shortfall (`src/base/shortfall.ts`), which makes the command fail. For each line that gives a
 * warning or a note, the files in `warnings/` have what it says and why it hides no harm.
 */

const REASONS = {
  ...BACKUP_WARNINGS,
  ...CLUSTER_WARNINGS,
  ...FILE_WARNINGS,
  ...COMMAND_LINE_WARNINGS,
  ...READ_WARNINGS,
  ...RESTORE_WARNINGS,
  ...WRITE_WARNINGS,
};

const WARNS =
  /['"`](Warning|Note)[:']|\bonWarning(\?\.)?\(|(?<![\w]|\bfunction )warn(\?\.)?\(|[wW]arnings\.(push|add)\(|emitWarning\(/;
const COMMENT = /^\s*(\/\/|\/?\*)/;

/** The server is left out, because it has no exit code for a request, and its log is etcd's. */
const files = sourceFiles().filter(({ path }) => /^src\/(cli|commands|testing|tools)\//.test(path));

function warningLines(text: string): string[] {
  return text.split('\n').filter((line) => WARNS.test(line) && !COMMENT.test(line));
}

describe('what a command says beside its result', () => {
  it('has a reason for each warning, and none for a warning that is gone', () => {
    const found = files
      .map(({ path, text }) => [path.slice('src/'.length), warningLines(text).length] as const)
      .filter(([, count]) => count > 0);
    const judged = Object.entries(REASONS).map(([path, reasons]) => [path, reasons.length]);
    expect(Object.fromEntries(judged)).toEqual(Object.fromEntries(found));
  });

  it('gets the exit code of an incomplete result only from the table of shortfalls', () => {
    const byHand = /new CommandFailure\(\s*(ExitCode\.Incomplete|7)\b|[=:] ExitCode\.Incomplete/;
    expect(files.filter(({ code }) => byHand.test(code)).map(({ path }) => path)).toEqual([]);
  });
});
