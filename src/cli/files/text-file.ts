import { writeFile } from 'node:fs/promises';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { CommandFailure, ExitCode } from '../exit.js';

/** @throws CommandFailure if the file cannot be written */
export async function writeTextFile(path: string, text: string): Promise<void> {
  await writeFile(path, text).catch((error: unknown) => {
    throw new CommandFailure(ExitCode.Io, fileErrorText('open', path, error), { cause: error });
  });
}
