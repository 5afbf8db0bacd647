import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { sourceFiles } from './sources.js';

it('no module exports a variable, because the build gives other files a copy of its value', () => {
  const paths = sourceFiles().map(({ path }) => path);
  const exporting = paths.filter((path) => /^export (let|var) /m.test(readFileSync(path, 'utf8')));
  expect(exporting).toEqual([]);
});
