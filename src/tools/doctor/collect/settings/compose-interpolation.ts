/** Replaces the references to variables in a Compose file, as far as its `.env` tells their values. */

import { replaceVariables } from '../../../pods/pod-spec.js';
import type { Variable } from '../../../pods/written.js';

/** `$$`, `$NAME`, or `${...}` up to its first closing brace. */
const REFERENCE = /\$\$|\$([A-Za-z_]\w*)|\$\{([^}]+)\}/g;
/** `NAME`, or `NAME:-default` and its like, without a further reference inside. */
const EXPRESSION = /^(\w+)(?:(:?)([-+?])([^${]*))?$/;

export interface ComposeVariable extends Variable {
  /** As in {@link Interpolation}, for the references that its value had. */
  readonly assumedUnset?: readonly string[];
}

interface Interpolation {
  readonly text: string;
  /** The variables whose references are still in the text. */
  readonly unknown: readonly string[];
  /** The variables that were taken to be unset, which only the shell that ran Compose can confirm. */
  readonly assumedUnset: readonly string[];
}

export function interpolate(written: string, variables: readonly ComposeVariable[]): Interpolation {
  const unknown: string[] = [];
  const assumedUnset = new Set<string>();
  const text = replaceVariables(written, REFERENCE, (expression) => {
    if (expression === '') return '$';
    const [, name, colon, operator, argument] = EXPRESSION.exec(expression) ?? [];
    const variable = variables.findLast((each) => each.name === name);
    const value = variable?.value;
    const hasFallback = operator === '-' || operator === '+';
    if (name === undefined || value?.includes('$') || (value === undefined && !hasFallback)) {
      // The rest of the expression may be a secret.
      unknown.push(expression.replace(/\W.*/s, ''));
      return undefined;
    }
    for (const each of value === undefined ? [name] : (variable?.assumedUnset ?? []))
      assumedUnset.add(each);
    const isSet = colon ? Boolean(value) : value !== undefined;
    if (operator === '+') return isSet ? argument : '';
    return operator === '-' && !isSet ? argument : value;
  });
  return { text, unknown, assumedUnset: [...assumedUnset] };
}
