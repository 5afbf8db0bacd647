import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { tempDir } from '../support/temp-dir.js';
import { runBlocks } from './run-blocks.js';
import { shellBlocks } from './shell-blocks.js';

it.skipIf(!hasRealEtcd)('the examples of the README print the same with a real etcd', async () => {
  const etcd = await startRealEtcd();
  onTestFinished(() => etcd.stop());
  const cwd = await tempDir();
  await symlink(etcd.dataDir, join(cwd, 'default.etcd'));
  // etcd keeps no times, and this member has another name.
  const blocks = shellBlocks('README.md', 'Four uses').map((block) => ({
    ...block,
    text: block.text
      .replace(/^[\d-]+, UTC\n|^\d\d:\d\d:\d\d +/gm, '')
      .replace('member default', 'member real'),
  }));
  expect(await runBlocks(blocks, { cwd, endpoint: etcd.endpoint })).toContain(
    '1 key was taken back',
  );
});
