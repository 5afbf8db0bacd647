import { setTimeout as sleep } from 'node:timers/promises';
import { argumentBytes } from '../../../base/argument-bytes.js';
import { quoteGo } from '../../../base/go-format.js';
import type { Terminal } from '../../terminal/terminal.js';

const GRACE_MILLIS = 2_000;

/**
 * Prints a warning and waits, as etcdctl does. Users may think that the second argument of `del` is
 * another key to delete, but it is the end of a range.
 */
export async function warnBeforeRangeDelete(
  terminal: Terminal,
  key: string,
  end: string,
): Promise<void> {
  const from = quoteGo(argumentBytes(key));
  const to = quoteGo(argumentBytes(end));
  terminal.error(
    `Warning: Keys between ${from} and ${to} will be deleted. Please interrupt the command within next 2 seconds to cancel. You can provide \`--range\` flag to avoid the delay.\n`,
  );
  await sleep(GRACE_MILLIS);
}
