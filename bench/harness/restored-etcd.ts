import { shellWord } from '../../src/base/shell-word.js';
import type { BenchParts } from './parts.js';
import type { ServerProcess } from './server-process.js';
import type { Shell, ShellRun } from './shell.js';

/** What it took until etcd answered. */
export type Opening = Pick<ShellRun, 'seconds' | 'cpuSeconds' | 'peak'>;

/**
 * Reads a snapshot as one does without etcdkit: restores it with etcdutl, and starts a real etcd on
 * the result for as long as `use` runs.
 */
export async function withRestoredEtcd<Result>(
  parts: BenchParts,
  shell: Shell,
  snapshot: string,
  use: (server: ServerProcess, opening: Opening) => Promise<Result>,
): Promise<Result> {
  const server = await parts.create('etcd', 'restored');
  try {
    const restore = await shell.succeed(
      `etcdutl snapshot restore ${snapshot} --data-dir ${shellWord(server.dataDirectory)}`,
    );
    const seconds = restore.seconds + (await server.start());
    const cpuSeconds = restore.cpuSeconds + server.cpuSeconds();
    const peak = Math.max(restore.peak, server.memory().peak);
    return await use(server, { seconds, cpuSeconds, peak });
  } finally {
    await server.kill();
    await parts.end(server);
  }
}
