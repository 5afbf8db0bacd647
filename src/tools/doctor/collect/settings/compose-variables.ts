/** Reads `.env` and an `env_file` as Compose does, which is neither as a shell nor as Docker does. */

import { assignmentsIn } from '../../../pods/systemd/environment-file.js';
import { type ComposeVariable, interpolate } from './compose-interpolation.js';

/** `NAME=value`, `NAME: value` or `NAME`. The second group begins with the separator. */
const ASSIGNMENT =
  /^[ \t]*(?:export[ \t]+)?([\w.[\]-]+)[ \t]*([=:][ \t]*(?:(?:"(?:[^"\\]|\\[\s\S])*"|'(?:[^'\\]|\\[\s\S])*')(?=[ \t]*(?:#|$))|[^"' \t\n].*|$)|$)(?:[ \t]*#.*)?/gm;
const ESCAPES: Readonly<Record<string, string>> = {
  ...{ a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' },
  ...{ '"': '"', '\\': '\\', $: '$$' },
};

interface Scope {
  /** These win over the file's own variables in a reference. */
  readonly outer: readonly ComposeVariable[];
  /** Those of the files before this one. */
  readonly earlier: readonly ComposeVariable[];
}

export function composeVariables(
  file: string,
  text: string,
  { outer, earlier }: Scope = { outer: [], earlier: [] },
): ComposeVariable[] {
  const variables: ComposeVariable[] = [];
  for (const { value: rest, ...place } of assignmentsIn(file, text, ASSIGNMENT)) {
    const written = rest.slice(1).trimStart();
    if (rest === '') {
      const inherited = outer.findLast(({ name }) => name === place.name);
      variables.push(inherited ?? { ...place, value: undefined });
    } else if (written.startsWith("'")) {
      const value = written.slice(1, -1).replace(/\\(')|(\\.)/gs, '$1$2');
      variables.push({ ...place, value });
    } else {
      const known = [...earlier, ...variables, ...outer];
      const { text: value, assumedUnset } = interpolate(templateOf(written), known);
      variables.push({ ...place, value, assumedUnset });
    }
  }
  return variables;
}

function templateOf(written: string): string {
  if (!written.startsWith('"')) return written.replace(/ #.*/, '').trimEnd();
  return written.slice(1, -1).replace(/\\(.)/gs, (all, letter: string) => ESCAPES[letter] ?? all);
}

/** Returns the numbers of the lines that are no comment, and that {@link composeVariables} skips. */
export function skippedLines(text: string): number[] {
  const rest = text.replace(ASSIGNMENT, (assignment) => assignment.replace(/[^\n]/g, ''));
  return rest.split('\n').flatMap((line, at) => (/^\s*(#|$)/.test(line) ? [] : at + 1));
}
