import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { manualPages, ROOT, readDocument } from './markdown.js';

const tracked = execFileSync('git', ['ls-files', '*.md'], { cwd: ROOT, encoding: 'utf8' })
  .split('\n')
  .filter((path) => path !== '' && existsSync(join(ROOT, path)));

const withoutBlocks = (markdown: string): string => markdown.replace(/^ *```.*?^ *```/gms, '');

/** Returns the anchors that GitHub gives to the headings of a page. */
function anchorsOf(page: string): string[] {
  const counts = new Map<string, number>();
  return [...withoutBlocks(readDocument(page)).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) => {
    const text = heading.toLowerCase().replace(/\]\(.*?\)/g, '');
    const anchor = text.replace(/[^\p{L}\p{N}_ -]/gu, '').replaceAll(' ', '-');
    const count = counts.get(anchor) ?? 0;
    counts.set(anchor, count + 1);
    return count === 0 ? anchor : `${anchor}-${count}`;
  });
}

/** Returns the targets of the links within the repository, by their paths from its root. */
function linksOf(page: string, markdown = readDocument(page)): string[] {
  const text = withoutBlocks(markdown).replace(/`[^`\n]*`/g, '');
  return [...text.matchAll(/\]\(([^):\s]+)\)/g)].map(([, target = '']) =>
    target.startsWith('#') ? page + target : join(dirname(page), target),
  );
}

function isBroken(link: string): boolean {
  const [path = '', anchor] = link.split('#');
  if (!existsSync(join(ROOT, path))) return true;
  return anchor !== undefined && !anchorsOf(path).includes(anchor);
}

it.each([...new Set([...tracked, ...manualPages()])])(
  'the links of %s lead to existing files and headings',
  (page) => expect(linksOf(page).filter(isBroken)).toEqual([]),
);

it('finds broken links and anchors', () => {
  const markdown = '[a](none.md) [b](#none) [c](../README.md#none) [d](#restoring) [e](top.md)';
  expect(linksOf('docs/backups.md', markdown).filter(isBroken)).toEqual([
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
