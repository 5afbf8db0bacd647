import { isUtf8 } from 'node:buffer';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { toUtf8 } from '../../base/decode-text.js';
import { isErrno } from '../../base/platform/errno.js';
import { editorCommand } from '../../base/platform/process/editor-command.js';
import { ToolError } from '../../base/tool-error.js';
import type { Editable } from '../../tools/write/edit/editable-object.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import { ignoringSignals } from '../frame/terminal/interruption.js';
import { runProgram } from '../frame/terminal/run-program.js';
import type { Terminal } from '../frame/terminal/terminal.js';

/**
 * The temporary file in which the command `edit` lets the user change a value. Only its owner can
 * read it. Nothing but {@link remove} deletes it, so what the user has typed outlives every
 * failure, even the end of this process.
 */
export class Draft {
  readonly path: string;
  readonly #original: string;

  private constructor(path: string, original: string) {
    this.path = path;
    this.#original = original;
  }

  static async create({ text, extension }: Editable): Promise<Draft> {
    try {
      const directory = await mkdtemp(join(tmpdir(), 'etcdkit-edit-'));
      const path = join(directory, `value.${extension}`);
      await writeFile(path, text, { mode: 0o600 });
      return new Draft(path, text);
    } catch (error) {
      throw fileFailure('write', tmpdir(), error);
    }
  }

  /**
   * Runs the editor, and returns the text that it has left.
   * @throws CommandFailure if the editor fails, ToolError if it leaves no text
   */
  async edit({ environment }: Terminal): Promise<string> {
    const words = editorCommand(environment, this.path);
    const failure = await ignoringSignals(() =>
      runProgram(words, environment, { stdin: 'inherit' }),
    );
    if (failure !== undefined) {
      throw new CommandFailure(ExitCode.Error, `the editor failed: ${failure.message}`, {
        hint: 'nothing was written; VISUAL or EDITOR names the editor',
      });
    }
    const saved = await readFile(this.path).catch((error: unknown) => {
      throw fileFailure('open', this.path, error);
    });
    // Some editors add a byte order mark, which is removed unless the value began with one.
    const bytes = this.#original.startsWith('\ufeff') ? saved : toUtf8(saved);
    if (isUtf8(bytes)) return bytes.toString();
    throw new ToolError('invalid-input', 'the text is not UTF-8');
  }

  /** Whether the user has changed the text, so that the file is worth keeping after a failure. */
  async hasTypedText(): Promise<boolean> {
    try {
      const text = await readFile(this.path, 'utf8');
      return text !== this.#original && text !== '';
    } catch (error) {
      return !isErrno(error, 'ENOENT');
    }
  }

  remove(): Promise<void> {
    return rm(dirname(this.path), { recursive: true, force: true });
  }
}
