/**
 * Progress displays for commands that read or write a lot of data. They connect the progress
 * listeners of the operations in `tools/` to a bar on stderr.
 */

import type { OperationOptions } from '../base/operation.js';
import { isSystemError } from '../base/platform/errno.js';
import { nodeClock } from '../base/platform/time/node-clock.js';
import { fileFailure } from './file-failure.js';
import type { OutputFormat } from './output/output-format.js';
import { ProgressLine } from './terminal/progress-line.js';
import type { Terminal } from './terminal/terminal.js';

/** Reports progress in bytes. */
export type Progress = (done: number, total: number) => void;

/**
 * Runs `work` and shows its progress on stderr, except with JSON output.
 * @throws CommandFailure with Go's message if a system call failed
 */
export async function withProgress<T>(
  terminal: Terminal,
  format: OutputFormat,
  label: string,
  work: (onProgress: Progress | undefined) => Promise<T>,
): Promise<T> {
  const progress = new ProgressLine(terminal, nodeClock, label);
  const onProgress = (done: number, total: number) => {
    terminal.interruption?.throwIfAborted();
    progress.update(done, total);
  };
  try {
    return await work(isJson(format) ? undefined : onProgress);
  } catch (error) {
    if (!isSystemError(error)) throw error;
    throw fileFailure(error.syscall ?? 'open', error.path ?? '', error);
  } finally {
    progress.end();
  }
}

/** Returns a listener that shows the steps of an operation on stderr, except with JSON output. */
export function progressDisplay(
  terminal: Terminal,
  format: OutputFormat,
  factsOf?: (done: number, total: number) => string,
): OperationOptions['onProgress'] {
  if (isJson(format)) return undefined;
  let line: ProgressLine | undefined;
  return ({ step, done, total, isLast }) => {
    line ??= new ProgressLine(terminal, nodeClock, step);
    if (!isLast) return line.update(done, total, factsOf?.(done, total));
    line.end();
    line = undefined;
  };
}

/** Like {@link progressDisplay}, for steps that count keys. */
export function keyProgress(
  terminal: Terminal,
  format: OutputFormat,
): OperationOptions['onProgress'] {
  return progressDisplay(
    terminal,
    format,
    (done, total) => `${done}${total > 0 ? ` of ${total}` : ''} keys`,
  );
}

/** Whether the format is JSON, with which no progress is shown. */
export function isJson(format: OutputFormat): boolean {
  return format === 'json' || format === 'jsonl';
}
