import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, type TestContext } from 'vitest';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { runBinary } from '../../support/run-binary.js';
import { IS_EXHAUSTIVE } from '../../support/scale.js';
import { makeTempDir } from '../../support/temp-dir.js';
import { fetchHistory, startScraping } from './history.js';
import { type Look, type Recording, record } from './recordings.js';
import { Stage } from './stage.js';
import type { Scenario } from './table.js';

const { ETCDKIT_RECORD } = process.env;

/** Either way, five scrapes precede the fault. The usual run saves time by scraping more often. */
const MILLIS =
  IS_EXHAUSTIVE || ETCDKIT_RECORD
    ? { scrape: 3000, calmBefore: 12_000, calmAfter: 8000 }
    : { scrape: 1000, calmBefore: 4000, calmAfter: 5000 };

async function look({ site, login }: Stage): Promise<Look> {
  const readAt = Date.now();
  const logs = site.machines.map(({ name, logFile }) => [name, readFileSync(logFile, 'utf8')]);
  const bundle = join(site.root, `bundle-${readAt}.json`);
  const argv = ['doctor', `--endpoints=${site.endpoints}`, `--bundle=${bundle}`, '--key-names'];
  if (login !== undefined) argv.push(`--user=${login.user}:${login.password}`);
  const { exitCode, stderr } = await runBinary('etcdkit', argv);
  expect([0, 1, 7], stderr).toContain(exitCode);
  const { facts } = JSON.parse(readFileSync(bundle, 'utf8'));
  return { facts, logs: Object.fromEntries(logs), readAt };
}

/** Returns what the command itself reads from Prometheus, with no other source. */
async function askPrometheus({ site }: Stage, url: string): Promise<Facts> {
  const bundle = join(site.root, 'bundle-prometheus.json');
  const argv = ['doctor', `--prometheus=${url}`, `--bundle=${bundle}`];
  const { exitCode, stderr } = await runBinary('etcdkit', argv);
  expect([0, 1, 7], stderr).toContain(exitCode);
  return JSON.parse(readFileSync(bundle, 'utf8')).facts;
}

/** Stages a scenario between two calm periods. With ETCDKIT_RECORD, this stores the recording. */
export async function play(
  scenario: Scenario,
  { onTestFinished }: TestContext,
): Promise<Recording & { readonly fromPrometheus: Facts }> {
  const directory = await makeTempDir();
  const stage = new Stage(directory.path, scenario);
  onTestFinished(() => stage.close().finally(() => directory.remove()));
  await stage.open();
  await scenario.prepare?.(stage);
  stage.startEverydayRequests();
  // Prometheus starts only now, so that the load of the preparation is not part of the calm.
  const prometheus = await startScraping(stage.site, MILLIS.scrape);
  await sleep(MILLIS.calmBefore);

  const faultStart = Date.now();
  await scenario.happen(stage);
  const earlyEnd = stage.hasFaults ? undefined : Date.now();
  // Lets the requests that have waited be logged.
  await sleep(500);
  const live = await look(stage);
  await stage.heal();
  const faultEnd = earlyEnd ?? Date.now();

  await sleep(MILLIS.calmAfter);
  const afterwards = await look(stage);
  const history = await fetchHistory(prometheus);
  const recording = { live, afterwards, history, faultStart, faultEnd };
  if (ETCDKIT_RECORD) record(scenario.name, recording, directory.path);
  return { ...recording, fromPrometheus: await askPrometheus(stage, prometheus.url) };
}
