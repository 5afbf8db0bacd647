import { quoteGo } from '../../../base/go-format.js';
import { errorText } from '../../../client/errors.js';
import { isProgress, type Watcher } from '../../../client/watcher.js';
import { type Event, Event_EventType } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { quoteWords } from '../../args/quote-words.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { blocksOf } from '../../output/output.js';
import type { Printer } from '../../output/printer.js';
import type { Terminal } from '../../terminal/terminal.js';

/**
 * Prints the events of the command `watch` until the watch ends. If the user has named a program
 * after `--` (the exec command), it is run for each event.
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
    // Write all blocks of an update without waiting in between. `watch -i` runs several watches,
    // and another one could otherwise print into the middle of this output.
    for (const block of blocksOf(printer.watchOutput(update))) terminal.out(block);
    if (exec.length === 0) continue;
    for (const event of update.events) await runForEvent(exec, event, revision, terminal);
  }
}

/**
 * Runs the exec command of a watch for one event, without a shell.
 * @throws CommandFailure if the command cannot be started or fails
 */
async function runForEvent(
  words: readonly string[],
  event: Event,
  revision: number,
  terminal: Terminal,
): Promise<void> {
  const type = event.type === Event_EventType.DELETE ? 'DELETE' : 'PUT';
  const { runProgram } = await import('../../terminal/run-program.js');
  const failure = await runProgram(words, {
    ...terminal.environment,
    ETCD_WATCH_REVISION: String(revision),
    // As in etcdctl, the quotes are part of these three values.
    ETCD_WATCH_EVENT_TYPE: quoteGo(type),
    ETCD_WATCH_KEY: quoteGo(event.kv?.key ?? ''),
    ETCD_WATCH_VALUE: quoteGo(event.kv?.value ?? ''),
  });
  if (failure === undefined) return;
  terminal.error(`command ${quoteWords(words)} error (${failure.message})\n`);
  throw new CommandFailure(ExitCode.Error);
}
