/**
 * Declares and reads the flags whose value is a time: `--time`, `--since` and `--until`. This file
 * also has the general check for flags that exclude each other.
 */

import { valueFlag } from '../../base/flags/declaration.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { type Moment, parseMoment } from '../../tools/sources/time/moment.js';
import { badArguments, toolFailure } from '../exit.js';

export const TIME_FORMS =
  '10m (ago), 14:05 (today), yesterday or 2026-01-31T12:00:00Z; in local time unless a zone is given';

/** Declares a flag whose value is a time. */
export function timeFlag(description: string) {
  return valueFlag('string', '', `${description}: ${TIME_FORMS}`, { mayBeEmpty: false });
}

/**
 * Declares `--since`. It also accepts the name `--since-time`, because kubectl uses that name for a
 * timestamp, and `--since` only for an age such as `10m`. Here both names take both forms.
 */
export function sinceFlag(description: string) {
  return { ...timeFlag(description), aliases: ['since-time'] };
}

/**
 * Returns the time of a flag, or undefined if the flag is not given.
 * @throws CommandFailure
 */
export function momentOf(text: string, flag: string): Moment | undefined {
  try {
    return text === '' ? undefined : parseMoment(text, flag, nodeClock.wallMillis());
  } catch (error) {
    throw toolFailure(error);
  }
}

export interface Period {
  readonly since: Moment | undefined;
  readonly until: Moment | undefined;
}

/** @throws CommandFailure */
export function periodOf(flags: { readonly since: string; readonly until: string }): Period {
  const [since, until] = [momentOf(flags.since, '--since'), momentOf(flags.until, '--until')];
  if (since && until && until.millis < since.millis)
    throw badArguments('--until must not be before --since');
  return { since, until };
}

/**
 * Checks flags that exclude each other.
 * @throws CommandFailure if more than one flag of a group is given
 */
export function requireAtMostOne(given: ReadonlySet<string>, ...groups: string[][]): void {
  for (const group of groups) {
    const [one, other] = group.filter((name) => given.has(name));
    if (other !== undefined) throw badArguments(`--${one} and --${other} are mutually exclusive`);
  }
}
