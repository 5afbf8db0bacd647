import { join } from 'node:path';

/**
 * The directory with the data directories, snapshots and responses that were recorded from real
 * etcd servers. `test/fixtures/README.md` describes them.
 */
export const FIXTURES: string = join(import.meta.dirname, '../fixtures');

/** Returns the path of a recorded file, such as `v3.5.30.snapshot.db.gz`. */
export function fixturePath(name: string): string {
  return join(FIXTURES, name);
}
