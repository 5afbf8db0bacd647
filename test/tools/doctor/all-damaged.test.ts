import { describe, expect, it } from 'vitest';
import type { DirectoryFacts, Facts, ServerFacts } from '../../../src/tools/doctor/facts.js';
import { reportText } from '../../../src/tools/doctor/report.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { cluster, member, server, silentServer } from './facts.js';
import { commandsOf } from './verdicts.js';

const MEMBERS = [member(1), member(2), member(3)];
const INITIAL = 'm1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380';
const IF_NONE = 'If no other member is intact';

function damaged(number: number, more: Partial<DirectoryFacts> = {}): DirectoryFacts {
  return {
    path: `m${number}.etcd`,
    program: 'etcdkit',
    isInUse: false,
    memberId: `a${number}`,
    clusterId: 'c1',
    self: member(number),
    members: MEMBERS,
    isRemoved: false,
    alarms: [],
    damage: ['the database is damaged'],
    isRepairable: true,
    freeBytes: 1e12,
    ...more,
  };
}

/** A member in repair tells neither its id nor the members. */
function repairing(number: number): ServerFacts {
  const failure = { layer: 'call', problem: 'is being repaired', hint: undefined };
  return silentServer(number, { isRepairing: true, memberId: undefined, failure });
}

function factsOf(directories: readonly DirectoryFacts[], ...servers: ServerFacts[]): Facts {
  return cluster(servers, { members: [], directories });
}

const report = (facts: Facts): string => reportText(facts, diagnose(facts));

function restore(number: number, path = `m${number}.etcd.new`): string {
  return `etcdkit snapshot restore BACKUP.db --data-dir=${path} --name=m${number} --initial-cluster=${INITIAL} --initial-advertise-peer-urls=http://10.0.0.${number}:2380`;
}

describe('a backup is the only advice', () => {
  it.each([true, false])('if all directories are damaged (repairable: %s)', (isRepairable) => {
    const facts = factsOf([1, 2, 3].map((number) => damaged(number, { isRepairable })));
    expect(diagnose(facts).map((verdict) => commandsOf(verdict).at(-1))).toEqual(
      [1, 2, 3].map((number) => restore(number)),
    );
    expect(report(facts)).not.toMatch(/repair(s|ing) its database|member remove/);
  });

  it('if one member waits for a repair and the directories of the others are damaged', () => {
    const text = report(factsOf([damaged(2), damaged(3)], repairing(1)));
    expect(text).toContain(restore(1, 'NEW_DATA_DIR'));
    expect(text).toContain(restore(2));
    expect(text).not.toMatch(/Leave it running|repair(s|ing) its database/);
  });

  it('and leaves learners out of the restored cluster', () => {
    const self = member(4, { isLearner: true });
    const members = [...MEMBERS, self];
    const voters = [1, 2, 3].map((number) => damaged(number, { members }));
    const verdicts = diagnose(factsOf([...voters, damaged(4, { members, self })]));
    expect(verdicts.flatMap(commandsOf).filter((text) => text.includes('restore'))).toEqual(
      [1, 2, 3].map((number) => restore(number)),
    );
  });
});

it('members that all wait for a repair are told to restore, unless there is another', () => {
  const verdicts = diagnose(factsOf([], repairing(1), repairing(2), repairing(3)));
  expect(verdicts.map(({ id }) => id)).toEqual(['repairing', 'repairing', 'repairing']);
  for (const { next } of verdicts) {
    expect(next[0]?.text).toMatch(/^Unless the cluster has another member that is intact/);
    expect(next[0]?.command).toContain('snapshot restore');
    expect(JSON.stringify(next)).not.toContain('Leave it running');
  }
});

it.each([
  ['a member was not examined', factsOf([damaged(1), damaged(2)])],
  ['only a member in repair was examined', factsOf([], repairing(1))],
  ['a log is damaged', factsOf([damaged(1, { isRepairable: false })])],
  [
    'a directory is of another cluster',
    factsOf([damaged(1), damaged(2), damaged(3, { clusterId: 'c2' })]),
  ],
  [
    'one directory knows a further member',
    factsOf([damaged(1), damaged(2), damaged(3, { members: [...MEMBERS, member(4)] })]),
  ],
])('a backup is the last resort if %s', (_, facts) => {
  for (const { next } of diagnose(facts)) expect(next.at(-1)?.text).toContain(IF_NONE);
  expect(report(facts)).not.toContain('snapshot restore');
});

it.each([
  ['has a sound directory', factsOf([damaged(1), damaged(2), damaged(3, { damage: [] })])],
  ['answers', cluster([server(1), server(2), repairing(3)], { directories: [damaged(3)] })],
])('no backup is mentioned if another member %s', (_, facts) => {
  expect(report(facts)).toContain('repairs its database from another member');
  expect(report(facts)).not.toContain('backup');
});

describe('the replacement of a member', () => {
  const lost = (number: number) => damaged(number, { isRepairable: false });
  const sound = (number: number, more = {}) => damaged(number, { damage: [], ...more });
  const texts = (facts: Facts) => diagnose(facts)[0]?.next.map(({ text }) => text) ?? [];

  it('first asks for the quorum of members that were not examined', () => {
    expect(texts(factsOf([lost(1)]))[0]).toMatch(/need quorum.*start m2 and m3/);
  });

  it('begins at once beside a leader', () => {
    const facts = cluster([server(1), server(2), silentServer(3)], { directories: [lost(3)] });
    expect(texts(facts)[0]).toBe('Remove m3 from the cluster');
  });

  it('leaves out a member that was removed after the damaged one had stopped', () => {
    const stale = { ...lost(1), members: [...MEMBERS, member(4)], reach: 5 };
    const text = report(factsOf([stale, sound(2, { reach: 9 }), sound(3, { reach: 9 })]));
    expect(text).toContain('member remove a1');
    expect(text).not.toMatch(/m4|10\.0\.0\.4/);
  });

  it('is not advised if the others can have no quorum', () => {
    expect(report(factsOf([lost(1), lost(2)]))).not.toContain('member remove');
  });
});
