import { createRequire } from 'node:module';

/** Node.js does file operations and compression on a pool of threads, by default this many. */
const DEFAULT_THREADS = 4;
/** More threads would compress faster than a member sends, and each needs some megabytes. */
const MAX_BUSY_THREADS = 8;
/** Threads that are left for a read, a write and a sync. */
const FILE_THREADS = 3;

/** Makes room in the pool for work on all cores. It has an effect only before the pool's first use. */
export function widenThreadPool(): void {
  process.env.UV_THREADPOOL_SIZE ??= String(wantedTasks() + FILE_THREADS);
}

/** Returns how many long tasks one operation may give to the pool at a time. */
export function parallelTasks(): number {
  const threads = Number(process.env.UV_THREADPOOL_SIZE) || DEFAULT_THREADS;
  return Math.min(wantedTasks(), Math.max(DEFAULT_THREADS - 1, threads - FILE_THREADS));
}

/** One more than there are cores, so that no core waits for the main thread. */
function wantedTasks(): number {
  // Every start of the program loads this file, and few need that module.
  const { availableParallelism }: typeof import('node:os') = createRequire(import.meta.url)(
    'node:os',
  );
  return Math.min(availableParallelism() + 1, MAX_BUSY_THREADS);
}
