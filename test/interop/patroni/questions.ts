import { expect } from 'vitest';
import History from '../../../src/commands/history.js';
import { screen } from '../../commands/wal-view/support.js';
import { shellBlocks, stepsOf } from '../../docs/shell-blocks.js';
import { fixturePath } from '../../support/fixtures.js';

/** The data directory of the etcd on which `failover.test.ts` has staged its failover. */
export const RECORDING = fixturePath('patroni.data-dir.tar.gz');

/** Returns the words of a line, without the revision and the ids, which differ between runs. */
const stable = (line: string): string =>
  line
    .replace(/^ *\d+ /, '')
    .replace(/\b[0-9a-f]{16}\b/g, 'ID')
    .replace(/ +/g, ' ')
    .trim();

/** Checks that the guide's commands print what it shows, each on one screen. Returns the screens. */
export async function followGuide(archive: string): Promise<string[]> {
  const screens: string[] = [];
  const steps = shellBlocks('docs/debugging.md', 'Explain a failover').flatMap(stepsOf);
  for (const { commands, shown } of steps) {
    const [, name, ...words] = commands.trim().split(' ');
    expect(name).toBe('history');
    const text = await screen(History, ...words.with(words.indexOf('--from') + 1, archive));
    const lines = text.trimEnd().split('\n');
    expect(lines.slice(0, -1).map(stable)).toEqual(shown.filter(Boolean).map(stable));
    screens.push(text);
  }
  expect(screens).toHaveLength(2);
  return screens;
}
