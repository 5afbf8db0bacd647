/** With fewer cores, connection threads would compete with the main thread and the database. */
const MIN_CORES = 4;
/** Each thread takes memory, and four of them can keep the main thread busy. */
const MAX_DEFAULT_THREADS = 4;

/** Returns the number of connection threads if `--threads` is not set: one thread per two cores. */
export function defaultThreads(cores: number): number {
  return cores < MIN_CORES ? 0 : Math.min(Math.floor(cores / 2), MAX_DEFAULT_THREADS);
}
