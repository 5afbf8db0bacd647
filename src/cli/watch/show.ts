import { errorText } from '../../client/errors.js';
import { isProgress, type Watcher } from '../../client/watcher.js';
import type { Printer } from '../printers/printer.js';
import type { Terminal } from '../terminal/terminal.js';
import { runForEvent } from './exec.js';

/**
 * Prints the events of a watch and runs the exec command for each, until the watch ends.
 * @throws CommandFailure if the exec command fails
 */
export async function showWatch(
  watcher: Watcher,
  exec: readonly string[],
  terminal: Terminal,
  printer: Printer,
): Promise<void> {
  for await (const update of watcher) {
    if (update.canceled) terminal.error(`watch was canceled (${errorText(update.error)})\n`);
    const revision = update.header?.revision ?? 0;
    if (isProgress(update)) terminal.out(printer.watchProgress(revision));
    terminal.out(printer.watch(update));
    if (exec.length === 0) continue;
    for (const event of update.events) await runForEvent(exec, event, revision, terminal);
  }
}
