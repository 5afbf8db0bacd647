import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { hasKubernetes } from '../../support/kubernetes-programs.js';
import { hasPrometheus } from '../../support/prometheus.js';
import { missingMinors } from '../../support/real-programs.js';
import { IS_EXHAUSTIVE, SEED } from '../../support/scale.js';
import { causesIn, FULL_VIEWS, wrongCauses } from './judge.js';
import { play } from './play.js';
import { HEALTHY_RUNS, INCIDENTS } from './table.js';

// Most systems let only root trace a process that is not its child.
const canStage =
  missingMinors.length === 0 &&
  hasPrometheus &&
  process.getuid?.() === 0 &&
  spawnSync('strace', ['-V']).status === 0;

const VIEWS = {
  ...FULL_VIEWS,
  '--prometheus': ({ fromPrometheus }: Awaited<ReturnType<typeof play>>) => fromPrometheus,
};

// Other tests make this machine slow in ways of their own, so only the injected cause is demanded.
describe.skipIf(!canStage || IS_EXHAUSTIVE)('doctor on a busy machine', () => {
  const robust = INCIDENTS.filter(({ isRobust }) => isRobust);
  const turn = SEED % 2;
  for (const scenario of robust.filter((_, at) => at % 2 === turn)) {
    it.concurrent(`finds ${scenario.name}`, async (context) => {
      const recording = await play(scenario, context);
      for (const [view, factsOf] of Object.entries(VIEWS)) {
        const ids = causesIn(factsOf(recording)).map(({ id }) => id);
        expect(ids, view).toEqual(expect.arrayContaining([...scenario.causes]));
      }
    });
  }
});

// The rates of the whole table are checked on its recordings, in recorded.smoke.test.ts.
if (canStage && hasKubernetes && IS_EXHAUSTIVE) {
  describe('doctor on an idle machine', () => {
    for (const scenario of [...INCIDENTS, ...HEALTHY_RUNS]) {
      it(`names no wrong cause in ${scenario.name}`, async (context) => {
        const recording = await play(scenario, context);
        for (const [view, factsOf] of Object.entries(VIEWS)) {
          expect(wrongCauses(scenario, causesIn(factsOf(recording))), view).toEqual([]);
        }
      });
    }
  });
}
