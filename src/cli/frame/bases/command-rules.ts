/** Rules for etcdkit's own commands and flags. `BaseCommand` loads them only when they may apply. */
import { errorMessage, isError } from '../../../base/errors.js';
import type { Flags } from '../../../base/flags/declaration.js';
import { refusesSecondValue } from '../../../base/flags/flag-set.js';
import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { diagnosesOf } from '../../../client/errors.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../../exit.js';
import type { Terminal } from '../terminal/terminal.js';

/** For these commands, missing data or a missing answer is a verdict, and their reference gives it the code 1. */
const JUDGING = /^((db |wal )?verify|conformance)\b/;

/**
 * A flag that is given twice keeps its last value. That is refused where it would lose data or
 * access, and otherwise told, unless the flag only overrides a default.
 * @throws CommandFailure
 */
export function checkReplaced(
  names: Iterable<string>,
  flags: Flags,
  isOwn: boolean,
  terminal: Terminal,
): void {
  for (const name of names) {
    const flag = flags[name];
    if (flag === undefined || !(isOwn || flag.mayBeEmpty === false)) continue;
    const selectsWrites = 'yes' in flags && ['prefix', 'selector', 'name'].includes(name);
    const text = `--${name} is given more than once`;
    if (selectsWrites || refusesSecondValue(name))
      throw badArguments(`${text}, but takes one value`);
    if (flag.defaultText === '') terminal.error(`Warning: ${text}; only the last value counts\n`);
  }
}

/** Gives a general error the exit code of its cause: no connection, or a missing file. */
export function withDocumentedCode(thrown: unknown, usage = ''): unknown {
  if (JUDGING.test(usage)) return thrown;
  const error = toolFailure(thrown);
  const known = error instanceof CommandFailure ? error : undefined;
  if (known !== undefined && known.exitCode !== ExitCode.Error) return thrown;
  const coded = (code: number) =>
    new CommandFailure(code, errorMessage(error), {
      cause: known?.cause ?? error,
      hint: known?.hint,
    });
  for (let cause = error; isError(cause); cause = cause.cause) {
    const layers = diagnosesOf(cause).map(({ layer }) => layer);
    if (layers.length > 0 && !layers.includes('deadline')) return coded(ExitCode.BadConnection);
    const isFile = isSystemError(cause) && !/^(spawn|connect)/.test(cause.syscall ?? '');
    if (isFile && isErrno(cause, 'ENOENT')) return coded(ExitCode.Io);
  }
  return thrown;
}
