import { valueFlag } from '../../base/flags/declaration.js';
import type { KeepRule } from '../../tools/backup/retention.js';
import { CommandFailure, ExitCode } from '../exit.js';

/** Flag of the commands that remove old backups. */
export const KEEP_FLAG = {
  keep: valueFlag(
    'string',
    '',
    'which backups to keep, as INTERVAL:COUNT,... with the units m, h, d, w, M and y, for example 10m:12,1h:24,1d:14,1w:13,1M:24 (default: all)',
  ),
};

/**
 * Returns undefined if all backups are kept.
 * @throws CommandFailure
 */
export async function keepRules(text: string): Promise<readonly KeepRule[] | undefined> {
  if (text === '') return undefined;
  const { parseKeepRules } = await import('../../tools/backup/retention.js');
  const rules = parseKeepRules(text);
  if (rules !== undefined) return rules;
  const message = `invalid --keep "${text}": it must be a list such as 1h:24,1d:14`;
  throw new CommandFailure(ExitCode.BadArguments, message);
}
