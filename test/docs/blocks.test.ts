import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { manualPages, ROOT, readDocument } from './markdown.js';
import { type Block, isShell, missingLine, parseBlocks } from './shell-blocks.js';

/** The languages of blocks that hold no commands. */
const OTHER_LANGUAGES =
  'crontab csv dockerfile go ini js json jsonl python text toml ts yaml'.split(' ');
const NEEDS = /\b(cluster|cloud|root|container|network)\b/;
const COMMAND_LINE = /^(\$ |(etcdkit|etcdctl|etcdutl|npm|npx|curl|kubectl|helm) [a-z-]+( |$))/;
/** One line that is not complete, and so cannot be run. */
const SYNOPSIS = /^etcdkit .* \.\.\.\n$/;

/** Says why no test would notice if the commands of a block stopped working. */
function problemOf(page: string, block: Block): string | undefined {
  const { language, text, mark } = block;
  if (!isShell(block)) {
    if (!OTHER_LANGUAGES.includes(language)) return 'use sh, console or text as the language';
    if (SYNOPSIS.test(text)) return undefined;
    return COMMAND_LINE.test(text) ? 'commands belong into a sh or console block' : undefined;
  }
  // test/e2e/recipes/recipes.test.ts finds its blocks on any page.
  if (mark === undefined || mark.kind === 'recipe') return undefined;
  if (mark.kind === 'needs') return NEEDS.test(mark.text) ? undefined : `the mark lacks ${NEEDS}`;
  const test = existsSync(`${ROOT}/${mark.text}`) ? readDocument(mark.text) : '';
  return test.includes(page) ? undefined : `${mark.text} does not read this page`;
}

function problemsOf(page: string, markdown: string): string[] {
  return parseBlocks(page, markdown).flatMap((block) => {
    const problem = problemOf(page, block);
    return problem === undefined ? [] : [`${block.place}: ${problem}`];
  });
}

it.each(manualPages())('each block of commands in %s is run or marked', (page) => {
  expect(problemsOf(page, readDocument(page))).toEqual([]);
});

it.each([
  '```\netcdkit get a\n```',
  '```bash\netcdkit get a\n```',
  '```text\n$ etcdkit get a\n```',
  '  ```text\n  etcdkit get a\n  ```',
  '<!-- needs: time -->\n```sh\netcdkit get a\n```',
  '<!-- tested by: test/projects.ts -->\n```sh\netcdkit get a\n```',
])('%j is neither run nor marked', (markdown) => {
  expect(problemsOf('docs/page.md', markdown)).toHaveLength(1);
});

describe('the output that a page shows', () => {
  it('may have other numbers, ids and widths, and may leave out lines', () => {
    const shown = ['8e9e05c52164694d  34 MB', 'took ... in all'];
    expect(missingLine(shown, 'cdf818194e3a8c32 1.5 kB\nmore\ntook long in all\n')).toBe(undefined);
  });

  it('must have the same order', () => {
    expect(missingLine(['one', 'two'], 'two\none\n')).toBe('two');
  });
});
