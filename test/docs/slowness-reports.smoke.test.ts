import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startEtcd } from '../../src/testing.js';
import { reportText } from '../../src/tools/doctor/report.js';
import { diagnose } from '../../src/tools/doctor/rules/diagnose.js';
import { summaryOf } from '../../src/tools/doctor/slowness/summary.js';
import { VIEWS } from '../interop/slowness/judge.js';
import { recorded } from '../interop/slowness/recordings.js';
import { tempDir } from '../support/temp-dir.js';
import { readDocument } from './markdown.js';
import { runBlocks } from './run-blocks.js';
import { type Block, parseBlocks, stepsOf } from './shell-blocks.js';

/* The reports in the manual come from recorded incidents, so even their numbers must match. */

/** The recordings call their member `a`, which reads like an article in a sentence. */
const MEMBER = 'cp1';

/** A page may wrap long lines, as a terminal does. */
const unwrapped = (text: string): string => text.replace(/\s+/g, ' ').trim();

function reportIn(page: string): Block {
  const blocks = parseBlocks(page, readDocument(page));
  const report = blocks.find(({ mark }) => mark && import.meta.url.endsWith(mark.text));
  if (report === undefined) throw new Error(`${page} has no block for this test`);
  return report;
}

it("the README shows the whole report on a real etcd's log", async () => {
  const { a: log = '' } = recorded('lists-under-kubernetes-3.6').afterwards.logs;
  const cwd = await tempDir();
  await writeFile(join(cwd, 'etcd.log'), log.replace(/(?<=name\W+|cluster\W+)a\b/gi, MEMBER));
  const block = reportIn('README.md');
  const shown = stepsOf(block).flatMap((step) => step.shown);
  // The doctor also tries the endpoint, and adds a note that it serves another cluster.
  const other = await startEtcd();
  onTestFinished(() => other.stop());
  // The log ends with the incident, so the exit code is 1.
  const text = block.text.replace(/^\$ (.*)/, '$$ code=0; $1 || code=$$?; [ $$code = 1 ]');
  const output = await runBlocks([{ ...block, text }], { cwd, endpoint: other.endpoint });
  const [report = ''] = output.split(`Not examined: ${other.endpoint}`);
  expect(unwrapped(report), report).toBe(unwrapped(shown.join('\n')));
});

it("the guide shows the whole report on a real etcd's metrics", () => {
  vi.stubEnv('TZ', 'UTC');
  onTestFinished(() => void vi.unstubAllEnvs());
  const recording = recorded('many-watchers-3.5');
  const history = Object.fromEntries(Object.values(recording.history).map((own) => [MEMBER, own]));
  const facts = VIEWS['afterwards, from Prometheus alone']({ ...recording, history });
  const verdicts = diagnose(facts);
  const incidents = summaryOf(facts, verdicts, Number.POSITIVE_INFINITY);
  const report = reportText(facts, verdicts, undefined, { incidents });
  expect(unwrapped(report), report).toBe(unwrapped(reportIn('docs/slowness.md').text));
});
