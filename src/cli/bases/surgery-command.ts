import { errorMessage } from '../../base/errors.js';
import { type Flag, type Flags, valueFlag } from '../../base/flags/declaration.js';
import type { FileHandle } from '../../base/platform/files/fs.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { editCopy } from '../../tools/files/surgery/edit-copy.js';
import { RawPages } from '../../tools/files/surgery/raw-pages.js';
import type { ParsedArguments } from '../args/flag-set.js';
import type { ProgramName } from '../catalog/programs.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { BboltCommand } from './bbolt-command.js';

/** The flag of all commands that repair a file. */
export const OUTPUT_FLAG = { output: valueFlag('string', '', 'path of the repaired copy') };

/** Pages 0 and 1 are meta pages. */
const FIRST_TREE_PAGE = 2n;

type OutputFlags = Flags & { readonly output: Flag<'string'> };

/**
 * Base of the commands of `bbolt surgery` that repair a file. They write the result to a new file
 * (bbolt: cmd/bbolt/command/command_surgery.go).
 */
export abstract class SurgeryCommand<Declared extends OutputFlags> extends BboltCommand<Declared> {
  // This repeats the value of the base class on purpose. When oclif lists the commands at build
  // time, it collects their static properties by walking up the base classes, and stops at the
  // first class that declares no static property of its own.
  static override programs: readonly ProgramName[] = ['etcdkit', 'etcdutl'];

  /**
   * Checks that the command line names exactly one file and sets the required flags.
   * @param required names of flags in alphabetical order
   * @returns the path of the file
   * @throws CommandFailure
   */
  protected requireInput(
    { positionals, given }: Pick<ParsedArguments<Declared>, 'positionals' | 'given'>,
    required: readonly string[],
  ): string {
    this.requireExactly(positionals, 1);
    const missing = required.filter((name) => !given.has(name)).map((name) => `"${name}"`);
    if (missing.length > 0) throw surgeryFailure(`required flag(s) ${missing.join(', ')} not set`);
    if (this.parsedArguments.flags.output === '') {
      throw surgeryFailure(
        "output database path wasn't given, specify output database file path with --output option",
      );
    }
    return positionals[0] ?? '';
  }

  /** @throws CommandFailure for a meta page, which has no elements */
  protected requireTreePage(id: bigint): void {
    if (id >= FIRST_TREE_PAGE) return;
    throw surgeryFailure(`the pageId must be at least 2, but got ${id}`);
  }

  /**
   * Copies a file to the path given by `--output` and changes the copy. If an error occurs, no copy
   * is left behind.
   * @param name name of the operation in error messages
   * @throws CommandFailure
   */
  protected async edit<Result>(
    name: string,
    source: string,
    change: (copy: FileHandle, temporaryPath: string) => Promise<Result>,
  ): Promise<Result> {
    await this.requireFile(source);
    const output = String(this.parsedArguments.flags.output);
    try {
      return await this.reading('copying', (onProgress) =>
        editCopy(nodeFs, { source, output, name, onProgress }, change),
      );
    } catch (error) {
      throw surgeryFailure(errorMessage(error), error);
    }
  }

  /** Like {@link edit}, for changes of whole pages. */
  protected editPages<Result>(
    name: string,
    source: string,
    change: (pages: RawPages) => Promise<Result>,
  ): Promise<Result> {
    return this.edit(name, source, async (copy) => change(await RawPages.open(copy)));
  }

  /** Warns that the pages that were just freed may be missing from the freelist. */
  protected async adviseAbandoning(
    warning = 'The clearing has abandoned some pages that are not yet referenced from free list.',
  ): Promise<void> {
    await this.write(
      `WARNING: ${warning}\nPlease consider executing \`${this.invocation.program} bbolt surgery freelist abandon ...\`\n`,
    );
  }
}

export function surgeryFailure(message: string, cause?: unknown): CommandFailure {
  return new CommandFailure(ExitCode.Error, message, { cause });
}
