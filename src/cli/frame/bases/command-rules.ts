/** Rules for etcdkit's own commands and flags. `BaseCommand` loads them only when they may apply. */

import { errorMessage, isError } from '../../../base/errors.js';
import type { Flags } from '../../../base/flags/declaration.js';
import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { shownText } from '../../../base/shown-key.js';
import { diagnosesOf } from '../../../client/errors.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../../exit.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { variableOf } from '../connection/environment.js';
import { agrees } from '../terminal/prompt.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * A variable wins over `--context`, as scripts expect. Someone at a terminal has more likely
 * forgotten it, and so is asked before a write.
 * @throws CommandFailure unless the user agrees
 */
export async function confirmCluster(
  changes: boolean | { readonly unless: string } | undefined,
  { flags, given }: ParsedArguments<Flags>,
  { terminal, batch }: { readonly terminal: Terminal; readonly batch?: object | undefined },
): Promise<void> {
  const { ADDRESS_SETTINGS } = await import('../connection/contexts-file.js');
  const variable = ADDRESS_SETTINGS.map(variableOf).find((name) => terminal.environment[name]);
  const writes = typeof changes === 'object' ? !given.has(changes.unless) : changes;
  if (variable === undefined || !writes || flags.yes || flags['dry-run']) return;
  const keyboard = batch === undefined ? terminal.stdin : terminal.keyboard;
  if (keyboard === undefined || !('isTTY' in keyboard)) return;
  const setting = shownText(`${variable}=${terminal.environment[variable]}`);
  const question = `${setting} wins over --context ${flags.context}. Go on with that cluster?`;
  if (await agrees(terminal, question)) return;
  throw new CommandFailure(ExitCode.Error, 'nothing was changed', {
    hint: `"unset ${variable}" lets the context count`,
  });
}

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
    const text = `--${name} is given more than once`;
    if (flag.ifRepeated === 'refuse') throw badArguments(`${text}, but takes one value`);
    if (flag.ifRepeated === 'warn' || flag.defaultText === '')
      terminal.error(`Warning: ${text}; only the last value counts\n`);
  }
}

/** Gives a general error the exit code of its cause: no connection, or a missing file. */
export function withDocumentedCode(thrown: unknown): unknown {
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
