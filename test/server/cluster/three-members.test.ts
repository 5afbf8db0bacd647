import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { LocalMember } from '../../../src/member/local-member.js';
import { isEtcdError } from '../../../src/protocol/proto/errors.js';
import { PutRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { MemoryCluster } from '../../support/memory-cluster.js';

let cluster: MemoryCluster | undefined;

afterEach(async () => {
  await cluster?.stopAll();
  cluster = undefined;
});

async function start(
  settings: ConstructorParameters<typeof MemoryCluster>[1] = {},
): Promise<LocalMember[]> {
  cluster = new MemoryCluster(['a', 'b', 'c'], settings);
  const opened = await cluster.startAll();
  const members = opened.map(({ member }) => member);
  for (const member of members) await member.whenLeader();
  return members;
}

async function put(member: LocalMember, key: string, value = 'v'): Promise<number> {
  const request = PutRequest.create({ key: Buffer.from(key), value: Buffer.from(value) });
  const { revision } = await member.propose('put', request, PutRequest.encode(request).finish());
  return revision;
}

async function hashes(members: readonly LocalMember[]): Promise<Set<number>> {
  const all = new Set<number>();
  for (const member of members) {
    await catchUp(member);
    all.add((await member.store.hashKeyValues(0)).hash);
  }
  return all;
}

describe('three members', () => {
  it('elect one leader, and apply proposals from every member', async () => {
    const members = await start();
    expect(new Set(members.map(({ leaderId }) => leaderId)).size).toBe(1);
    expect(members.filter(({ isLeader }) => isLeader)).toHaveLength(1);
    const revisions = await Promise.all(
      Array.from({ length: 300 }, (_, i) => put(members[i % 3] as LocalMember, `k${i}`)),
    );
    expect(new Set(revisions).size).toBe(300);
    expect(await hashes(members)).toHaveProperty('size', 1);
    for (const member of members) expect(member.store.currentRevision).toBe(301);
  });

  it('continue when the leader is isolated, and bring it up to date afterwards', async () => {
    const members = await start();
    const old = members.find(({ isLeader }) => isLeader) as LocalMember;
    const others = members.filter((member) => member !== old);
    await put(old, 'before');
    cluster?.network.isolate(old.cluster.localMemberId);
    const next = await leaderAmong(others);
    expect(await put(next, 'after')).toBe(3);
    cluster?.network.heal();
    await catchUp(old);
    expect(old.isLeader).toBe(false);
    expect(await hashes(members)).toHaveProperty('size', 1);
  });

  it('transfer the leadership on request', async () => {
    const members = await start();
    const leader = members.find(({ isLeader }) => isLeader) as LocalMember;
    const other = members.find((member) => member !== leader) as LocalMember;
    await leader.transferLeadership(other.cluster.localMemberId);
    await catchUp(other);
    expect(other.isLeader).toBe(true);
    expect(await put(leader, 'k')).toBe(2);
  });

  it('answer each write during a leadership transfer, and execute it once', async () => {
    const members = await start();
    const leader = members.find(({ isLeader }) => isLeader) as LocalMember;
    const other = members.find((member) => member !== leader) as LocalMember;
    const puts: Promise<number>[] = [];
    const putToAll = (): void => {
      for (const member of members) puts.push(put(member, `k${puts.length}`));
    };
    let isHandedOver = false;
    const transfer = leader.transferLeadership(other.cluster.localMemberId).then(() => {
      isHandedOver = true;
    });
    while (!isHandedOver) {
      putToAll();
      await new Promise((resolve) => setImmediate(resolve));
    }
    await transfer;
    putToAll();
    const revisions = await Promise.all(puts);
    expect(new Set(revisions).size).toBe(puts.length);
    expect(await hashes(members)).toHaveProperty('size', 1);
    expect(other.store.currentRevision).toBe(puts.length + 1);
  });

  it('execute writes while the leadership is transferred to a member that does not respond', async () => {
    const members = await start();
    const leader = members.find(({ isLeader }) => isLeader) as LocalMember;
    const [gone, follower] = members.filter((member) => member !== leader) as [
      LocalMember,
      LocalMember,
    ];
    cluster?.network.isolate(gone.cluster.localMemberId);
    const transfer = leader.transferLeadership(gone.cluster.localMemberId);
    const unfinished = expect(transfer).rejects.toThrow('etcdserver: server stopped');
    await new Promise((resolve) => setImmediate(resolve));
    expect(leader.raftStatus().leadTransferee).toBe(gone.cluster.localMemberId);
    const revisions = await Promise.all([put(leader, 'a'), put(follower, 'b')]);
    expect(revisions.sort()).toEqual([2, 3]);
    await cluster?.stopAll();
    await unfinished;
  });

  it('send a snapshot to a member that is far behind', async () => {
    const members = await start({ snapshotCatchUpEntries: 50, snapshotCount: 200 });
    const late = members.find(({ isLeader }) => !isLeader) as LocalMember;
    const others = members.filter((member) => member !== late);
    cluster?.network.isolate(late.cluster.localMemberId);
    const leader = await leaderAmong(others);
    for (let round = 0; round < 10; round++) {
      await Promise.all(Array.from({ length: 100 }, (_, i) => put(leader, `k${i}`, `${round}`)));
    }
    cluster?.network.heal();
    await catchUp(late);
    expect(late.store.currentRevision).toBe(1001);
    expect(await hashes(members)).toHaveProperty('size', 1);
    expect(await put(late, 'late')).toBe(1002);
    expect(cluster?.failures.size).toBe(0);
  });

  it.each([
    [10, true],
    [1000, false],
  ])('cut the log at each snapshot to disk (--snapshot-count %i)', async (snapshotCount, isCut) => {
    const members = await start({ snapshotCatchUpEntries: 5, snapshotCount });
    const late = members.find(({ isLeader }) => !isLeader) as LocalMember;
    cluster?.network.isolate(late.cluster.localMemberId);
    const leader = await leaderAmong(members.filter((member) => member !== late));
    for (let i = 0; i < 50; i++) await put(leader, `k${i}`);
    const sendSnapshot = vi.spyOn(leader.transport, 'sendSnapshot');
    cluster?.network.heal();
    await catchUp(late);
    expect(sendSnapshot.mock.calls.length > 0).toBe(isCut);
    expect(await hashes(members)).toHaveProperty('size', 1);
  });

  it('reconnect after all of them were stopped', async () => {
    const [first] = await start();
    for (let i = 0; i < 20; i++) await put(first as LocalMember, `k${i}`);
    await cluster?.stopAll();
    const again = (await cluster?.startAll())?.map(({ member }) => member) ?? [];
    for (const member of again) await catchUp(member);
    for (const member of again) expect(member.store.currentRevision).toBe(21);
    expect(await put(again[1] as LocalMember, 'k')).toBe(22);
  });
});

/** Waits until a member is up to date. A read fails if the leader changes, and is then repeated. */
async function catchUp(member: LocalMember): Promise<void> {
  for (;;) {
    try {
      await member.linearizableRead();
      return;
    } catch (error) {
      if (!isEtcdError(error, 'LeaderChanged')) throw error;
    }
  }
}

async function leaderAmong(members: readonly LocalMember[]): Promise<LocalMember> {
  for (;;) {
    const leader = members.find(({ isLeader }) => isLeader);
    if (leader !== undefined) return leader;
    await sleep(10);
  }
}
