import { quoteGo } from '../../base/go-format.js';
import { type Event, Event_EventType } from '../../protocol/proto/gen/mvccpb/kv.js';
import { quoteWords } from '../args/quote-words.js';
import { CommandFailure, ExitCode } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * Runs the exec command of a watch for one event, without a shell.
 * @throws CommandFailure if the command cannot be started or fails
 */
export async function runForEvent(
  words: readonly string[],
  event: Event,
  revision: number,
  terminal: Terminal,
): Promise<void> {
  const type = event.type === Event_EventType.DELETE ? 'DELETE' : 'PUT';
  const { runProgram } = await import('../terminal/run-program.js');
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
