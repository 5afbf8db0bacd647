import { join } from 'node:path';
import { humanizeBytes } from '../../../base/go-format.js';
import { runStep } from '../../../base/operation.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { readStream } from '../../../base/platform/files/places.js';
import { ToolError } from '../../../base/tool-error.js';
import { MAX_UNPACKED_BYTES } from '../../archives/refusal.js';
import type { UnpackSettings } from '../../backup/restore/recovered-snapshot.js';

/**
 * Copies a pipe, a device or standard input into a file in `directory`, and returns its path. A
 * snapshot that arrives through a pipe needs this, because a database is read with random access.
 * @throws ToolError
 */
export async function receiveStream(
  name: string,
  directory: string,
  options: UnpackSettings,
): Promise<string> {
  const { maxBytes = MAX_UNPACKED_BYTES, signal } = options;
  const shown = name === '-' ? 'standard input' : name;
  const path = join(directory, 'snapshot');
  const copy = await nodeFs.open(path, { write: true, exclusive: true });
  let bytes = 0;
  try {
    await runStep(`reading ${shown}`, options, async (report) => {
      for await (const chunk of readStream(name)) {
        signal?.throwIfAborted();
        if (bytes + chunk.length > maxBytes) {
          const message = `${shown} exceeds the limit of ${humanizeBytes(maxBytes)}`;
          throw new ToolError('failed', message, { hint: '--max-unpacked-bytes raises the limit' });
        }
        await copy.write([chunk], bytes);
        bytes += chunk.length;
        report(bytes, bytes);
      }
    });
  } catch (cause) {
    if (!isSystemError(cause)) throw cause;
    const message = fileErrorText(cause.syscall ?? 'read', cause.path ?? shown, cause);
    throw new ToolError('io', message, { cause });
  } finally {
    await copy.close();
  }
  if (bytes === 0) throw new ToolError('failed', `${shown} is empty`);
  return path;
}
