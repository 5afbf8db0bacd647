import { quoteGo } from '../../../base/go-format.js';
import { isErrno } from '../../../base/platform/errno.js';
import { goErrorText } from '../../../base/platform/files/file-error-text.js';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { WholeFile, withOpenFile } from '../../../base/platform/files/whole-file.js';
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
 * Copies a file and lets `edit` change the copy. All repairs of `bbolt surgery` work this way, so
 * that a wrong repair never harms the original. If an error occurs, no copy is left behind.
 * @throws Error with bbolt's message
 */
export async function editCopy<Result>(
  fs: Fs,
  { source, output, name, onProgress }: EditCopyOptions,
  edit: (copy: FileHandle, temporaryPath: string) => Promise<Result>,
): Promise<Result> {
  const failedCopy = (error: unknown): never => {
    const exists = isErrno(error, 'EEXIST');
    const reason = exists ? `output file ${quoteGo(output)} already exists` : goErrorText(error);
    throw new Error(`[${name}] copy file failed: ${reason}`, { cause: error });
  };
  const copy = await WholeFile.create(fs, output, { isNew: true }).catch(failedCopy);
  try {
    await copyInto(fs, source, copy, onProgress).catch(failedCopy);
    const result = await edit(copy.handle, copy.partPath).catch((error: unknown) => {
      const reason = goErrorText(error).replaceAll(copy.partPath, () => output);
      throw new Error(`${name} command failed: ${reason}`, { cause: error });
    });
    await copy.publish().catch(failedCopy);
    return result;
  } finally {
    await copy.discard();
  }
}

async function copyInto(
  fs: Fs,
  path: string,
  copy: WholeFile,
  onProgress: EditCopyOptions['onProgress'],
): Promise<void> {
  await withOpenFile(fs, path, { read: true }, async (source) => {
    const size = await source.size();
    let copied = 0;
    for await (const chunk of fileChunks(source, size)) {
      await copy.write([chunk]);
      copied += chunk.length;
      onProgress?.(copied, size);
    }
  });
}
