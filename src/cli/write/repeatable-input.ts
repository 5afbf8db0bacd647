import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import {
  type TemporaryDirectory,
  temporaryDirectory,
} from '../../base/platform/files/temporary-directory.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { fileFailure } from '../file-failure.js';
import type { Terminal } from '../terminal/terminal.js';

/** Input from a pipe stays in memory up to this size. More goes to a temporary file. */
const MAX_MEMORY_BYTES = 64 * 1024 * 1024;
/** Maximum size of input from a pipe: twice the largest database that etcd recommends. */
const MAX_PIPED_BYTES = 16 * 1024 ** 3;

/** Returns the content of the input from its start. */
export type OpenInput = () => AsyncIterable<Buffer>;

/**
 * Runs `work` with input that it can read several times: a file, or a copy of what a pipe or stdin
 * (`-`) delivers. `import` needs this, because it reads its input once to check it and once to
 * write it.
 * @throws CommandFailure if the input cannot be read or kept
 */
export async function withRepeatableInput(
  path: string,
  terminal: Terminal,
  work: (open: OpenInput) => Promise<void>,
  maxMemoryBytes: number = MAX_MEMORY_BYTES,
): Promise<void> {
  let directory: TemporaryDirectory | undefined;
  const keep = async (): Promise<OpenInput> => {
    if (path !== '-' && (await stat(path)).isFile()) return () => createReadStream(path);
    let chunks: Buffer[] = [];
    let total = 0;
    let moved = 0;
    for await (const chunk of path === '-' ? terminal.stdin : createReadStream(path)) {
      chunks.push(Buffer.from(chunk));
      total += Buffer.byteLength(chunk);
      if (total > MAX_PIPED_BYTES) {
        const message = `the input has more than ${MAX_PIPED_BYTES} bytes; import it from a file`;
        throw new CommandFailure(ExitCode.InvalidInput, message);
      }
      if (total - moved <= maxMemoryBytes) continue;
      directory ??= await temporaryDirectory('etcdkit-import-');
      const file = await nodeFs.open(join(directory.path, 'input'), { write: true, create: true });
      await file.write(chunks, moved).finally(() => file.close());
      chunks = [];
      moved = total;
    }
    return async function* () {
      if (directory !== undefined) yield* createReadStream(join(directory.path, 'input'));
      yield* chunks;
    };
  };
  try {
    const open = await keep().catch((error: unknown) => {
      if (!isSystemError(error)) throw error;
      const operation = error.syscall === 'stat' ? 'open' : (error.syscall ?? 'open');
      throw fileFailure(operation, error.path ?? directory?.path ?? path, error);
    });
    await work(open);
  } finally {
    await directory?.remove();
  }
}
