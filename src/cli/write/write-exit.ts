import { counted } from '../../base/counted.js';
import { shownKey } from '../../base/shown-key.js';
import type { KeyResult, WriteReport } from '../../tools/write/write-report.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { keyCount } from './write-keys.js';

/*
 * Chooses the exit code of a command that has written keys, from the report of what became of them.
 * Each command has a list of rules, because the commands were released with different codes for the
 * same outcome, and scripts rely on them.
 */

/** Returns the failure with which the command ends, or false if the rule does not apply. */
type Rule = (report: WriteReport) => CommandFailure | false | Promise<CommandFailure | false>;

/** Returns a rule that applies if any key has one of these results. */
function ifAny(
  results: readonly KeyResult[],
  code: number,
  text: (count: number) => string,
  hint?: string,
): Rule {
  return (report) => {
    const count = report.count(...results);
    return count > 0 && new CommandFailure(code, text(count), { hint });
  };
}

const USUAL: readonly Rule[] = [
  ifAny(
    ['too-large'],
    ExitCode.Error,
    (count) => `too large to be written: ${keyCount(count)}`,
    "raise the server's --max-request-bytes and, above 2 MiB, that of this command; then repeat it",
  ),
  ifAny(
    ['deleted-again'],
    ExitCode.Incomplete,
    (count) => `deleted again: ${keyCount(count)}`,
    'a client is still deleting keys, or their lease has ended; stop that, and repeat the command',
  ),
  ifAny(['refused'], ExitCode.Incomplete, (count) => `not written: ${keyCount(count)}`),
  async ({ objects }) => {
    const plans = objects.filter(({ isComplete }) => !isComplete).map(({ plan }) => plan);
    if (plans.length === 0) return false;
    const hint = (await import('../kubernetes/restore-report.js')).incompleteHint(plans);
    return new CommandFailure(ExitCode.Incomplete, 'the restore is incomplete', { hint });
  },
];

const COPY: readonly Rule[] = [
  ...USUAL,
  ifAny(
    ['kept', 'newer', 'changed-again'],
    ExitCode.Incomplete,
    (count) => `keys that other clients changed meanwhile: ${count}`,
    'look at them, stop those clients, and repeat the command; --overwrite replaces the copies',
  ),
];

/** The rules of each command. The first one that applies decides. */
const EXITS = {
  import: USUAL,
  undelete: USUAL,
  restore: [
    ...USUAL,
    (report) =>
      ifAny(
        ['kept', 'held', 'newer', 'no-lease'],
        ExitCode.Error,
        (count) => `${counted(count, 'key was', 'keys were')} not restored`,
        report.count('kept', 'held') > 0
          ? '--overwrite replaces the conflicting keys, too'
          : undefined,
      )(report),
  ],
  copy: COPY,
  'copy from elsewhere': [
    ...COPY,
    ifAny(
      ['no-lease'],
      ExitCode.Incomplete,
      (count) => `not copied because the lease is missing: ${keyCount(count)}`,
      '--with-leases grants the leases, and --without-leases writes the keys without them',
    ),
  ],
  revert: [
    async ({ isComplete, objects }) => {
      if (isComplete) return false;
      const { dependenciesHint } = await import('../kubernetes/restore-report.js');
      const hint = dependenciesHint(objects.map(({ plan }) => plan));
      return new CommandFailure(ExitCode.Incomplete, 'some changes were not reverted', { hint });
    },
  ],
  edit: [
    ({ written, notWritten: [left] }) =>
      written === 0 &&
      left !== undefined &&
      new CommandFailure(
        ExitCode.Error,
        `nothing was written: ${shownKey(left.key)} ${left.reason}`,
      ),
  ],
} satisfies Record<string, readonly Rule[]>;

/** @throws CommandFailure with the command's exit code for the result, except after a dry run */
export async function requireWritten(
  report: WriteReport,
  command: keyof typeof EXITS,
): Promise<void> {
  for (const rule of report.isDryRun ? [] : EXITS[command]) {
    const failure = await rule(report);
    if (failure) throw failure;
  }
}
