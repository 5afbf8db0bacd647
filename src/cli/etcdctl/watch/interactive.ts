import { utf8Stream } from '../../../base/decode-text.js';
import type { Client } from '../../../client/client.js';
import { ParseError, parseArguments } from '../../args/flag-set.js';
import { splitWords } from '../../args/tokens.js';
import { badArguments, CommandFailure, ExitCode } from '../../exit.js';
import type { Printer } from '../../output/printer.js';
import { LineReader } from '../../terminal/line-reader.js';
import type { Terminal } from '../../terminal/terminal.js';
import {
  WATCH_FLAGS,
  WatchArgumentError,
  type WatchEnvironment,
  watchArguments,
  watchOptions,
} from './arguments.js';
import { showWatch } from './show.js';

/**
 * Runs `watch -i`: each line of stdin starts a watch or requests progress. The end of stdin ends
 * the program at once, even if watches are running.
 * @throws CommandFailure at the end of stdin or for invalid flags, or the error of a watch
 */
export async function watchInteractively(
  client: Client,
  terminal: Terminal,
  printer: Printer,
  environment: WatchEnvironment,
): Promise<never> {
  const reader = new LineReader(utf8Stream(terminal.stdin));
  // The watches run in the background. When one fails, it calls `fail`, which ends the wait for the
  // next line below.
  const { promise: failed, reject: fail } = Promise.withResolvers<never>();
  for (;;) {
    const line = await Promise.race([reader.readLine(), failed]);
    if (line === undefined) {
      throw new CommandFailure(ExitCode.InvalidInput, 'error reading watch request line: EOF');
    }
    const words = splitWords(line);
    if (words.length === 0) {
      terminal.error(`Invalid command: ${line} (watch and progress supported)\n`);
    } else if (words[0] === 'progress') {
      client.watch.requestProgress(true);
    } else if (words[0] !== 'watch') {
      terminal.error(`Invalid command ${line} (only support watch)\n`);
    } else if (words.length < 2 && environment.key === '') {
      terminal.error(`Invalid command ${line} (command type or key is not provided)\n`);
    } else {
      startWatch(words.slice(1), line).catch(fail);
    }
  }

  async function startWatch(words: readonly string[], line: string): Promise<void> {
    const { flags, keys, exec } = parseLine(words, environment);
    let options: ReturnType<typeof watchOptions>;
    try {
      options = watchOptions(keys, flags);
    } catch (error) {
      if (!(error instanceof WatchArgumentError)) throw error;
      terminal.error(`Invalid command ${line} (${error.message})\n`);
      return;
    }
    await showWatch(client.watch.watch(options), exec, terminal, printer);
  }
}

function parseLine(words: readonly string[], environment: WatchEnvironment) {
  try {
    const input = parseArguments(WATCH_FLAGS, words);
    return { flags: input.flags, ...watchArguments(input, environment) };
  } catch (error) {
    if (error instanceof WatchArgumentError || error instanceof ParseError) {
      throw badArguments(error.message);
    }
    throw error;
  }
}
