import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { tempDir } from '../../support/temp-dir.js';

it.each(['etcdkit', 'etcd', 'etcdctl'])('%s says how to build a fresh clone', async (name) => {
  const clone = await tempDir();
  await cp('bin', join(clone, 'bin'), { recursive: true });
  const launcher = join(clone, `bin/${name}.js`);
  const { stderr, exitCode } = await execa(process.execPath, [launcher], { reject: false });
  expect(stderr).toMatch(/^Error: etcdkit is not built yet.*\n {2}npm ci$/);
  expect(exitCode).toBe(1);
});
