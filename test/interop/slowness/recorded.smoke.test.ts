import { describe, expect, it } from 'vitest';
import { reportText } from '../../../src/tools/doctor/report.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { summaryOf } from '../../../src/tools/doctor/slowness/summary.js';
import { causesIn, FULL_VIEWS, namesCauseFirst, VIEWS, wrongCauses } from './judge.js';
import { recorded } from './recordings.js';
import { HEALTHY_RUNS, INCIDENTS } from './table.js';

const [incidents = [], healthy = []] = [INCIDENTS, HEALTHY_RUNS].map((scenarios) =>
  scenarios.map((scenario) => ({ scenario, recording: recorded(scenario.name) })),
);

describe.each(Object.entries(VIEWS))('doctor, %s,', (view, factsOf) => {
  const hasAll = view in FULL_VIEWS;

  it(`names no wrong cause${hasAll ? ', and nine of ten first' : ''}`, () => {
    const missed: string[] = [];
    for (const { scenario, recording } of incidents) {
      const facts = factsOf(recording);
      const causes = causesIn(facts);
      expect(wrongCauses(scenario, causes), scenario.name).toEqual([]);
      if (!namesCauseFirst(scenario, causes)) missed.push(scenario.name);

      const verdicts = diagnose(facts);
      // Without a verdict, the exit code is 0.
      if (view.startsWith('afterwards')) expect(verdicts, scenario.name).toEqual([]);
      const report = reportText(facts, verdicts, undefined, {
        incidents: summaryOf(facts, verdicts, 100),
      });
      expect(report, scenario.name).not.toMatch(/undefined|NaN|Infinity|∞/);
      if (facts.slowness) expect(report, scenario.name).not.toContain('--log');
      if (facts.history) expect(report, scenario.name).not.toContain('--prometheus');
    }
    if (hasAll) expect(missed.length, missed.join()).toBeLessThanOrEqual(INCIDENTS.length / 10);
  });

  it('advises nothing after a healthy run', () => {
    for (const { scenario, recording } of healthy) {
      expect(causesIn(factsOf(recording)), scenario.name).toEqual([]);
    }
  });
});
