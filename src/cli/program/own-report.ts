import { type FoundCommand, UnknownCommandError } from '../args/command-tree.js';
import type { CommandLine } from '../args/flag-set.js';
import { ParseError } from '../args/flag-set.js';
import type { ManifestCommands } from '../catalog/manifest.js';
import { firstScreen } from '../catalog/overview.js';
import { textWidth } from '../catalog/wrap.js';
import { NO_SURROUNDINGS, surroundingsOf } from '../connection/target-flags.js';
import { CommandFailure, ExitCode, HelpRequested, toolFailure } from '../exit.js';
import { reportFailure } from '../terminal/failure-report.js';
import type { Terminal } from '../terminal/terminal.js';
import { wantsDebug } from './debug-flag.js';

/**
 * Reports why a command line did not run to its end, if the program was started as `etcdkit`. It
 * prints the help page if that was asked for, and otherwise the error and the line that was
 * probably meant. Under the names of etcd's programs, `main.ts` prints the errors and help pages in
 * their original form instead.
 * @param batch the command line of `batch`, if that has run the line
 * @returns the exit code
 */
export async function reportOwn(
  thrown: unknown,
  argv: readonly string[],
  found: FoundCommand | undefined,
  known: { readonly commands: ManifestCommands },
  terminal: Terminal,
  batch: CommandLine | undefined,
): Promise<number> {
  if (thrown instanceof HelpRequested && argv.length === 0 && terminal.outIsTerminal) {
    terminal.out(firstScreen(textWidth(terminal)));
    return ExitCode.Success;
  }
  if (thrown instanceof HelpRequested && found !== undefined) {
    const { ownHelpPage } = await import('../catalog/own-help.js');
    terminal.out(await ownHelpPage(found, known.commands, textWidth(terminal)));
    return ExitCode.Success;
  }
  const failedLine = () => ({
    argv,
    found,
    commands: known.commands,
    width: textWidth(terminal),
    // A line at the prompt of `batch` is typed again there.
    surroundings: terminal.keyboard ? NO_SURROUNDINGS : surroundingsOf(terminal.environment, batch),
  });
  if (thrown instanceof UnknownCommandError || thrown instanceof ParseError) {
    const { wrongLineReport } = await import('./guess/advice.js');
    terminal.error(asTypedAt(terminal, await wrongLineReport(thrown, failedLine())));
    // cobra's code 1 would be an answer of many commands, such as "different" or "no match".
    return ExitCode.BadArguments;
  }
  const error = toolFailure(thrown);
  const exitCode = reportFailure(error, terminal, wantsDebug(argv));
  // A failure without a message needs no advice. Its exit code is the answer, as when `grep` finds
  // nothing, or the command has already explained it.
  if (error instanceof CommandFailure && error.message === '') return exitCode;
  const { adviceAfterFailure } = await import('./guess/advice.js');
  const advice = await adviceAfterFailure(error, failedLine());
  if (advice !== '') terminal.error(asTypedAt(terminal, advice));
  return exitCode;
}

/**
 * Removes `etcdkit` from the suggested lines at the prompt of `batch`, where commands are typed
 * without the name of the program.
 */
function asTypedAt({ keyboard }: Terminal, advice: string): string {
  return keyboard === undefined ? advice : advice.replace(/^ {2}etcdkit /gm, '  ');
}
