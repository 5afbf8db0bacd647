import { CommandFailure, ExitCode, HelpRequested, toolFailure } from '../../exit.js';
import { type FoundCommand, UnknownCommandError } from '../args/command-tree.js';
import { ParseError } from '../args/flag-set.js';
import type { ManifestCommands } from '../catalog/manifest.js';
import { textWidth } from '../catalog/wrap.js';
import type { Terminal } from '../terminal/terminal.js';
import { wantsDebug } from './debug-flag.js';
import { reportFailure } from './failure-report.js';

/**
 * Ends a command line under the name `etcdkit`: prints its help page, or its error and the line
 * that was probably meant.
 * @returns the exit code
 */
export async function reportOwn(
  thrown: unknown,
  argv: readonly string[],
  found: FoundCommand | undefined,
  known: { readonly commands: ManifestCommands },
  terminal: Terminal,
): Promise<number> {
  if (thrown instanceof HelpRequested && found !== undefined) {
    const { ownHelpPage } = await import('../catalog/own-help.js');
    terminal.out(await ownHelpPage(found, known.commands, textWidth(terminal)));
    return ExitCode.Success;
  }
  const failedLine = () => ({ argv, found, commands: known.commands, width: textWidth(terminal) });
  if (thrown instanceof UnknownCommandError || thrown instanceof ParseError) {
    const { wrongLineReport } = await import('../guess/advice.js');
    terminal.error(asTypedAt(terminal, await wrongLineReport(thrown, failedLine())));
    return ExitCode.Error;
  }
  const error = toolFailure(thrown);
  const exitCode = reportFailure(error, terminal, wantsDebug(argv));
  // Without a message, the exit code is an answer, as that of `grep` or of a program under `lock`.
  if (error instanceof CommandFailure && error.message === '') return exitCode;
  const { adviceAfterFailure } = await import('../guess/advice.js');
  const advice = await adviceAfterFailure(error, failedLine());
  if (advice !== '') terminal.error(asTypedAt(terminal, advice));
  return exitCode;
}

/** At the prompt of `batch`, lines are typed without the name of the program. */
function asTypedAt({ keyboard }: Terminal, advice: string): string {
  return keyboard === undefined ? advice : advice.replace(/^ {2}etcdkit /gm, '  ');
}
