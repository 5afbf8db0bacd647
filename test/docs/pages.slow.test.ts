import { expect, it } from 'vitest';
import { manualPages } from './markdown.js';
import { PAGE_TIMEOUT_MILLIS, runBlocks, runPage } from './run-blocks.js';
import { parseBlocks, shellBlocks } from './shell-blocks.js';

/** Pages whose blocks are not written to be run yet. */
const OTHERS =
  /^README|\/(audit-log|backups|buckets|contributing|json-api|operating|performance|proxies|sources|testing)\.md/;

const pages = manualPages()
  .filter((page) => !OTHERS.test(page))
  .filter((page) => shellBlocks(page).some(({ mark }) => mark === undefined));

it.each(pages)(
  'the commands of %s succeed and print what it shows',
  (page) => expect(runPage(page)).resolves.toBeTypeOf('string'),
  PAGE_TIMEOUT_MILLIS,
);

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
