import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { BackendDamageError } from '../../../src/storage/backend/backend.js';
import { explainCommit } from '../../../src/storage/backend/lmdb-writes.js';
import { tempDir } from '../../support/temp-dir.js';

it('takes a transaction that went bad on a working disk for damage, but no other failure', async () => {
  const path = join(await tempDir(), 'db.lmdb');
  writeFileSync(path, '');
  const explain = (code: number) =>
    explainCommit(nodeFs, path, new Error('x', { cause: { code } }));
  expect(await explain(-30782)).toBeInstanceOf(BackendDamageError);
  expect(await explain(-30792)).not.toBeInstanceOf(BackendDamageError);
});
