import { afterEach, describe, expect, it } from 'vitest';
import { CorruptionChecker } from '../../../src/member/corruption/corruption-checker.js';
import type { LocalMember } from '../../../src/member/local-member.js';
import { isEtcdError } from '../../../src/protocol/proto/errors.js';
import {
  AlarmType,
  CompactionRequest,
  DeleteRangeRequest,
  PutRequest,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { MemoryCluster } from '../../support/memory-cluster.js';
import { RecordingLogger } from '../../support/peer-member.js';

const NAMES = ['a', 'b', 'c'];

let cluster: MemoryCluster | undefined;
afterEach(async () => {
  await cluster?.stopAll();
  cluster = undefined;
});

interface Started {
  readonly members: readonly LocalMember[];
  readonly leader: LocalMember;
  readonly followers: readonly LocalMember[];
  readonly checker: CorruptionChecker;
  readonly logger: RecordingLogger;
}

async function start(): Promise<Started> {
  cluster = new MemoryCluster(NAMES, { heartbeatMillis: 50, compactionBatchLimit: 20 });
  const members = (await cluster.startAll()).map(({ member }) => member);
  for (const member of members) await member.whenLeader();
  const leader = members.find(({ isLeader }) => isLeader);
  if (leader === undefined) throw new Error('nobody leads');
  const logger = new RecordingLogger();
  return {
    members,
    leader,
    followers: members.filter((member) => member !== leader),
    checker: new CorruptionChecker(leader, logger),
    logger,
  };
}

async function put(member: LocalMember, key: string, value: string): Promise<number> {
  const request = PutRequest.create({ key: Buffer.from(key), value: Buffer.from(value) });
  const { revision } = await member.propose('put', request, PutRequest.encode(request).finish());
  return revision;
}

async function remove(member: LocalMember, key: string): Promise<number> {
  const request = DeleteRangeRequest.create({ key: Buffer.from(key) });
  const payload = DeleteRangeRequest.encode(request).finish();
  return (await member.propose('deleteRange', request, payload)).revision;
}

async function compact(member: LocalMember, revision: number): Promise<void> {
  const request = CompactionRequest.create({ revision });
  const payload = CompactionRequest.encode(request).finish();
  await (await member.propose('compaction', request, payload)).finished;
}

async function catchUp(members: readonly LocalMember[]): Promise<void> {
  for (const member of members) await member.linearizableRead();
  for (const member of members) await member.store.whenCompactionsEnd();
}

/** Changes the value of the latest row directly in the backend, bypassing the store. */
function damage({ backend }: LocalMember): void {
  const row = [...backend.range('key', Buffer.alloc(1), Buffer.alloc(1, 255))].at(-1);
  if (row === undefined) throw new Error('there is nothing to damage');
  const value = Buffer.from(row[1]);
  value[value.length - 1] = (value[value.length - 1] ?? 0) ^ 1;
  backend.put('key', row[0], value);
}

function blamed(member: LocalMember): bigint[] {
  return member.alarms.list(AlarmType.CORRUPT).map(({ memberID }) => memberID);
}

const idOf = ({ cluster: { localMemberId } }: LocalMember): bigint => localMemberId;

describe('the checks of the leader', () => {
  it('find a follower with damaged keys, and stop writes to the cluster', async () => {
    const { leader, followers, members, checker } = await start();
    for (let i = 0; i < 20; i++) await put(leader, `k${i}`, 'value');
    await catchUp(members);
    await checker.periodicCheck();
    expect(blamed(leader)).toEqual([]);
    const bad = followers[1] as LocalMember;
    damage(bad);
    await checker.periodicCheck();
    await catchUp(members);
    for (const member of members) expect(blamed(member)).toEqual([idOf(bad)]);
    for (const member of members) {
      const refused = await put(member, 'k', 'v').catch((error: unknown) => error);
      expect(isEtcdError(refused, 'Corrupt')).toBe(true);
    }
    // A second check must not propose the alarm again.
    const { committedIndex } = leader;
    await checker.periodicCheck();
    expect(leader.committedIndex).toBe(committedIndex);
  });

  it('find damaged keys through the hashes of a compaction, even on the leader', async () => {
    const { leader, members, checker, logger } = await start();
    for (let i = 0; i < 50; i++) await put(leader, `k${i % 10}`, `value ${i}`);
    await compact(leader, 20);
    await catchUp(members);
    await checker.compactHashCheck();
    expect(logger.has('successfully checked hash on whole cluster')).toBe(true);
    expect(logger.has('finished compaction hash check')).toBe(true);
    damage(leader);
    await compact(leader, 51);
    await catchUp(members);
    await checker.compactHashCheck();
    await catchUp(members);
    for (const member of members) expect(blamed(member)).toEqual([idOf(leader)]);
  });

  it('never blame equal members while clients write and compact', async () => {
    const { leader, members, checker, logger } = await start();
    let isDone = false;
    const load = async (member: LocalMember, name: string): Promise<void> => {
      for (let round = 0; !isDone; round++) {
        const revision = await put(member, `${name}${round % 7}`, `${round}`);
        if (round % 5 === 0) await remove(member, `${name}${round % 7}`);
        if (name === '0' && round % 10 === 9) await compact(member, revision);
      }
    };
    const loads = members.map((member, at) => load(member, String(at)));
    for (let check = 0; check < 25; check++) {
      await checker.periodicCheck();
      await checker.compactHashCheck();
    }
    isDone = true;
    await Promise.all(loads);
    await catchUp(members);
    // Remove and compact all keys while the checks run.
    for (let at = 0; at < 3; at++) for (let i = 0; i < 7; i++) await remove(leader, `${at}${i}`);
    const compaction = compact(leader, leader.store.currentRevision);
    for (let check = 0; check < 10; check++) await checker.periodicCheck();
    await compaction;
    await checker.periodicCheck();
    await checker.compactHashCheck();
    expect(leader.store.compactRevision).toBeGreaterThan(20);
    expect(logger.has('successfully checked hash on whole cluster')).toBe(true);
    for (const member of members) expect(blamed(member)).toEqual([]);
  });
});

describe('the initial check of a member', () => {
  it('refuses to continue only if the keys differ from those of the other members', async () => {
    const { leader, followers, members } = await start();
    for (let i = 0; i < 20; i++) await put(leader, `k${i}`, 'value');
    await catchUp(members);
    const [one] = followers as [LocalMember, LocalMember];
    const logger = new RecordingLogger();
    await new CorruptionChecker(one, logger).initialCheck();
    expect(logger.has('initial corruption checking passed; no corruption')).toBe(true);
    damage(one);
    await expect(new CorruptionChecker(one, logger).initialCheck()).rejects.toThrow(
      `${idOf(one).toString(16)} found data inconsistency with peers`,
    );
    expect(logger.has('found different hash values from remote peer')).toBe(true);
  });
});
