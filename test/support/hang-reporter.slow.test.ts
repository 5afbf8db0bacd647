import { readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { execa } from 'execa';
import { expect, it } from 'vitest';
import { PATIENCE_MILLIS } from './patience.js';
import { tempDir } from './temp-dir.js';
import { until } from './until.js';

/** Runs Vitest on some files, one after the other. */
async function runFiles(files: Readonly<Record<string, string>>, deadlineMillis: number) {
  const cwd = await tempDir();
  const config = `
    import { HangReporter } from ${JSON.stringify(resolve('test/support/hang-reporter.ts'))};
    const reporters = ['default', new HangReporter(${deadlineMillis})];
    export default { test: { globals: true, maxWorkers: 1, testTimeout: 0, reporters } };`;
  await writeFile(join(cwd, 'vitest.config.mjs'), config);
  for (const [name, code] of Object.entries(files)) await writeFile(join(cwd, name), code);
  const argv = [resolve('node_modules/vitest/vitest.mjs'), 'run'];
  const options = { cwd, env: { NO_COLOR: '1' }, reject: false, timeout: PATIENCE_MILLIS };
  return execa(process.execPath, argv, options);
}

const HANGS = 'a.test.mjs has not ended in 5 s';

it.skipIf(process.platform !== 'linux')(
  'a blocked worker ends the run, which names the test and stops the program that it waits for',
  async () => {
    const code = `
      import { execFileSync } from 'node:child_process';
      import { setTimeout as sleep } from 'node:timers/promises';
      it('returns', () => {});
      it('never returns', () => sleep(500).then(() => execFileSync('sleep', ['3600'])));`;
    const { exitCode, stderr } = await runFiles({ 'a.test.mjs': code }, 5000);
    expect([exitCode, stderr]).toEqual([1, expect.stringContaining(HANGS)]);
    expect(stderr.match(/^Last known test: .*/gm)).toEqual(['Last known test: never returns']);
    const [, id] = /^ *(\d+) .*sleep 3600$/m.exec(stderr) ?? [];
    expect(id, stderr).toBeDefined();
    // The command line of a process is empty from its end until it is reaped.
    const commandLine = () => readFile(`/proc/${id}/cmdline`, 'utf8').catch(() => '');
    await until('the program has ended', async () => (await commandLine()) === '');
  },
);

it('so does a file that hangs before its first test', async () => {
  const { exitCode, stderr } = await runFiles(
    { 'a.test.mjs': 'await new Promise(() => {});' },
    5000,
  );
  expect([exitCode, stderr]).toEqual([1, expect.stringContaining(HANGS)]);
});

it('files that only together outlast the deadline pass', async () => {
  const code = `it('waits', () => new Promise((resolve) => setTimeout(resolve, 1500)));`;
  const files = Object.fromEntries([...'abcd'].map((name) => [`${name}.test.mjs`, code]));
  const { exitCode, stdout, stderr } = await runFiles(files, 5000);
  expect([exitCode, stderr]).toEqual([0, '']);
  expect(stdout).toMatch(/Test Files +4 passed/);
});
