import { availableParallelism } from 'node:os';
import {
  configDefaults,
  defineConfig,
  type TestProjectConfiguration,
  type TestUserConfig,
} from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { type Level, levelOf } from './test/levels.js';
import { BUILT_TIERS, patternsOf, TIERS, type Tier } from './test/projects.js';
import { HangReporter } from './test/support/hang-reporter.js';
import { PATIENCE_MILLIS, TEST_MILLIS } from './test/support/patience.js';
import { IS_EXHAUSTIVE } from './test/support/scale.js';

const BUILD = 'test/support/build.ts';
const PREREQUISITES = 'test/support/prerequisites.ts';
/** The whole table of slow incidents would find the load of other tests as a further cause. */
const ON_IDLE_MACHINE = IS_EXHAUSTIVE ? ['test/interop/slowness/slowness.test.ts'] : [];

/** Starts when all tiers have finished. */
const IDLE_MACHINE_PROJECT: TestProjectConfiguration = {
  extends: true,
  test: {
    name: 'idle-machine',
    include: ON_IDLE_MACHINE,
    globalSetup: [BUILD, PREREQUISITES],
    sequence: { groupOrder: 1 },
  },
};

function project(name: Tier, level: Level): TestProjectConfiguration {
  const { include, exclude } = patternsOf(name);
  return {
    extends: true,
    test: {
      name,
      include,
      exclude: [...configDefaults.exclude, ...exclude, ...level.exclude, ...ON_IDLE_MACHINE],
      env: { ETCDKIT_SCALE: process.env.ETCDKIT_SCALE || String(level.scale) },
      globalSetup: BUILT_TIERS.includes(name) ? [BUILD, PREREQUISITES] : [PREREQUISITES],
    },
  };
}

function projectsOf(level: Level): TestProjectConfiguration[] {
  const projects = level.tiers.map((tier) => project(tier, level));
  return level.tiers === TIERS ? [...projects, IDLE_MACHINE_PROJECT] : projects;
}

/** A run of all tiers has no deadline for a file, because it may be long, or under a debugger. */
function reportersOf(level: Level): NonNullable<TestUserConfig['reporters']> {
  const watching = level.tiers === TIERS ? [] : [new HangReporter(TEST_MILLIS)];
  return [...configDefaults.reporters, ...watching];
}

/** Vitest starts large files first. These are small, but take minutes, and would end the run alone. */
const STARTED_FIRST = [
  'test/docs/pages.slow.test.ts',
  'test/tools/salvage/damaged-members.slow.test.ts',
];

/**
 * Runs the projects in the order of {@link TIERS}, which puts the shortest tests last. This
 * keeps cores from sitting idle at the end of the run while one long test finishes.
 */
class InOrderOfProjects extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const order: readonly string[] = TIERS;
    const rank = ({ project }: TestSpecification): number => order.indexOf(project.name);
    const rankInProject = ({ moduleId }: TestSpecification): number =>
      STARTED_FIRST.some((path) => moduleId.endsWith(path)) ? 0 : 1;
    return (await super.sort(files)).sort(
      (a, b) => rank(a) - rank(b) || rankInProject(a) - rankInProject(b),
    );
  }
}

export default defineConfig(({ mode }) => ({
  test: {
    // Run the tests in processes, not in threads, because of LMDB and child processes.
    pool: 'forks',
    // A worker lives long and runs much code now and then. With more room it collects garbage less
    // often, and need not compile that code again.
    execArgv: [
      '--min-semi-space-size=32',
      '--max-semi-space-size=32',
      '--initial-old-space-size=1024',
      '--no-flush-bytecode',
    ],
    // The test files share a few processes and the modules loaded there, because loading them takes
    // longer than most tests. A test must restore what it changes in the process.
    isolate: false,
    // Keep the compiled modules for the next run.
    fsModuleCache: true,
    setupFiles: [
      'test/support/compare-bytes.ts',
      'test/support/fixed-seed.ts',
      'test/support/fewer-forks.ts',
    ],
    // A long run may be started with nohup. The built program would learn that from this variable,
    // and ignore the SIGHUP that a test sends.
    env: { _: '' },
    // Hardly more workers than cores: a cluster whose members get no CPU time loses its leader.
    // stable-port.ts has ports for 16.
    maxWorkers: Math.min(availableParallelism() + (levelOf(mode).spareWorkers ?? 0), 16),
    // Concurrent tests in one file mostly start servers too.
    maxConcurrency: 3,
    expect: { poll: { timeout: PATIENCE_MILLIS } },
    testTimeout: TEST_MILLIS,
    hookTimeout: TEST_MILLIS,
    teardownTimeout: 10_000,
    // Counts only the code that tests import, not that of the programs that they start.
    coverage: {
      include: ['src/**/*.ts'],
      exclude: ['**/gen/**'],
      reporter: ['text-summary', 'html'],
    },
    reporters: reportersOf(levelOf(mode)),
    sequence: { sequencer: InOrderOfProjects },
    projects: projectsOf(levelOf(mode)),
  },
}));
