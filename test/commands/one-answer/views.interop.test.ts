import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it } from 'vitest';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import type { RealEtcdOptions } from '../../support/real-etcd.js';
import { IS_EXHAUSTIVE, scaledSeeds } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { uiForTest } from '../../support/ui.js';
import { Life } from './life.js';
import { commandQuestions, pageQuestions, type Question } from './questions.js';
import { makeSources, type Source } from './sources.js';

/*
 * Asks each reading command and the web UI the same questions, of each source of one member. The
 * answer is the model's, or it says what the source really lacks.
 */

/** Returns how an answer may say what is missing. Without any such way, the answer is required. */
function excusesOf(life: Life, source: Source, question: Question): RegExp[] {
  const { logStart, lags } = source;
  const { needs = Number.POSITIVE_INFINITY, isPast, isOfDatabase } = question;
  const excuses: RegExp[] = [];
  if (lags && !isPast && (logStart === undefined || isOfDatabase))
    excuses.push(/has no WAL that can be read|database lacks later changes/);
  if (needs < life.compacted && logStart === undefined)
    excuses.push(/compacted|do not have revision/);
  // A WAL without its beginning does not show the older keys, nor the conditions on them.
  if (logStart !== undefined && logStart > 1 && (needs < life.compacted || question.isOfLog))
    excuses.push(
      /the log begins|does not show|may have made|maybe put|"unknown"|"applied"|also searches the requests/,
    );
  // A conditional write of an older key may have made no revision, so earlier ones have no number.
  const isUncounted = life.nested.some((at) => needs < at && at <= life.compacted);
  if (logStart !== undefined && logStart > 1 && isUncounted)
    excuses.push(/is compacted; the oldest one left is|changes up to revision \d+ are compacted/);
  return excuses;
}

async function checkViews(seed: number, options: RealEtcdOptions): Promise<void> {
  const life = new Life(seededRandom(seed));
  const sources = await makeSources(life, options, seed % 2 === 0);
  const [live] = sources as [Source];
  let excused = 0;
  for (const source of sources) {
    const wal = source.walDirectory ? [`--wal-dir=${source.walDirectory}`] : [];
    const ui = await uiForTest(`--from=${source.location}`, ...wal);
    for (const question of [
      ...commandQuestions(life, source, live),
      ...pageQuestions(life, source, ui),
    ]) {
      const { found, said } = await question.ask();
      const excuses = excusesOf(life, source, question);
      const isExcused = excuses.some((excuse) => excuse.test(said));
      if (isExcused && !isDeepStrictEqual(found, question.expected))
        excused += Number(source.lags === true);
      else
        expect
          .soft(found, `${question.title}, of ${source.name}: ${said}`)
          .toEqual(question.expected);
    }
    await ui.stop();
  }
  // Otherwise the database of the killed member was up to date, and the test has missed its point.
  expect(excused).toBeGreaterThan(0);
}

const TITLE = 'all views of a member give the answer of the model, or say what is missing: seed %i';

describeReleases('a real member', IS_EXHAUSTIVE ? ALL_RELEASES : ['main'], (release) => {
  it.each(scaledSeeds(2))(TITLE, (seed) => checkViews(seed, { release }));
});

describe('an etcdkit member', () => {
  const program = [process.execPath, 'bin/etcd.js'] as const;
  it.each(scaledSeeds(2))(TITLE, (seed) => checkViews(seed, { program }));
});
