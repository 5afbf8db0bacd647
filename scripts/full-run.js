/**
 * Runs all tests, with a new seed, more random cases, whole tables and every release of etcd, and
 * tours the package on other platforms. It is meant to find new faults, while `.ci/run` always tries
 * the same cases.
 *
 *   npm run test:full                        everything
 *   npm run test:full -- test/tools/backup   one area; all arguments go to Vitest
 *   npm run test:full -- --shard=2/4         one part; the first also has the linter and the tours
 *
 * ETCDKIT_SEED repeats a run.
 */
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { globSync } from 'tinyglobby';
import { parseCLI } from 'vitest/node';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
/** Tests count upwards from the seed, and multiply it. */
const MAX_SEED = 1_000_000;
/** Any scale above 1 also selects the whole tables (`test/support/scale.ts`). */
const SCALE = '3';
const TOURED = ['node', 'node-oldest'];

const seed = process.env.ETCDKIT_SEED || String(randomInt(2, MAX_SEED));
if (!/^\d+$/.test(seed) || Number(seed) > MAX_SEED) {
  refuse(`ETCDKIT_SEED must be a whole number up to ${MAX_SEED}`);
}
const args = process.argv.slice(2);
const { filter: areas, options } = parseCLI(['vitest', 'run', ...args]);
// The parser has printed the help.
if (options.help) process.exit(0);
// Vitest would pass with a mistyped area, as long as another one has tests.
const mistyped = areas.filter((area) => !hasTests(area));
if (mistyped.length > 0) refuse(`no test file matches ${mistyped.join(', ')}`);

const tests = ['node', 'node_modules/vitest/vitest.mjs', 'run', ...args];
const { project, testNamePattern, shard = '1/1' } = options;
const isSelection = areas.length > 0 || project !== undefined || testNamePattern !== undefined;
const isWholeOrFirstPart = !isSelection && String(shard).startsWith('1/');
const steps = isWholeOrFirstPart
  ? [['npm', 'run', 'lint'], ['npm', 'run', 'types'], tests, ['node', 'scripts/tour.js', ...TOURED]]
  : [tests];

const howToRepeat = `Seed ${seed}. To repeat a test: ETCDKIT_SEED=${seed} npm run test:full -- FILE`;
console.log(howToRepeat);
const failed = steps.filter((step) => !passes(step));
for (const step of failed) console.error(`Failed: ${step.join(' ')}`);
console.log(howToRepeat);
process.exitCode = failed.length === 0 ? 0 : 1;

function refuse(reason) {
  console.error(`test:full: ${reason}`);
  process.exit(2);
}

/** As in Vitest, an area is a path or any part of one, and may end with a line number. */
function hasTests(area) {
  const part = area.replace(/:\d+$/, '');
  return globSync('test/**/*.test.ts', { cwd: ROOT }).some(
    (file) =>
      file.includes(part.toLowerCase()) || resolve(ROOT, file).startsWith(resolve(ROOT, part)),
  );
}

function passes([command, ...words]) {
  const { status, error } = spawnSync(command, words, {
    cwd: ROOT,
    env: { ...process.env, ETCDKIT_SCALE: process.env.ETCDKIT_SCALE || SCALE, ETCDKIT_SEED: seed },
    stdio: 'inherit',
  });
  if (error !== undefined) throw error;
  return status === 0;
}
