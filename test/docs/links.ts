import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT, readDocument } from './markdown.js';

const withoutBlocks = (markdown: string): string => markdown.replace(/^ *```.*?^ *```/gms, '');

/** Returns the anchors that GitHub gives to the headings of a page. */
function anchorsOf(markdown: string): string[] {
  const counts = new Map<string, number>();
  return [...withoutBlocks(markdown).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) => {
    const text = heading.toLowerCase().replace(/\]\(.*?\)/g, '');
    const anchor = text.replace(/[^\p{L}\p{N}_ -]/gu, '').replaceAll(' ', '-');
    const count = counts.get(anchor) ?? 0;
    counts.set(anchor, count + 1);
    return count === 0 ? anchor : `${anchor}-${count}`;
  });
}

/** Returns the targets of the links within the repository, by their paths from its root. */
export function linksOf(page: string, markdown = readDocument(page)): string[] {
  const text = withoutBlocks(markdown).replace(/`[^`\n]*`/g, '');
  return [...text.matchAll(/\]\(([^):\s]+)\)/g)].map(([, target = '']) =>
    target.startsWith('#') ? page + target : join(dirname(page), target),
  );
}

/** @param root the repository, or an unpacked package */
export function isBroken(link: string, root = ROOT): boolean {
  const [path = '', anchor] = link.split('#');
  if (!existsSync(join(root, path))) return true;
  return (
    anchor !== undefined && !anchorsOf(readFileSync(join(root, path), 'utf8')).includes(anchor)
  );
}
