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

/** The releases that `scripts/record-release.js` has recorded, the oldest first. */
export const RECORDED_RELEASES: readonly string[] = [
  '49d086c7',
  '4cc9200d',
  'ff49025a',
  'c77abb3e',
  'd5539fe8',
  'e78380e0',
];
