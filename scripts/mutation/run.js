/**
 * Plants a seeded sample of faults, one at a time, and lists those that the tests do not notice.
 *
 *     npm run mutate -- [--seed N] [--count N] [--only NAME,...] [AREA...]
 *
 * The areas are in areas.js. --only tries the named mutants again. A time-out counts only if it
 * recurs after the tests have passed without the mutant.
 *
 * Stryker makes the mutants. Its own runner is not used, because that forces Vitest into threads,
 * and does not see the programs that tests start. The work is done in a copy of the checkout.
 */
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { execa, execaSync } from 'execa';
import { AREAS, filesOf } from './areas.js';
import { instrument, sampleOf } from './mutants.js';

/** A mutant hangs if its tests take this many times as long as without it, and this much more. */
const HANG_FACTOR = 4;
const HANG_SECONDS = 60;
/** Files that take less run by themselves first, so that a hang in them is noticed soon. */
const QUICK_SECONDS = 3;
/** Failures that a busy machine can cause too. */
const TIME_OUT = /timed out|deadline ?exceeded|did not succeed in|waited in vain/i;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '50' },
    only: { type: 'string' },
  },
});
const areas = positionals.length > 0 ? positionals : Object.keys(AREAS);
if (!areas.every((name) => name in AREAS)) throw new Error(`the areas are ${Object.keys(AREAS)}`);

const directory = fs.mkdtempSync(join(tmpdir(), 'mutants-'));
// Some tests run the program as another user.
fs.chmodSync(directory, 0o755);
const copy = join(directory, 'etcdkit');
const paths = { active: join(directory, 'active'), reached: join(directory, 'reached') };
let running;
process.on('exit', () => {
  stopTests();
  fs.rmSync(directory, { recursive: true, force: true });
});
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

for (const name of areas) await mutate(name, AREAS[name]);

async function mutate(area, { sources, tests }) {
  const { files, mutants } = await instrument(filesOf(sources), paths);
  const sample = values.only
    ? mutants.filter(({ name }) => values.only.split(',').includes(name))
    : sampleOf(mutants, values.seed, Number(values.count));
  if (sample.length === 0) return;
  buildCopy(files);
  const traces = await traceTests(filesOf(tests).map((name) => join(copy, name)));
  let caught = 0;
  for (const mutant of sample) {
    const { verdict, test } = await judge(mutant, testsFor(mutant, mutants, traces));
    if (verdict === 'caught' || verdict === 'hangs') caught++;
    console.log(`${verdict} ${mutant.name} ${mutant.file}:${mutant.line}  ${mutant.change}`);
    if (test) console.log(`    ${test}`);
  }
  console.log(`${area}: caught ${caught} of ${sample.length}, drawn from ${mutants.length}`);
}

function buildCopy(changed) {
  fs.rmSync(copy, { recursive: true, force: true });
  fs.rmSync(paths.active, { force: true });
  const names = execaSync('git', ['ls-files', '-co', '--exclude-standard']).stdout.split('\n');
  for (const name of names.filter(fs.existsSync)) {
    fs.mkdirSync(dirname(join(copy, name)), { recursive: true });
    fs.copyFileSync(name, join(copy, name));
  }
  fs.symlinkSync(resolve('node_modules'), join(copy, 'node_modules'));
  for (const { name, content } of changed) fs.writeFileSync(join(copy, name), content);
  execaSync(process.execPath, ['scripts/build.js', '--no-types'], { cwd: copy });
}

/** Returns the mutants that each test file reaches, and its duration. */
async function traceTests(files) {
  fs.writeFileSync(paths.reached, '');
  fs.chmodSync(paths.reached, 0o666);
  const { failed, all } = await runTests(files, {
    env: { ETCDKIT_REACHED_MUTANTS: paths.reached },
  });
  if (failed) throw new Error(`the tests fail without a mutant:\n${all}`);
  const traces = [];
  const reached = [];
  for (const line of fs.readFileSync(paths.reached, 'utf8').trimEnd().split('\n')) {
    const { ids, ...test } = JSON.parse(line);
    if (ids === undefined) traces.push({ ...test, reached: new Set(reached.splice(0)) });
    else reached.push(...ids);
  }
  return traces;
}

/** Only the first user of a module reaches what it does when it is loaded, but all depend on that. */
function testsFor(mutant, mutants, traces) {
  const own = traces.filter(({ reached }) => reached.has(mutant.id));
  const ids = mutants.filter(({ file }) => file === mutant.file).map(({ id }) => id);
  const users = traces.filter(({ reached }) => ids.some((id) => reached.has(id)));
  return own.length === 1 && own[0] === users[0] ? users : own;
}

/** A time-out counts only if the tests pass without the mutant, and then fail with it again. */
async function judge({ id }, tests) {
  if (tests.length === 0) return { verdict: 'UNREACHED' };
  const isQuick = ({ seconds }) => seconds < QUICK_SECONDS;
  const first = await judgeBy(id, tests.filter(isQuick));
  return first.verdict === 'SURVIVED'
    ? judgeBy(
        id,
        tests.filter((test) => !isQuick(test)),
      )
    : first;
}

async function judgeBy(id, tests) {
  if (tests.length === 0) return { verdict: 'SURVIVED' };
  const files = tests.toSorted((a, b) => a.seconds - b.seconds).map(({ file }) => file);
  const first = await tryMutant(
    id,
    files,
    tests.reduce((sum, test) => sum + test.seconds, 0),
  );
  if (!first.isTimeOut) return first;
  fs.writeFileSync(paths.active, 'none');
  const started = process.uptime();
  const { failed } = await runTests(files, {});
  return failed ? { verdict: 'UNDECIDED' } : tryMutant(id, files, process.uptime() - started);
}

async function tryMutant(id, files, usualSeconds) {
  fs.writeFileSync(paths.active, id);
  const { failed, signal, all } = await runTests(files, {
    seconds: HANG_SECONDS + HANG_FACTOR * usualSeconds,
  });
  if (signal === 'SIGKILL') return { verdict: 'hangs', isTimeOut: true };
  if (!failed) return { verdict: 'SURVIVED' };
  const [, name = 'no test', error = ''] =
    /FAIL +(.*)\n(.*)/.exec(stripVTControlCharacters(all)) ?? [];
  return { verdict: 'caught', test: `${name}: ${error}`, isTimeOut: TIME_OUT.test(all) };
}

async function runTests(files, { env, seconds }) {
  const config = ['--root=.', '--config=scripts/mutation/vitest.config.js', '--bail=1'];
  running = execa(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', ...config], {
    cwd: copy,
    env: { ...env, ETCDKIT_MUTATION_TESTS: JSON.stringify(files) },
    all: true,
    detached: true,
    reject: false,
  });
  const timer = seconds && setTimeout(stopTests, seconds * 1000);
  running.nodeChildProcess.once('exit', stopTests);
  return await running.finally(() => clearTimeout(timer));
}

/** Also ends the servers that a failed test has left. */
function stopTests() {
  try {
    if (running !== undefined) process.kill(-running.pid, 'SIGKILL');
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
  running = undefined;
}
