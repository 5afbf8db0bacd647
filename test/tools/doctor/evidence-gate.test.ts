import { describe, expect, it } from 'vitest';
import { passEvidenceGate } from '../../../src/tools/doctor/evidence-gate.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { OBSERVED, type Premise, type Step } from '../../../src/tools/doctor/verdict.js';
import { recordedText } from '../../interop/outages/recordings.js';
import { cluster, server } from './facts.js';
import { commandsOf } from './verdicts.js';

const GUESS: Premise = { basis: 'assumed', claim: 'that it is so', check: { text: 'check' } };
const REPORT: Premise = {
  basis: 'reported',
  claim: 'that a log is right',
  check: { text: 'check' },
};

function passed(step: Partial<Step>, ...premises: Premise[]): string[] {
  const next = [{ text: 'step', ...step }, { text: 'rest' }];
  return passEvidenceGate({ id: 'data-damaged', title: '', evidence: [], next, premises }).next.map(
    ({ text }) => text,
  );
}

describe('the evidence gate', () => {
  it.each<Partial<Step>>([
    { command: 'etcdkit member remove a1' },
    { command: 'mkdir /d/old && mv /d/member /d/old' },
    { command: 'etcdkit snapshot restore b.db' },
    { change: { setting: 'force-new-cluster', value: 'true' } },
    { command: 'talosctl etcd remove-member a1' },
    { command: 'etcdkit serve --join=a --replace=b' },
    { command: 'etcd --force-new-cluster' },
    { command: 'mv /d /d.old' },
    { command: 'rm -rf /d' },
    { command: 'kubectl delete pvc data' },
    { command: 'docker volume rm data' },
    { command: 'talosctl -n a reset' },
    { command: 'etcdkit backup restore backups' },
    { command: 'etcdkit salvage /d' },
    { command: 'k3s server --cluster-reset' },
    { action: 'empty' },
    { harm: 'restore' },
  ])('lets %j pass only if every premise holds', (step) => {
    expect(passed(step, OBSERVED, { basis: 'conclusive' })).toEqual(['step', 'rest']);
    for (const open of [GUESS, REPORT]) {
      expect(passed(step, open)).toEqual(['check']);
      expect(passed(step, OBSERVED, open)).toEqual(['check']);
      expect(passed(step, open, { basis: 'conclusive' })).toEqual(['check']);
      expect(passed({ ...step, optional: true }, open)).toEqual(['check', 'rest']);
    }
    expect(passed(step)).not.toContain('step');
  });

  it('keeps what does no harm', () => {
    expect(passed({ command: 'kill 7' }, GUESS)).toEqual(['check', 'rest']);
    expect(passed({ command: 'etcdkit member list' }, GUESS)).toEqual(['step', 'rest']);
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
