import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { isBroken, linksOf } from './links.js';
import { manualPages, ROOT } from './markdown.js';

const tracked = execFileSync('git', ['ls-files', '*.md'], { cwd: ROOT, encoding: 'utf8' })
  .split('\n')
  .filter((path) => path !== '' && existsSync(join(ROOT, path)));

it.each([...new Set([...tracked, ...manualPages()])])(
  'the links of %s lead to existing files and headings',
  (page) => expect(linksOf(page).filter((link) => isBroken(link))).toEqual([]),
);

it('finds broken links and anchors', () => {
  const markdown = '[a](none.md) [b](#none) [c](../README.md#none) [d](#stores) [e](moving.md)';
  expect(linksOf('docs/backups.md', markdown).filter((link) => isBroken(link))).toEqual([
    'docs/none.md',
    'docs/backups.md#none',
    'README.md#none',
  ]);
});

it('the README links to every page', () => {
  const linked = new Set(['README.md', ...linksOf('README.md').map((link) => link.split('#')[0])]);
  expect(manualPages().filter((page) => !linked.has(page))).toEqual([]);
});

it('a page links to every file that users copy', () => {
  const linked = new Set(manualPages().flatMap((page) => linksOf(page)));
  const files = readdirSync(join(ROOT, 'docs/examples')).map((name) => `docs/examples/${name}`);
  expect(files.filter((file) => !linked.has(file))).toEqual([]);
});
