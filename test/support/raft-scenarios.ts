import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';

const { ETCDKIT_RAFT_MODULE } = process.env;

/**
 * Returns the folder of some scenarios of etcd's Raft library, or undefined if they are not on this
 * machine. Their suites are then skipped. If `ETCDKIT_RAFT_MODULE` is set, they never are.
 */
export function raftScenarios(kind: 'interaction' | 'quorum' | 'confchange'): string | undefined {
  if (ETCDKIT_RAFT_MODULE !== undefined) {
    return join(ETCDKIT_RAFT_MODULE, kind === 'interaction' ? '' : kind, 'testdata');
  }
  const copy = resolve(import.meta.dirname, '../../../shared/raft-testdata', kind);
  return existsSync(copy) ? copy : undefined;
}
