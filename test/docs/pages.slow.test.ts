import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { manualPages } from './markdown.js';
import { runBlocks, runPage } from './run-blocks.js';
import { parseBlocks, unmarkedBlocks } from './shell-blocks.js';

/** test/e2e/readme.smoke.test.ts runs these pages, as a part of `npm test`. */
const FIRST_PAGES = ['README.md', 'docs/getting-started.md'];
/** The programs that pages use and that this machine lacks. CI has them all. */
const MISSING = ['age-keygen', 'jq'].filter(
  (program) => process.env.CI !== 'true' && spawnSync(program, ['--version']).error !== undefined,
);

for (const page of manualPages().filter((page) => !FIRST_PAGES.includes(page))) {
  const blocks = unmarkedBlocks(page);
  if (blocks.length === 0) continue;
  it.skipIf(MISSING.some((program) => blocks.some(({ text }) => text.includes(`${program} `))))(
    `the commands of ${page} succeed and print what it shows`,
    () => expect(runPage(page)).resolves.toBeTypeOf('string'),
  );
}

it.each([
  [
    'a command that fails',
    '```sh\ntrue\n```\n```sh\nfalse\ntrue\n```',
    /^a.md:4 ends with exit code 1/,
  ],
  ['a failure in a pipe', '```sh\nfalse | cat\n```', /^a.md:1 ends with exit code 1/],
  ['an early exit', '```sh\nexit\n```\n```sh\ntrue\n```', /^a.md:1 ends with exit code 0/],
  ['other output', '```console\n$ echo 5 keys\n7 leases\n```', /^a.md:1 lacks "7 leases"/],
  ['another exit code', '```console\n$ false; echo $?\n2\n```', /^a.md:1 lacks "2"/],
])('a page with %s fails', async (_fault, markdown, message) => {
  await expect(runBlocks(parseBlocks('a.md', markdown))).rejects.toThrow(message);
});
