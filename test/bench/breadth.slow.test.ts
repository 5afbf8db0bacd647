import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { titleOf } from '../../bench/breadth/row.js';
import { ROWS } from '../../bench/breadth/rows.js';
import type { Figure } from '../../bench/figures/results.js';
import { isRealSince, REAL_ETCD } from '../support/real-programs.js';
import { tempDir } from '../support/temp-dir.js';

const RUN = fileURLToPath(new URL('../../bench/run.js', import.meta.url));

test.runIf(isRealSince(7))('every row of the workload breadth ends as expected', async () => {
  const directory = await tempDir();
  const json = join(directory, 'figures.json');
  const args = ['--only=breadth', '--size=1', '--etcd', REAL_ETCD, '--dir', directory];
  const run = spawnSync(process.execPath, [RUN, ...args, '--json', json], { encoding: 'utf8' });
  const problems = run.stderr.split('\n').filter((line) => !/ [\d.]+ s$/.test(line));
  expect(run.status, problems.join('\n')).toBe(0);
  const { figures }: { figures: Figure[] } = JSON.parse(readFileSync(json, 'utf8'));
  const rows = figures.filter(({ title }) => title.startsWith('mixed: '));
  expect(rows.map(({ title }) => title)).toEqual(ROWS.map((row) => `mixed: ${titleOf(row)}`));
  for (const { title, values } of rows) expect(values.ours, title).toBeGreaterThan(0);
  expect(readdirSync(directory)).toEqual(['figures.json']);
});
