import { badArguments } from '../exit.js';

/**
 * Returns the target version of a `downgrade` command.
 * @throws CommandFailure
 */
export function downgradeTarget([version, ...others]: readonly string[]): string {
  if (version === undefined) throw badArguments('TARGET_VERSION not provided');
  if (others.length > 0) throw badArguments('too many arguments');
  if (version === '') throw badArguments('target version not provided');
  return version;
}
