import { nameProcess } from '../../base/platform/process/process-name.js';
import { tuneRuntime } from '../../base/platform/process/tune-runtime.js';
import type { ProgramName } from '../catalog/programs.js';
import { exitAs, processServeHost } from './serve-host.js';

/**
 * Runs a server until it stops, then ends the process. The build bundles this function and the
 * server as `dist/cli/server.cjs`.
 */
export async function serveAndExit(argv: readonly string[], program: ProgramName): Promise<never> {
  nameProcess('etcd');
  await tuneRuntime();
  const { runServe } = await import('../../server/serve.js');
  return exitAs(await runServe(argv, processServeHost(program)));
}
