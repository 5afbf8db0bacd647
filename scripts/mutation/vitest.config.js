/** Runs the files of ETCDKIT_MUTATION_TESTS in their order, in one process and without a build. */
import { BaseSequencer } from 'vitest/node';
import configOf from '../../vitest.config.ts';

const base = configOf({ mode: 'test' });
const include = JSON.parse(process.env.ETCDKIT_MUTATION_TESTS ?? '[]');
const marks = process.env.ETCDKIT_REACHED_MUTANTS ? ['scripts/mutation/mark-tests.js'] : [];

class AsListed extends BaseSequencer {
  async sort(files) {
    return files.toSorted((a, b) => include.indexOf(a.moduleId) - include.indexOf(b.moduleId));
  }
}

export default {
  test: {
    ...base.test,
    projects: undefined,
    include,
    maxWorkers: 1,
    provide: { buildFailure: '' },
    experimental: { fsModuleCache: true, fsModuleCachePath: '.module-cache' },
    setupFiles: [...base.test.setupFiles, ...marks],
    sequence: { sequencer: AsListed },
  },
};
