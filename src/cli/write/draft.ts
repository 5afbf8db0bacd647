import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { toUtf8 } from '../../base/decode-text.js';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import {
  type TemporaryDirectory,
  temporaryDirectory,
} from '../../base/platform/files/temporary-directory.js';
import { editorCommand } from '../../base/platform/process/editor-command.js';
import { ToolError } from '../../base/tool-error.js';
import type { Editable } from '../../tools/write/edit/editable-object.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import { ignoringSignals } from '../terminal/interruption.js';
import { runProgram } from '../terminal/run-program.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * The temporary file in which the command `edit` lets the user change a value. Only its owner can
 * read it. What the user has typed outlives a failure and a signal such as SIGHUP. After SIGKILL it
 * is removed like any temporary file, because nobody is told that a Secret may be lying there.
 */
export class Draft {
  readonly path: string;
  readonly #directory: TemporaryDirectory;
  readonly #original: string;

  private constructor(directory: TemporaryDirectory, { text, extension }: Editable) {
    this.path = join(directory.path, `value.${extension}`);
    this.#directory = directory;
    this.#original = text;
  }

  static async create(editable: Editable): Promise<Draft> {
    let draft: Draft | undefined;
    try {
      const isWorthKeeping = (): boolean => draft?.isChanged() === true;
      draft = new Draft(await temporaryDirectory('etcdkit-edit-', { isWorthKeeping }), editable);
      await writeFile(draft.path, editable.text, { mode: 0o600 });
      return draft;
    } catch (error) {
      await draft?.remove();
      if (!isSystemError(error)) throw error;
      throw fileFailure('write', error.path ?? draft?.path ?? '', error);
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

  /** Leaves the file to the user if they have changed the text. Returns whether that is so. */
  keepIfChanged(): boolean {
    if (!this.isChanged()) return false;
    this.#directory.keep();
    return true;
  }

  remove(): Promise<void> {
    return this.#directory.remove();
  }

  isChanged(): boolean {
    try {
      const text = readFileSync(this.path, 'utf8');
      return text !== this.#original && text !== '';
    } catch (error) {
      return !isErrno(error, 'ENOENT');
    }
  }
}
