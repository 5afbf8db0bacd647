import { describe, expect, it } from 'vitest';
import { chooseCluster } from '../../src/client/one-cluster.js';
import {
  MemberListResponse,
  StatusResponse,
} from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { ManualClock } from '../support/manual-clock.js';

/** Members are named by letters. The endpoint of `a` is `a:2379`. */
interface Answering {
  readonly cluster: bigint;
  readonly member: string;
  readonly leader?: string;
  readonly knows: string;
}

type Endpoints = Record<string, Answering | 'refusing' | 'silent'>;

const idOf = (letter: string | undefined) => BigInt(letter?.charCodeAt(0) ?? 0);
const ofThree = (member: string): Answering => ({ cluster: 1n, member, leader: 'b', knows: 'abc' });
const alone = (member: string, cluster: bigint) => ({
  cluster,
  member,
  leader: member,
  knows: member,
});

function choose(endpoints: Endpoints, clock = new ManualClock()) {
  const connect = async (endpoint: string) => {
    const answer = endpoints[endpoint.replace(':2379', '')] ?? 'refusing';
    if (answer === 'refusing') throw new Error('connection refused');
    if (answer === 'silent') return new Promise<never>(() => {});
    const header = { clusterId: answer.cluster, memberId: idOf(answer.member) };
    const members = [...answer.knows].map((name) => ({
      ID: idOf(name),
      clientURLs: [`http://${name}:2379`],
    }));
    return {
      maintenance: {
        status: async () => StatusResponse.create({ header, leader: idOf(answer.leader) } as never),
      },
      cluster: { memberList: async () => MemberListResponse.create({ members } as never) },
    } as never;
  };
  const names = Object.keys(endpoints).map((name) => `${name}:2379`);
  return chooseCluster({ endpoints: names, connect, callOptions: () => ({}), clock });
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

describe('endpoints of several clusters', () => {
  it.each([
    ['another cluster id', 2n],
    ['the same cluster id', 1n],
  ])('a member that is alone with %s is left out', async (_how, cluster) => {
    const choice = await choose({ a: alone('a', cluster), b: ofThree('b'), c: ofThree('c') });
    expect(choice.endpoints).toEqual(['b:2379', 'c:2379']);
    expect(choice.strayWarning).toContain(`leaving out cluster ${cluster} (1 member) at a:2379`);
  });

  it.each<[string, Endpoints]>([
    ['one against one', { a: alone('a', 2n), b: ofThree('b'), c: 'refusing' }],
    ['one member under two names', { a: alone('a', 2n), x: alone('a', 2n), b: ofThree('b') }],
    [
      'a rest without a leader',
      { a: alone('a', 1n), b: { cluster: 1n, member: 'b', knows: 'abc' } },
    ],
  ])('a tie is refused: %s', async (_how, endpoints) => {
    await expect(choose(endpoints)).rejects.toThrow('the endpoints serve 2 different clusters');
  });

  it('a quick member that is alone does not decide', async () => {
    const clock = new ManualClock();
    let isChosen = false;
    void choose({ a: alone('a', 2n), b: 'silent' }, clock).then(() => {
      isChosen = true;
    });
    await turn();
    await clock.advance(60_000);
    await turn();
    expect(isChosen).toBe(false);
  });

  it('a member that is alone is doubted if the others are down', async () => {
    const choice = await choose({ a: alone('a', 2n), b: 'refusing', c: 'refusing' });
    expect(choice.silenceWarning).toContain('check that this is the right cluster');
  });
});

describe('endpoints of one cluster', () => {
  it.each<[string, Endpoints]>([
    ['all answer', { a: ofThree('a'), b: ofThree('b'), c: ofThree('c') }],
    ['one is late to learn of a member', { a: { ...ofThree('a'), knows: 'ab' }, c: ofThree('c') }],
    ['one is cut off', { a: { cluster: 1n, member: 'a', knows: 'ab' }, c: ofThree('c') }],
    ['the leader changes', { a: { ...ofThree('a'), leader: 'a' }, b: ofThree('b') }],
    ['the only one is not asked', { a: 'silent' }],
  ])('cause no warning: %s', async (_how, endpoints) => {
    expect(await choose(endpoints)).toMatchObject({
      endpoints: Object.keys(endpoints).map((name) => `${name}:2379`),
      strayWarning: undefined,
      silenceWarning: undefined,
    });
  });

  it('a silent member is awaited only briefly', async () => {
    const clock = new ManualClock();
    const choice = choose({ a: ofThree('a'), b: 'silent' }, clock);
    await turn();
    await clock.advance(2000);
    expect(await choice).toMatchObject({
      endpoints: ['a:2379', 'b:2379'],
      silenceWarning: 'no answer from b:2379',
    });
  });
});
