import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, inject, it } from 'vitest';
import { tempDir } from '../support/temp-dir.js';
import { ROOT, readDocument } from './markdown.js';

const EXAMPLES = ['README.md', 'docs/testing.md', 'docs/reference/client.md'].flatMap((page) =>
  [...readDocument(page).matchAll(/```js\n([\s\S]*?)```/g)].map(
    ([, code = ''], at) => [`${page} ${at + 1}`, code] as const,
  ),
);

it('the examples are found', () => expect(EXAMPLES.length).toBeGreaterThan(4));

it.each(EXAMPLES)('the example %s runs and prints something', async (_name, code) => {
  expect(inject('buildFailure')).toBe('');
  const project = await tempDir();
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(ROOT, join(project, 'node_modules/etcdkit'));
  writeFileSync(join(project, 'example.mjs'), code);
  const { stdout } = await execa(process.execPath, ['example.mjs'], { cwd: project });
  expect(stdout).not.toBe('');
});

it('the examples have no type errors in a strict TypeScript project', async () => {
  const project = await tempDir();
  mkdirSync(join(project, 'node_modules'));
  symlinkSync(ROOT, join(project, 'node_modules/etcdkit'));
  symlinkSync(join(ROOT, 'node_modules/@types'), join(project, 'node_modules/@types'));
  const files = EXAMPLES.map(([, code], at) => {
    writeFileSync(join(project, `example${at}.mts`), code);
    return `example${at}.mts`;
  });
  const options = ['--strict', '--noEmit', '--skipLibCheck', '--module', 'nodenext'];
  const tsc = [join(ROOT, 'node_modules/typescript/bin/tsc'), ...options, '--types', 'node'];
  await execa(process.execPath, [...tsc, ...files], { cwd: project });
});
