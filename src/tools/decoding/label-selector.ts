import { safeJsonString } from '../../base/plain-value.js';
import { ToolError } from '../../base/tool-error.js';

/** One condition on a label. */
export interface LabelRequirement {
  readonly label: string;
  /** The label must have one of these values. Undefined if it only has to exist. */
  readonly values: readonly string[] | undefined;
  /** Whether the opposite must hold. */
  readonly isNegated: boolean;
}

const NAME = String.raw`[A-Za-z0-9][\w./-]*`;
const EXISTS = new RegExp(String.raw`^(!?)\s*(${NAME})$`);
const EQUALS = new RegExp(String.raw`^(${NAME})\s*(==|=|!=)\s*([\w.-]*)$`);
const IN = new RegExp(String.raw`^(${NAME})\s+(in|notin)\s*\(([\w.,\s-]+)\)$`);

/**
 * Parses a label selector as kubectl spells it: `app=web,tier in (a,b),!canary`.
 * @throws ToolError
 */
export function parseLabelSelector(text: string): LabelRequirement[] {
  return text.split(/,(?![^(]*\))/).map((untrimmed) => {
    const part = untrimmed.trim();
    const [, not, name] = EXISTS.exec(part) ?? [];
    if (name !== undefined) return { label: name, values: undefined, isNegated: not === '!' };
    const [, label, operator, list = ''] = EQUALS.exec(part) ?? IN.exec(part) ?? [];
    if (label === undefined) {
      throw new ToolError('invalid-argument', `invalid label selector ${safeJsonString(part)}`, {
        hint: 'the forms are app=web, app!=web, app, !app, "app in (a,b)" and "app notin (a,b)"',
      });
    }
    const values = list.split(',').map((value) => value.trim());
    return { label, values, isNegated: operator === '!=' || operator === 'notin' };
  });
}
