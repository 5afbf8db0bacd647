import { expect, it } from 'vitest';
import { sourceFiles } from './sources.js';

it('no module exports a variable, because the build gives other files a copy of its value', () => {
  const exporting = sourceFiles().filter(({ code }) => /^export (let|var) /m.test(code));
  expect(exporting.map(({ path }) => path)).toEqual([]);
});
