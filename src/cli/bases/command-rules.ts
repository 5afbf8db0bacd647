/**
 * Safety checks and exit codes that etcdkit adds to the behaviour of etcd's tools. They concern
 * rare cases, so `BaseCommand` loads this file only when one of the cases may have occurred.
 */

import { errorMessage, isError } from '../../base/errors.js';
import type { Flags } from '../../base/flags/declaration.js';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { diagnosesOf } from '../../client/errors.js';
import { requireLocalPath } from '../../tools/files/remote-spelling.js';
import { namesCluster } from '../../tools/sources/endpoint-text.js';
import { badArguments, CommandFailure, ExitCode, toolFailure } from '../exit.js';

/**
 * Checks the flags that were given twice. The parser keeps only the last value, but the user may
 * expect both to count, as in `--to a --to b`. So only two kinds of flags may be repeated, unless
 * they declare `ifRepeated`:
 * - a flag with a default, which is repeated on purpose, to override an earlier choice
 * - a flag that etcd's tools have too, because they keep the last value
 * @param own the flags of the command itself, without the global ones
 * @throws CommandFailure
 */
export function checkReplaced(
  names: Iterable<string>,
  declared: Flags,
  own: Flags,
  isOwnCommand: boolean,
): void {
  for (const name of names) {
    const flag = own[name];
    // In one of etcd's commands, only the flags that etcdkit has added declare `mayBeEmpty: false`.
    const isOurs = flag !== undefined && (isOwnCommand || flag.mayBeEmpty === false);
    if (declared[name]?.ifRepeated !== undefined || (isOurs && flag.defaultText === ''))
      throw badArguments(`--${name} is given more than once, but takes one value`);
  }
}

/** @throws ToolError if a path to write to seems to name another machine */
export async function checkLocalTarget(path: string, mayBeCluster: boolean): Promise<void> {
  if (mayBeCluster && (namesCluster(path) || path.startsWith('context:'))) return;
  await requireLocalPath(path);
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
