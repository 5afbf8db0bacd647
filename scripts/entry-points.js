/** The modules in src/ at which a program starts, apart from the commands. */

/** Programs that run in worker threads, started through `worker-program.ts`. */
export const WORKERS = [
  'src/server/audit/audit-worker.ts',
  'src/server/backup-worker.ts',
  'src/storage/snap/sha256-worker.ts',
  'src/server/threads/connection-worker.ts',
];

/** The modules in src/ that make up the library. */
export const LIBRARY = ['index', 'testing', 'tools'];
