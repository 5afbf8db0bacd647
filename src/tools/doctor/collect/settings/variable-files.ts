/** Reads files of `NAME=value` lines as Docker and shells do, each in its own way. */

import { assignmentsIn } from '../../../pods/systemd/environment-file.js';
import type { Variable } from '../../../pods/written.js';
import { expanded, unquoted } from './launch.js';

/** The value ends with the line, unless a quote or a backslash continues it. */
const SHELL_ASSIGNMENT =
  /^[ \t]*(?:export[ \t]+)?([A-Za-z_]\w*)[ \t]*=[ \t]*((?:"(?:[^"\\]|\\[\s\S])*"|'[^']*'|\\[\s\S]|.)*)/gm;
/** Reads a file as a shell or Compose does. This is also the choice if its reader is unknown. */
export function shellVariables(file: string, text: string): Variable[] {
  const variables: Variable[] = [];
  for (const { value, ...rest } of assignmentsIn(file, text, SHELL_ASSIGNMENT)) {
    const joined = value.trimEnd().replace(/\\\n/g, '');
    const bare = joined.replace(/^(".*"|'.*'|\S*)\s+#.*/s, '$1');
    variables.push({ ...rest, value: expanded(unquoted(bare), variables) });
  }
  return variables;
}

/** Returns the numbers of the lines that are no comment, and that {@link shellVariables} skips. */
export function skippedLines(text: string): number[] {
  const rest = text.replace(SHELL_ASSIGNMENT, (assignment) => assignment.replace(/[^\n]/g, ''));
  return rest.split('\n').flatMap((line, at) => (/^\s*(#|$)/.test(line) ? [] : at + 1));
}

/** Reads the file of `docker run --env-file`, in which even quotes belong to the value. */
export function dockerVariables(file: string, text: string): Variable[] {
  return assignmentsIn(file, text, /^[ \t]*(\w+)=(.*)/gm);
}
