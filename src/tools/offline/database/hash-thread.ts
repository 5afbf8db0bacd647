import { Worker } from 'node:worker_threads';
import { workerProgram } from '../../../base/platform/process/worker-program.js';

/**
 * The worker program. It reports whether the file named by `workerData` ends with the hash of its
 * content.
 */
export const HASH_THREAD_PROGRAM = 'tools/hash-worker.js';
/**
 * Minimum size in bytes of a file that is checked on another thread. For smaller files, starting
 * the thread takes longer than computing the hash.
 */
export const LEAST_BYTES = 32 * 1024 * 1024;

/**
 * Checks the hash of a large file on another thread. Returns true only if the hash is correct;
 * false means that the hash is wrong or was not checked.
 * @param signal ends the thread
 */
export async function provesHash(
  path: string,
  bytes: number,
  signal: AbortSignal,
): Promise<boolean> {
  const program = bytes < LEAST_BYTES ? undefined : workerProgram(HASH_THREAD_PROGRAM);
  return program !== undefined && provesTrailingHash(program, path, signal);
}

/**
 * Checks the hash at the end of a snapshot on another thread.
 * @param signal ends the thread
 * @returns true if the hash is correct; false if the hash is wrong or missing, the file cannot be
 *   read, or the thread was terminated or could not start
 */
export function provesTrailingHash(
  program: URL,
  path: string,
  signal: AbortSignal,
): Promise<boolean> {
  if (signal.aborted) return Promise.resolve(false);
  return new Promise<boolean>((resolve) => {
    const worker = new Worker(program, { workerData: path, name: 'snapshot-hash' });
    const stop = () => void worker.terminate();
    signal.addEventListener('abort', stop, { once: true });
    let isProved = false;
    worker.once('message', (answer: unknown) => {
      isProved = answer === true;
    });
    worker.once('error', () => resolve(false));
    worker.once('exit', () => {
      signal.removeEventListener('abort', stop);
      resolve(isProved);
    });
  }).catch(() => false);
}
