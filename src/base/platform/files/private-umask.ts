import { isMainThread } from 'node:worker_threads';

let users = 0;
let original = 0;

/**
 * Runs a library's code that creates a file for everybody. A later `chmod` would come too late for a
 * reader who has the file open by then. A worker thread may not set the umask, and just runs `work`.
 */
export async function withPrivateUmask<T>(work: () => Promise<T>): Promise<T> {
  if (!isMainThread) return work();
  if (users++ === 0) original = process.umask(0o077);
  try {
    return await work();
  } finally {
    if (--users === 0) process.umask(original);
  }
}
