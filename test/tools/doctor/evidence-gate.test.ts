import { describe, expect, it } from 'vitest';
import { passEvidenceGate } from '../../../src/tools/doctor/evidence-gate.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { allOrNothing, asOptional, procedure } from '../../../src/tools/doctor/procedure.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import {
  type Advice,
  type Harm,
  OBSERVED,
  type Premise,
} from '../../../src/tools/doctor/verdict.js';
import { recordedText } from '../../interop/outages/recordings.js';
import { cluster, server } from './facts.js';
import { onlyLogs, servingRun } from './server-logs.js';
import { commandsOf } from './verdicts.js';

const GUESS: Premise = { basis: 'assumed', claim: 'that it is so', check: { text: 'check' } };
const REPORT: Premise = {
  basis: 'reported',
  claim: 'that a log is right',
  check: { text: 'check' },
};

function passed(advice: Advice, ...premises: Premise[]): string[] {
  const next = [advice, { text: 'rest' }];
  return passEvidenceGate(cluster([]), {
    id: 'data-damaged',
    title: '',
    evidence: [],
    next,
    premises,
  }).next.map(({ text }) => text);
}

describe('the evidence gate', () => {
  it.each<Harm>(['remove', 'empty', 'restore', 'kill'])(
    'lets a procedure that may %s pass only if every premise holds',
    (harm) => {
      const whole = allOrNothing({ text: 'prepare' }, procedure([harm], [{ text: 'harm' }]));
      expect(passed(whole, OBSERVED, { basis: 'conclusive' })).toEqual(['prepare', 'harm', 'rest']);
      for (const open of [GUESS, REPORT]) {
        expect(passed(whole, open)).toEqual(['check', 'rest']);
        expect(passed(whole, OBSERVED, open)).toEqual(['check', 'rest']);
        expect(passed(whole, open, { basis: 'conclusive' })).toEqual(['check', 'rest']);
        expect(passed(asOptional(whole), open)).toEqual(['check', 'rest']);
      }
      expect(passed(whole)).not.toContain('harm');
    },
  );

  it('keeps what does no harm', () => {
    expect(passed({ text: 'step' }, GUESS)).toEqual(['step', 'rest']);
    expect(passed(allOrNothing({ text: 'step' }), GUESS)).toEqual(['step', 'rest']);
  });
});

describe('no member is removed', () => {
  const removes = (facts: Facts) =>
    diagnose(facts).flatMap(commandsOf).join().includes('member remove');

  it('for a tie between hashes', () => {
    const withHashes = (...values: number[]) => {
      const hashes = values.map((hash, at) => ({
        memberId: `a${at + 1}`,
        hash,
        revision: 9,
        compactRevision: 0,
      }));
      return cluster([server(1), server(2), server(3)], { hashes });
    };
    expect([removes(withHashes(1, 2, 3)), removes(withHashes(1, 1, 3))]).toEqual([false, true]);
  });

  it('for an empty path in a configuration file on which no server has started', () => {
    const facts: Facts = JSON.parse(recordedText('data-directory-misspelled'));
    const withEmpty = (lacksMemberDirectory: boolean): Facts => ({
      ...facts,
      directories: facts.directories.flatMap((each) =>
        each.isEmpty ? { ...each, lacksMemberDirectory } : [],
      ),
    });
    expect([removes(withEmpty(true)), removes(withEmpty(false))]).toEqual([false, true]);
  });
});

it.each([
  ['assertion failed: tx closed', []],
  ['tocommit(9) is out of range [lastIndex(0)]', ['member remove', 'member add']],
])('after the panic "%s", a replacement is advised whole or not at all', (panic, commands) => {
  const stack = ['', 'goroutine 1 [running]:', 'go.etcd.io/bbolt._assert(...)'];
  const verdicts = diagnose(onlyLogs([...servingRun(), `panic: ${panic}`, ...stack].join('\n')));
  const advice = JSON.stringify(verdicts[0]?.next);
  expect(advice.match(/member (add|remove)/g) ?? []).toEqual(commands);
  expect(advice.includes('next steps')).toBe(commands.length > 0);
});
