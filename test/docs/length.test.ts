import { expect, it } from 'vitest';
import { manualPages, readDocument } from './markdown.js';

const MAX_WORDS_OF_ONE = 3000;
const MAX_WORDS_OF_ALL = 25_000;
const OTHER_PAGES = ['ARCHITECTURE', 'compatibility', 'contributing', 'glossary', 'performance'];

/** Any other page directly in `docs/` counts as a guide. */
const GUIDES = manualPages().filter(
  (page) => /^docs\/[^/]+$/.test(page) && !OTHER_PAGES.some((name) => page === `docs/${name}.md`),
);

/** Counts like `wc -w`, so commands, comments and the bars of tables count too. */
const wordsOf = (page: string): number => readDocument(page).match(/\S+/g)?.length ?? 0;

it.each(GUIDES)('%s is short', (page) => {
  expect(wordsOf(page)).toBeLessThanOrEqual(MAX_WORDS_OF_ONE);
});

it('the guides together are short', () => {
  expect(GUIDES.length).toBeGreaterThanOrEqual(10);
  expect(GUIDES.reduce((sum, page) => sum + wordsOf(page), 0)).toBeLessThanOrEqual(
    MAX_WORDS_OF_ALL,
  );
});
