import { statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { LMDB_FILE_NAME, LmdbBackend } from '../../../src/storage/backend/lmdb.js';
import { tempDir } from '../../support/temp-dir.js';

it('only the owner can read the database after a defragmentation', async () => {
  const directory = await tempDir();
  const backend = await LmdbBackend.open({ directory, clock: nodeClock });
  await backend.defragment().finally(() => backend.close());
  expect(statSync(join(directory, LMDB_FILE_NAME)).mode & 0o777).toBe(0o600);
});
