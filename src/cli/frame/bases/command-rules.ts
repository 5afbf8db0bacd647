/**
 * Safety checks and exit codes that etcdkit adds to the behaviour of etcd's tools. They concern
 * rare cases, so `BaseCommand` loads this file only when one of the cases may have occurred.
 */

import { errorMessage, isError } from '../../../base/errors.js';
import type { Flags } from '../../../base/flags/declaration.js';
import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { shownText } from '../../../base/shown-key.js';
import { diagnosesOf } from '../../../client/errors.js';
import { checkLocalPath } from '../../../tools/files/remote-spelling.js';
import { namesCluster } from '../../../tools/sources/endpoint-text.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../../exit.js';
import type { ParsedArguments } from '../args/flag-set.js';
import { variableOf } from '../connection/environment.js';
import { agrees } from '../terminal/prompt.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * Asks for confirmation if a command is about to change another cluster than `--context` names.
 * That happens if a variable such as ETCDCTL_ENDPOINTS is set, because variables win over the
 * context. Scripts expect this, but a person at a terminal has more likely forgotten the variable.
 * @param changes the command's `changesCluster`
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
  const question = `${setting} overrides --context ${flags.context}. Continue with that cluster?`;
  if (await agrees(terminal, question)) return;
  throw new CommandFailure(ExitCode.Error, 'nothing was changed', {
    hint: `"unset ${variable}" makes the context take effect`,
  });
}

/**
 * Checks the flags that were given twice. The parser keeps only the last value, but the user may
 * expect both to count, as in `--to a --to b`.
 * - A flag whose first value must not be lost declares `ifRepeated: 'refuse'`, and is refused.
 * - A flag with a default is usually repeated on purpose, to override an earlier choice. It is
 *   accepted silently, unless it declares `ifRepeated: 'warn'`.
 * - Any other flag gets a warning.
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
    // A flag that etcd's tools have too is not checked, because they silently keep the last value.
    // In one of etcd's commands, only the flags that etcdkit has added declare `mayBeEmpty: false`,
    // so that property tells the two kinds apart.
    if (flag === undefined || !(isOwn || flag.mayBeEmpty === false)) continue;
    const text = `--${name} is given more than once`;
    if (flag.ifRepeated === 'refuse') throw badArguments(`${text}, but takes one value`);
    if (flag.ifRepeated === 'warn' || flag.defaultText === '')
      terminal.error(`Warning: ${text}; only the last value counts\n`);
  }
}

/** @throws ToolError if the value of `--to` is a path that seems to name another machine */
export async function checkLocalTarget(to: string, terminal: Terminal): Promise<void> {
  if (namesCluster(to) || to.startsWith('context:')) return;
  const warning = await checkLocalPath(to, 'Write to a local path, and copy the result.');
  if (warning !== undefined) terminal.error(`Warning: ${warning}\n`);
}

/**
 * Replaces the general exit code 1 by a more specific one if the error's chain of causes allows it:
 * 2 if no connection could be made, and 6 if a file is missing. Other errors are returned
 * unchanged.
 */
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
