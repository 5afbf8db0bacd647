import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, type TestContext } from 'vitest';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { missingMinors } from '../../support/real-programs.js';
import { IS_EXHAUSTIVE, SEED } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { makeTempDir } from '../../support/temp-dir.js';
import { onlyLogs } from '../../tools/doctor/server-logs.js';
import { HARMLESS_EVENTS } from './harmless-events.js';
import type { Machine } from './machine.js';
import { Operator, type Report } from './operator.js';
import { faultsOf, type Incident, type Outage, relevant } from './outage.js';
import { record } from './recordings.js';
import { Site } from './site.js';
import { OUTAGES } from './table.js';

const { ETCDKIT_RECORD } = process.env;
/** One harmless event is tried for this many outages. */
const OUTAGES_PER_EVENT = 3;
/** How long a recorded incident lasts. etcd logs an unreachable peer only every five seconds. */
const LOGGING_MILLIS = 12_000;

function sample<T extends Incident>(incidents: readonly T[], count: number): T[] {
  const random = seededRandom(SEED);
  return incidents
    .filter(({ needsRoot }) => !needsRoot || process.getuid?.() === 0)
    .map((incident) => ({ incident, place: random.float() }))
    .sort((a, b) => a.place - b.place)
    .slice(0, count)
    .map(({ incident }) => incident);
}

/** Lets an incident happen, and passes on what doctor says on the first machine. */
async function stage(
  { onTestFinished }: TestContext,
  incident: Incident & Partial<Outage>,
  judge: (report: Report, site: Site, operator: Operator) => Promise<void>,
): Promise<void> {
  const directory = await makeTempDir();
  const site = new Site(directory.path, incident);
  onTestFinished(() => site.close().then(() => directory.remove()));
  await site.form();
  await incident.happen(site);
  if (ETCDKIT_RECORD) await sleep(LOGGING_MILLIS);
  const operator = new Operator(site, incident.handwork);
  const usual = usualWords(incident, site, site.machine(incident.askedOn?.[0] ?? 'c'));
  const report = await operator.askDoctor(incident.words?.(site, usual) ?? usual);
  if (ETCDKIT_RECORD) record(incident.name, report.facts, site);
  await judge(report, site, operator);
}

function usualWords({ needsLog }: Incident, site: Site, machine: Machine): string[] {
  return [
    `--settings=${machine.settingsFile}`,
    ...(needsLog || machine.style !== 'pod' ? [`--log=${machine.logFile}`] : []),
    `--endpoints=${site.endpoints}`,
  ];
}

async function heal(outage: Outage, first: Report, site: Site, operator: Operator): Promise<void> {
  const reports: Report[] = [];
  try {
    for (const name of outage.askedOn ?? 'c') {
      const machine = site.machine(name);
      const report =
        reports.length === 0 ? first : await operator.askDoctor(usualWords(outage, site, machine));
      reports.push(report);
      const [verdict] = relevant(report.verdicts);
      if (verdict !== undefined) await operator.follow(verdict, machine);
    }
    await site.untilAllServe();
  } catch (error) {
    throw new Error(`${reports.map(({ text }) => text).join('\n')}\n${error}`, { cause: error });
  }
}

const count = IS_EXHAUSTIVE ? Number.POSITIVE_INFINITY : 6;

// The members mostly wait, so several clusters run at once.
describe.skipIf(missingMinors.length > 0).concurrent('doctor', () => {
  for (const outage of sample(OUTAGES, count)) {
    it(`names the cause of ${outage.name}, and its advice heals the cluster`, (context) =>
      stage(context, outage, async (report, site, operator) => {
        expect(faultsOf(outage, report.verdicts), report.text).toEqual([]);
        await heal(outage, report, site, operator);
      }));
  }

  for (const outage of OUTAGES.filter(({ name }) => name === 'log-damaged')) {
    it('replaces a member by the advice that its server log alone gives', (context) =>
      stage(context, outage, async (_report, site, operator) => {
        const [verdict] = diagnose(onlyLogs(readFileSync(site.c.logFile, 'utf8')));
        if (verdict === undefined) throw new Error(`no verdict for ${site.c.log}`);
        const others = site.endpoints.slice(0, 2).join();
        // The check and its condition come first, and the step for a cluster without quorum last.
        const next = verdict.next.slice(2, -1).map(({ optional: _, ...step }) => ({
          ...step,
          command: step.command?.replace('OTHER_MEMBERS', others),
        }));
        expect(next[0]?.command).toContain('member remove');
        await operator.follow({ ...verdict, next }, site.c);
        await site.untilAllServe();
      }));
  }

  for (const event of sample(HARMLESS_EVENTS, Math.ceil(count / OUTAGES_PER_EVENT))) {
    it(`raises no alarm after ${event.name}`, (context) =>
      stage(context, event, async ({ verdicts, text }) => {
        expect(relevant(verdicts), text).toEqual([]);
      }));
  }
});
