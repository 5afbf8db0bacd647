import { describe, expect, it } from 'vitest';
import type { CommandNode } from '../../../src/cli/args/command-tree.js';
import { COMMANDS_BY_TASK } from '../../../src/cli/catalog/commands-by-task.js';
import { readManifest } from '../../../src/cli/catalog/manifest.js';
import { optionsPage, ownHelpPage } from '../../../src/cli/catalog/own-help.js';
import { programTree } from '../../../src/cli/catalog/program-tree.js';
import { runBinary } from '../../support/run-binary.js';

const commands = readManifest(new URL('../../../oclif.manifest.json', import.meta.url));
const root = programTree('etcdkit', commands);
const SCREEN_ROWS = 24;

function pathsBelow(path: CommandNode[]): CommandNode[][] {
  const children = [...(path.at(-1)?.children.values() ?? [])];
  return [path, ...children.flatMap((child) => pathsBelow([...path, child]))];
}

const PAGES = pathsBelow([root]).map((path) => ({
  name: path.map(({ name }) => name).join(' '),
  page: (width: number) =>
    ownHelpPage({ path, node: path.at(-1) ?? root, argv: [] }, commands, width),
}));
const pageOf = async (name: string) =>
  (await PAGES.find((each) => each.name === name)?.page(80)) ?? '';
const wordsOf = (text: string) => text.split(/\s+/).filter((word) => !['\\', '#'].includes(word));

describe('the help of etcdkit', () => {
  it.each([
    // overview.interop.test.ts has the page of the program.
    ...PAGES.slice(1),
    { name: 'the global flags', page: async (width: number) => optionsPage(width) },
  ])(
    'fits 80 columns with whole words, and begins with a sentence and an example: $name',
    async ({ page }) => {
      const lines = (await page(80)).split('\n');
      expect(lines.filter((line) => line.length > 80)).toEqual([]);
      expect(wordsOf(lines.join('\n'))).toEqual(wordsOf(await page(1000)));
      expect(lines.slice(0, SCREEN_ROWS).join('\n')).toMatch(
        /^.+(\n.+)?[.:]\n\nExamples:\n( {2}.*\n)* {2}.*etcdkit /,
      );
    },
  );

  it('follows the width of the terminal', async () => {
    const environment = { COLUMNS: '60' };
    const page = (await runBinary('etcdkit', ['get', '--help'], { environment })).stdout.toString();
    const longest = Math.max(...page.split('\n').map((line) => line.length));
    expect(longest).toBeGreaterThan(50);
    expect(longest).toBeLessThanOrEqual(60);
  });

  it('lists each command once with --all', async () => {
    const page = `${(await runBinary('etcdkit', ['help', '--all'])).stdout}`;
    const listed = [...page.matchAll(/^ {2}(\S+) {2}/gm)].map(([, name]) => name);
    expect(listed.sort()).toEqual([...root.children.keys()].sort());
    expect(listed).toEqual(expect.arrayContaining(Object.values(COMMANDS_BY_TASK).flat()));
    expect(page.split('\n').filter((line) => line.length > 80)).toEqual([]);
  });

  it('groups many flags, the usual ones first', async () => {
    expect(await pageOf('etcdkit revert')).toMatch(
      /\nFlags:\n.*--since.*\nKubernetes:\n.*--encryption-provider-config.*\nSources:\n.*--from.*\nMore flags:\n/s,
    );
  });

  it('shows -w with the formats of the command, and only where it has any', async () => {
    expect(await pageOf('etcdkit member list')).toMatch(/-w, --write-out [^-]*table/);
    expect(await pageOf('etcdkit revert')).toMatch(/-w, --write-out .*simple, json/);
    expect(await pageOf('etcdkit completion')).not.toContain('--write-out');
  });

  it('of the server is such a page too', async () => {
    const { stdout, exitCode } = await runBinary('etcdkit', ['serve', '--help']);
    expect([stdout.toString(), exitCode]).toEqual([await pageOf('etcdkit serve'), 0]);
  });
});
