import { expect, it } from 'vitest';
import { MemoryFs } from '../../../../src/base/platform/files/memory-fs.js';
import { missingDirectories } from '../../../../src/base/platform/files/paths.js';

it('lists the missing directories, also if the root is missing as an unknown drive is', async () => {
  const fs = new MemoryFs();
  expect(await missingDirectories(fs, '/a/b')).toEqual(['/a/b', '/a']);
  fs.stat = async () => undefined;
  expect(await missingDirectories(fs, '/a/b')).toEqual(['/a/b', '/a', '/']);
});
