import { describe, expect, it } from 'vitest';
import type { Member } from '../../../src/member/membership/member.js';
import { JoinRecordFile } from '../../../src/server/join/join-record.js';
import { type Applicant, findReplaced, nextStep } from '../../../src/server/join/next-step.js';
import { SimulatedFs } from '../../support/simulated-fs.js';
import { config, parse, parseFile, verifyError } from '../config/support.js';

const OWN_URL = 'http://new:2380';

function member(id: number, fields: Partial<Member> = {}): Member {
  const urls = { peerUrls: [`http://m${id}:2380`], clientUrls: [`http://m${id}:2379`] };
  return { id: BigInt(id), name: `m${id}`, isLearner: false, ...urls, ...fields };
}

const voters = (count: number): Member[] =>
  Array.from({ length: count }, (_, at) => member(at + 1));
const UNSTARTED = { name: '', clientUrls: [], peerUrls: [OWN_URL] };

interface Situation extends Partial<Applicant> {
  readonly members: readonly Member[];
  readonly down?: readonly number[];
  readonly running?: readonly number[];
  readonly hasAdded?: boolean;
}

function decide({ members, down = [], running = [], hasAdded = false, ...own }: Situation): string {
  const applicant = { name: 'new', peerUrls: [OWN_URL], replace: '', maxLearners: 1, ...own };
  const view = {
    members,
    silent: new Map(down.map((id) => [BigInt(id), 'refused'])),
    running: new Set(running.map(BigInt)),
  };
  try {
    const step = nextStep(applicant, view, findReplaced(applicant, members), hasAdded);
    return step.kind === 'add' ? 'add' : `${step.kind} ${step.member.id}`;
  } catch (error) {
    return String(error);
  }
}

describe('the next step of a join', () => {
  const learner = member(9, { ...UNSTARTED, isLearner: true });
  it.each<[string, Situation, string | RegExp]>([
    ['a running voter stays for now', { members: voters(3), replace: 'm1' }, /^add/],
    ['a dead voter goes first', { members: voters(3), replace: 'm1', down: [1] }, /^remove 1/],
    ['an id names a member', { members: voters(3), replace: '2', down: [2] }, /^remove 2/],
    ['two of five are dead', { members: voters(5), replace: 'm1', down: [1, 2] }, /^remove 1/],
    ['one of two is dead', { members: voters(2), replace: 'm1', down: [1] }, 'lose its majority'],
    [
      'another voter is dead',
      { members: voters(3), replace: 'm1', down: [2] },
      'lose its majority',
    ],
    [
      'the old member runs but cannot be reached',
      { members: voters(3), replace: 'm1', down: [1], running: [1] },
      'lose its majority',
    ],
    [
      'the old member runs at our URL',
      { members: [member(1, { peerUrls: [OWN_URL] })], replace: 'm1' },
      'still runs',
    ],
    ['an earlier learner', { members: [...voters(3), learner], down: [9] }, /^remove 9/],
    ['our learner', { members: [...voters(3), learner], down: [9], hasAdded: true }, /^start 9/],
    ['an added voter', { members: [...voters(2), member(9, UNSTARTED)], down: [9] }, /^start 9/],
    [
      'another learner',
      { members: [...voters(3), member(9, { isLearner: true })] },
      /^Error: --max-learners/,
    ],
    ['our own name is absent', { members: voters(2), replace: 'new' }, /^add/],
    [
      'two have the name',
      { members: [member(1), member(2, { name: 'm1' })], replace: 'm1' },
      /^JoinError: several members/,
    ],
    [
      'the default peer URL',
      { members: voters(3), peerUrls: ['http://localhost:2380'] },
      /^JoinError.*set --initial-advertise-peer-urls/,
    ],
  ])('if %s', (_, situation, expected) => {
    expect(decide(situation)).toMatch(expected);
  });
});

describe('the flags of a join', () => {
  it.each([
    [['--replace=a'], '--replace needs --join'],
    [['--join-or-create'], '--join-or-create needs --join'],
    [['--join=a:1', '--join-or-create'], 'needs --initial-cluster'],
    [['--join=a:1', '--join-timeout=-1s'], 'must not be negative'],
  ])('refuse %j', (flags, message) => {
    expect(verifyError(parse(flags))).toContain(message);
  });

  it('can be in the configuration file', () => {
    const text = 'join: a:1,b:1\nreplace: m1\nmax-cluster-version: 3.4\n';
    expect(config(parseFile(text))).toMatchObject({
      join: { cluster: { endpoints: ['a:1', 'b:1'] }, replace: 'm1', timeoutMillis: 30_000 },
      maxClusterVersion: '3.4',
    });
  });
});

describe('a damaged record of a join', () => {
  it.each(['', 'null', '{}', '{"finished":true,"replace_id":"x"}'])(
    'is refused: %j',
    async (text) => {
      const fs = new SimulatedFs();
      const file = await fs.open('/join.json', { write: true, create: true });
      await file.write([Buffer.from(text)], 0);
      await file.close();
      await expect(JoinRecordFile.open(fs, '/')).rejects.toThrow('/join.json is damaged');
    },
  );
});
