import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, type TestContext } from 'vitest';
import { hasKubernetes } from '../../support/kubernetes-programs.js';
import { missingMinors } from '../../support/real-programs.js';
import { runBinary } from '../../support/run-binary.js';
import { IS_EXHAUSTIVE, SEED } from '../../support/scale.js';
import { makeTempDir } from '../../support/temp-dir.js';
import { causesIn, FULL_VIEWS, wrongCertainties } from './judge.js';
import { type Look, type Recording, record } from './recordings.js';
import { Stage } from './stage.js';
import { HEALTHY_RUNS, INCIDENTS, type Scenario } from './table.js';

const { ETCDKIT_RECORD } = process.env;
const CALM_MILLIS = 5000;

async function look({ site }: Stage): Promise<Look> {
  const readAt = Date.now();
  const logs = site.machines.map(({ name, logFile }) => [name, readFileSync(logFile, 'utf8')]);
  const bundle = join(site.root, `bundle-${readAt}.json`);
  const argv = ['doctor', `--endpoints=${site.endpoints}`, `--bundle=${bundle}`, '--key-names'];
  const { exitCode, stderr } = await runBinary('etcdkit', argv);
  expect([0, 1], stderr).toContain(exitCode);
  const { facts } = JSON.parse(readFileSync(bundle, 'utf8'));
  return { facts, logs: Object.fromEntries(logs), readAt };
}

async function play(scenario: Scenario, { onTestFinished }: TestContext): Promise<Recording> {
  const directory = await makeTempDir();
  const stage = new Stage(directory.path, scenario);
  onTestFinished(() => stage.close().finally(() => directory.remove()));
  await stage.open();
  await scenario.prepare?.(stage);
  stage.startEverydayRequests();
  await sleep(CALM_MILLIS);
  await scenario.happen(stage);
  // Lets the requests that have waited be logged.
  await sleep(500);
  const live = await look(stage);
  await stage.heal();
  await sleep(CALM_MILLIS);
  const recording = { live, afterwards: await look(stage) };
  if (ETCDKIT_RECORD) record(scenario.name, recording, directory.path);
  return recording;
}

// Most systems let only root trace a process that is not its child.
const canStage =
  missingMinors.length === 0 &&
  process.getuid?.() === 0 &&
  spawnSync('strace', ['-V']).status === 0;

// Other tests make this machine slow in ways of their own, so only the injected cause is demanded.
describe.skipIf(!canStage || IS_EXHAUSTIVE)('doctor on a busy machine', () => {
  const robust = INCIDENTS.filter(({ isRobust }) => isRobust);
  const turn = SEED % 2;
  for (const scenario of robust.filter((_, at) => at % 2 === turn)) {
    it.concurrent(`finds ${scenario.name}`, async (context) => {
      const recording = await play(scenario, context);
      for (const [view, factsOf] of Object.entries(FULL_VIEWS)) {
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
      it(`is sure of no wrong cause in ${scenario.name}`, async (context) => {
        const recording = await play(scenario, context);
        for (const [view, factsOf] of Object.entries(FULL_VIEWS)) {
          expect(wrongCertainties(scenario, causesIn(factsOf(recording))), view).toEqual([]);
        }
      });
    }
  });
}
