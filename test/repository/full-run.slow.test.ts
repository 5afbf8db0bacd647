import { execa } from 'execa';
import { expect, it } from 'vitest';

const AREA = './test/repository/mutation-areas';

function fullRun(seed: string, ...args: string[]) {
  const env = { ETCDKIT_SEED: seed, NO_COLOR: '1' };
  return execa(process.execPath, ['scripts/full-run.js', ...args], { env, reject: false });
}

it('the full run takes an area and flags of Vitest, and prints its seed', async () => {
  const { exitCode, stdout, stderr } = await fullRun('7', '--project', 'unit', AREA);
  expect(exitCode, stderr).toBe(0);
  expect(stdout).toMatch(/Test Files +1 passed.*ETCDKIT_SEED=7 npm run test:full/s);
});

it('the full run refuses a mistyped area beside a right one', async () => {
  expect(await fullRun('7', AREA, 'test/tools/bakup')).toMatchObject({
    exitCode: 2,
    stderr: 'test:full: no test file matches test/tools/bakup',
  });
});

it('the full run starts nothing for --help', async () => {
  const { exitCode, stdout } = await fullRun('7', '--help');
  expect([exitCode, stdout]).toEqual([0, expect.stringContaining('--shard')]);
  expect(stdout).not.toContain('Seed 7');
});
