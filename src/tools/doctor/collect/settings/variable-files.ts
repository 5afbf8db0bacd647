/** Reads files of `NAME=value` lines as Docker and shells do, each in its own way. */

import { assignmentsIn } from '../../../pods/systemd/environment-file.js';
import type { Variable } from '../../../pods/written.js';
import { expanded, unquoted } from './launch.js';

/** The value ends with the line, unless a quote or a backslash continues it. */
const SHELL_ASSIGNMENT =
  /^[ \t]*(?:export[ \t]+)?([A-Za-z_]\w*)[ \t]*=[ \t]*((?:"(?:[^"\\]|\\[\s\S])*"|'[^']*'|\\[\s\S]|.)*)/gm;
/** Reads a file as a shell does. This is also the choice if its reader is unknown. */
export function shellVariables(file: string, text: string): Variable[] {
  const variables: Variable[] = [];
  for (const { value, ...rest } of assignmentsIn(file, text, SHELL_ASSIGNMENT)) {
    const joined = value.trimEnd().replace(/\\\n/g, '');
    const bare = joined.replace(/^(".*"|'.*'|\S*)\s+#.*/s, '$1');
    variables.push({ ...rest, value: expanded(unquoted(bare), variables) });
  }
  return variables;
}

/**
 * Reads the file of `docker run --env-file`, in which even quotes belong to the value.
 * @param outer the variables of the caller, from which a name alone takes its value
 */
export function dockerVariables(
  file: string,
  text: string,
  outer: readonly Variable[],
): Variable[] {
  return assignmentsIn(file, text, /^[ \t]*(\w+)(=.*|$)/gm).flatMap((each) =>
    each.value === ''
      ? (outer.findLast(({ name }) => name === each.name) ?? [])
      : { ...each, value: each.value.slice(1) },
  );
}
