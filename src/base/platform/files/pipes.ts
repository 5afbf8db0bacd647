import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';

/** One more than the largest file of keys or settings, so that its reader notices a longer one. */
const MAX_PIPE_BYTES = 1024 * 1024 + 1;

/**
 * Returns the content of a small file if it is a pipe, and otherwise undefined. A pipe can be read
 * only once, so its content is kept, also for the threads that start later.
 */
export async function readPipe(path: string): Promise<Buffer | undefined> {
  // The caller meets the same error when it opens the file.
  const stats = await stat(path).catch(() => undefined);
  // Node.js gives its child processes sockets for pipes, and these cannot be opened by name.
  const isInput = stats?.isSocket() && path === '/dev/stdin';
  if (stats === undefined || !(stats.isFIFO() || isInput)) return undefined;
  const { getEnvironmentData, setEnvironmentData } = await import('node:worker_threads');
  const name = `etcdkit pipe ${stats.ino} ${path}`;
  if (getEnvironmentData(name) === undefined) {
    const stream = createReadStream(path, {
      end: MAX_PIPE_BYTES - 1,
      ...(isInput && { fd: 0, autoClose: false }),
    });
    setEnvironmentData(name, Buffer.concat(await stream.toArray()));
  }
  return Buffer.from(getEnvironmentData(name) as Uint8Array);
}
