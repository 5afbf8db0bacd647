import { type ValueType, valueFlag } from '../../base/flags/declaration.js';
import { listText } from '../../base/list-text.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { CHECK_NAMES, type CheckName } from '../../tools/doctor/check-names.js';
import type { OpenCheck } from '../../tools/doctor/verdict.js';

const CHECKS: ValueType<'strings'> = {
  kind: 'strings',
  values: CHECK_NAMES,
  repeats: true,
  read(text) {
    const names = text.split(',');
    if (checksAmong(names).length === names.length) return names;
    throw new Error(`must be ${listText(CHECK_NAMES, 'or')}`);
  },
};

export const SKIP_FLAG = {
  skip: valueFlag(CHECKS, '', `succeed without these checks: ${CHECK_NAMES.join(', ')}`),
};

export function checksAmong(names: readonly string[]): CheckName[] {
  return names.flatMap((name) => CHECK_NAMES.filter((known) => known === name));
}

/**
 * Fails if checks were not made, and gives the command that does without them.
 * @param lineWith returns the running command with a further flag
 * @throws ShortfallError
 */
export function requireChecked(
  open: readonly OpenCheck[],
  lineWith: (flag: string) => string,
): void {
  const line = lineWith(`--skip=${open.map(({ name }) => name).join(',')}`);
  const hint = `To do without ${open.length === 1 ? 'this check' : 'these checks'}:\n  ${line}`;
  requireNoShortfall(open.map(({ kind, text }) => ({ kind, text, hint })));
}
