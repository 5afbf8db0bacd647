import { describe, expect, it } from 'vitest';
import { verdictReference } from '../../../scripts/docs/verdict-reference.js';
import { CATALOGUE, TOPICS } from '../../../src/tools/doctor/catalogue/catalogue.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { FIXTURES } from './fixtures/all.js';
import { undeclaredHarm } from './harm.js';

describe('the catalogue of verdicts', () => {
  it.each(Object.keys(CATALOGUE))('has a fixture that leads to %s', async (id) => {
    const fixture = FIXTURES[id];
    if (fixture === undefined) throw new Error(`add facts for ${id} to test/tools/doctor/fixtures`);
    const facts = await fixture();
    const verdicts = diagnose(facts);
    expect(undeclaredHarm(facts)).toEqual([]);
    expect(verdicts.map((verdict) => verdict.id)).toContain(id);
    expect(JSON.stringify(verdicts)).not.toMatch(/\bundefined\b|\bNaN\b|\[object /);
  });

  it('declares each id under one topic', () => {
    expect(Object.values(TOPICS).flatMap(Object.keys).sort()).toEqual(
      Object.keys(CATALOGUE).sort(),
    );
  });

  it('is what the reference shows', async () => {
    await expect(verdictReference()).toMatchFileSnapshot('../../../docs/reference/verdicts.md');
  });
});

it('no command of any fixture needs root without saying so', async () => {
  const steps = [];
  for (const fixture of Object.values(FIXTURES)) {
    const facts: Facts = { ...(await fixture()), rootRole: 'lacking' };
    steps.push(...diagnose(facts).flatMap(({ next }) => next));
  }
  const named = steps.filter(({ command }) => command?.includes('--endpoints'));
  expect(named.length).toBeGreaterThan(20);
  const writing = named.filter(
    ({ command = '' }) =>
      !/etcdkit (doctor|history|diff|alarm list|endpoint health|lease list) /.test(command),
  );
  const unmarked = writing.filter(
    ({ text, command }) => !text.includes('root role') || !command?.endsWith('--user=root'),
  );
  expect(unmarked).toEqual([]);
});
