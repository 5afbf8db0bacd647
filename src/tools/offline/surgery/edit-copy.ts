import { dirname } from 'node:path';
import { errorMessage } from '../../../base/errors.js';
import { quoteGo } from '../../../base/go-format.js';
import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { fileChunks } from '../../../storage/file-chunks.js';

export interface EditCopyOptions {
  /** Path of the original file, which stays unchanged. */
  readonly source: string;
  /** Path of the copy, which must not exist. */
  readonly output: string;
  /** Name of the operation, for error messages. */
  readonly name: string;
  readonly onProgress?: ((copied: number, total: number) => void) | undefined;
}

/**
 * Copies a file and changes the copy. If an error occurs, no copy is left behind.
 * @throws Error with bbolt's message
 */
export async function editCopy<Result>(
  fs: Fs,
  { source, output, name, onProgress }: EditCopyOptions,
  edit: (copy: FileHandle) => Promise<Result>,
): Promise<Result> {
  const copy = await fs
    .open(output, { read: true, write: true, exclusive: true })
    .catch((error: unknown) => {
      const exists = isErrno(error, 'EEXIST');
      const reason = exists ? `output file ${quoteGo(output)} already exists` : reasonOf(error);
      throw new Error(`[${name}] copy file failed: ${reason}`, { cause: error });
    });
  let result: Result;
  try {
    try {
      await copyInto(fs, source, copy, onProgress).catch((error: unknown) => {
        const text = `[${name}] copy file failed: ${reasonOf(error)}`;
        throw new Error(text, { cause: error });
      });
      result = await edit(copy).catch((error: unknown) => {
        throw new Error(`${name} command failed: ${reasonOf(error)}`, { cause: error });
      });
      await copy.sync();
    } finally {
      await copy.close();
    }
    await fs.syncDirectory(dirname(output));
  } catch (error) {
    await fs.remove(output);
    throw error;
  }
  return result;
}

async function copyInto(
  fs: Fs,
  path: string,
  copy: FileHandle,
  onProgress: EditCopyOptions['onProgress'],
): Promise<void> {
  const source = await fs.open(path, { read: true });
  try {
    const size = await source.size();
    let copied = 0;
    for await (const chunk of fileChunks(source, size)) {
      await copy.write([chunk], copied);
      copied += chunk.length;
      onProgress?.(copied, size);
    }
  } finally {
    await source.close();
  }
}

/** Returns the message of an error. For a failed system call, returns Go's message. */
function reasonOf(error: unknown): string {
  if (!isSystemError(error)) return errorMessage(error);
  return fileErrorText(error.syscall ?? 'open', error.path ?? '', error);
}
