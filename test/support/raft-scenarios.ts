import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

/** The directory of the Go module, or an empty string if Go has not downloaded it. */
let module = process.env.ETCDKIT_RAFT_MODULE;

/**
 * Returns the folder of some scenarios of etcd's Raft library, or undefined if they are not on this
 * machine. Their suites are then skipped. If `ETCDKIT_RAFT_MODULE` is set, they never are.
 */
export function raftScenarios(kind: 'interaction' | 'quorum' | 'confchange'): string | undefined {
  module ??= downloadedModule();
  return module === '' ? undefined : join(module, kind === 'interaction' ? '' : kind, 'testdata');
}

/** Finds the module with which etcd-releases/build has built etcd 3.7, without any download. */
function downloadedModule(): string {
  const { stdout } = spawnSync('go', ['list', '-m', '-f', '{{.Dir}}', 'go.etcd.io/raft/v3'], {
    cwd: join(import.meta.dirname, 'etcd-releases/3.7'),
    env: { ...process.env, GOPROXY: 'off', GOTOOLCHAIN: 'local' },
    encoding: 'utf8',
  });
  return stdout?.trim() ?? '';
}
