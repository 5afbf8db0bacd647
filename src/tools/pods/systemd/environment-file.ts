/** Reads a file of `NAME=value` lines as systemd does. */

import { ToolError } from '../../../base/tool-error.js';
import type { Misreading, Variable } from '../written.js';

/** Each reference is looked up among all variables. etcd has about 150. */
const MAX_VARIABLES = 2000;
/** For systemd, quotes count only at the beginning of the value, and may stay open. */
const SYSTEMD_ASSIGNMENT =
  /^[ \t]*([^#;\s=][^=\n]*)=((?:[ \t]|"(?:[^"\\]|\\[\s\S])*"?|'[^']*'?)*(?:\\[\s\S]|.)*)/gm;
const SYSTEMD_PART = /[ \t]+|"((?:[^"\\]|\\.)*)"?|'([^']*)'?|(.+)/gs;

/** Returns the name, the value and the line number of each match of `pattern`. */
export function assignmentsIn(file: string, text: string, pattern: RegExp) {
  let [line, counted] = [1, 0];
  const matches = [...text.matchAll(pattern)];
  if (matches.length > MAX_VARIABLES) {
    throw new ToolError('invalid-input', `${file} has more than ${MAX_VARIABLES} variables`);
  }
  return matches.map(({ 1: name = '', 2: value = '', index }) => {
    line += text.slice(counted, index).split('\n').length - 1;
    counted = index;
    return { name: name.trimEnd(), value, file, line };
  });
}

/** Reads an `EnvironmentFile`, and finds the settings in it that were written for a shell. */
export function systemdVariables(
  file: string,
  text: string,
): { readonly variables: Variable[]; readonly misreadings: Misreading[] } {
  const variables: Variable[] = [];
  const misreadings: Misreading[] = [];
  for (const { name, value, line } of assignmentsIn(file, text, SYSTEMD_ASSIGNMENT)) {
    if (/^[A-Za-z_]\w*$/.test(name))
      variables.push({ name, value: systemdValue(value), file, line });
    if (/^export\s+ETCD_/.test(name)) {
      const problem = 'systemd ignores a variable that has "export" before it';
      misreadings.push({ file, line, problem, remedy: 'remove "export"' });
    } else if (name.startsWith('ETCD_') && /\s#/.test(value.replace(/^\s*("[^"]*"|'[^']*')/, ''))) {
      const problem = `systemd takes the comment after ${name} as a part of its value`;
      misreadings.push({ file, line, problem, remedy: 'move the comment to a line of its own' });
    }
  }
  return { variables, misreadings };
}

function systemdValue(written: string): string {
  return written.replace(SYSTEMD_PART, (_, double?: string, single?: string, bare = '') => {
    const quoted = double?.replace(/\\(?:\n|(["\\`$]))/g, '$1') ?? single;
    // Trailing blanks are dropped, unless they are escaped.
    return quoted ?? bare.replace(/\\\n|\\(.)|[ \t]+$|([ \t]+)/g, '$1$2');
  });
}
