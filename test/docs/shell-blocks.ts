import { readDocument } from './markdown.js';

/** A fenced block of a page, or a `<!-- setup` comment, whose language is `setup`. */
export interface Block {
  /** The page and the line at which the block starts. */
  readonly place: string;
  /** The nearest heading above the block. */
  readonly heading: string;
  readonly language: string;
  readonly text: string;
  /** The comment on the line before the block, which says why the test of the pages skips it. */
  readonly mark?: { readonly kind: (typeof MARKS)[number]; readonly text: string };
}

const MARKS = ['needs', 'tested by', 'recipe'] as const;
const SHELL_LANGUAGES = ['sh', 'console', 'setup'];

/** Finds the blocks of a Markdown text. */
export function parseBlocks(page: string, markdown: string): Block[] {
  const lines = markdown.split('\n');
  const blocks: Block[] = [];
  let heading = '';
  for (let at = 0; at < lines.length; at++) {
    const line = lines[at] ?? '';
    heading = /^#+ (.*)$/.exec(line)?.[1] ?? heading;
    const [, indent, fence, language = 'setup'] =
      /^( *)(?:(`{3,})(\S*)|<!-- setup)$/.exec(line) ?? [];
    if (indent === undefined) continue;
    const place = `${page}:${at + 1}`;
    const end = lines.indexOf(indent + (fence ?? '-->'), at + 1);
    if (end < 0) throw new Error(`${place}: the block does not end`);
    const text = lines.slice(at + 1, end).map((inner) => `${inner.slice(indent.length)}\n`);
    blocks.push({ place, heading, language, text: text.join(''), ...markOf(lines[at - 1] ?? '') });
    at = end;
  }
  return blocks;
}

function markOf(line: string): Pick<Block, 'mark'> {
  const [, name, text = ''] = /^ *<!-- ([a-z ]+): (.*) -->$/.exec(line) ?? [];
  const kind = MARKS.find((known) => known === name);
  return kind === undefined ? {} : { mark: { kind, text } };
}

export const isShell = (block: Block): boolean => SHELL_LANGUAGES.includes(block.language);

/** Returns the blocks of commands in a page, or those directly under one of its headings. */
export function shellBlocks(page: string, heading?: string): Block[] {
  const blocks = parseBlocks(page, readDocument(page)).filter(isShell);
  if (heading === undefined) return blocks;
  const below = blocks.filter((block) => block.heading === heading);
  if (below.length === 0) throw new Error(`${page} has no commands under "${heading}"`);
  return below;
}

/** Returns the blocks of a page that run on this machine without a special fixture. */
export function unmarkedBlocks(page: string): Block[] {
  return shellBlocks(page).filter(({ mark }) => mark === undefined);
}

/** Commands, and the output that the page shows for them. */
export interface Step {
  readonly place: string;
  readonly commands: string;
  readonly shown: readonly string[];
}

/** Splits a `console` block into its commands. Any other block is one step without output. */
export function stepsOf({ place, language, text }: Block): Step[] {
  if (language !== 'console') return [{ place, commands: text, shown: [] }];
  if (!text.startsWith('$ ')) throw new Error(`${place}: a console block starts with "$ "`);
  return text
    .split(/^\$ /m)
    .slice(1)
    .map((part) => {
      const end = part.search(/(?<!\\)\n/) + 1;
      return { place, commands: part.slice(0, end), shown: part.slice(end).split('\n') };
    });
}

/** Removes what differs between runs: ids, numbers with their units, and the width of columns. */
function withoutVariation(line: string): string {
  // A small number on a line of its own is an exit code or a count.
  if (/^\d{1,3}$/.test(line)) return `<${line}>`;
  return line
    .replace(/\b[0-9a-f]{12,}\b/g, '0')
    .replace(/\d+([.,]\d+)*( ?([kKMG]i?)?B\b| ?[nµm]?s\b)?/g, '0')
    .replace(/([-─\s])\1+/g, '$1')
    .replace(/\s+/g, ' ')
    .trim();
}

/** Returns the first line that a page shows and that the output lacks. `...` matches anything. */
export function missingLine(shown: readonly string[], output: string): string | undefined {
  const printed = output.split('\n').map(withoutVariation).join('\n');
  let position = 0;
  for (const line of shown) {
    for (const part of line.split('...').map(withoutVariation)) {
      const found = printed.indexOf(part, position);
      if (found < 0) return line;
      position = found + part.length;
    }
  }
  return undefined;
}
