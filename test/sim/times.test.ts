import { describe, expect, it } from 'vitest';
import { LeaseRevokeRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { Role } from '../../src/raft/types.js';
import { GOOD_DISK } from './disk.js';
import type { SimulatedMember } from './member.js';
import { onCluster } from './scenario.js';
import { running, type Scene } from './scene.js';

/*
 * The times of a server with default settings, on the simulated clock. They are written out, so
 * that a changed constant fails a test.
 */

const ALONE = { members: 1 };
const NEVER_ABORTED = new AbortController().signal;
/** An entry is committed and applied within this time on fast disks, in ms. */
const COMMIT_MILLIS = 10;

function expectBetween(millis: number, least: number, most: number): void {
  expect(Math.round(millis)).toBeGreaterThanOrEqual(least);
  expect(Math.round(millis)).toBeLessThanOrEqual(most);
}

function remainingMillis(member: SimulatedMember, id: bigint): number {
  const { lessor } = running(member);
  const lease = lessor.get(id);
  if (lease === undefined) throw new Error(`lease ${id} has ended`);
  return lessor.remainingMillis(lease);
}

const untilEnded = (scene: Scene, member: SimulatedMember, id: bigint): Promise<number> =>
  scene.until('the lease ends', () => !running(member).lessor.has(id));

async function nextLeader(scene: Scene, former: SimulatedMember): Promise<SimulatedMember> {
  await scene.until('another member leads', () => (scene.leader ?? former) !== former);
  return scene.leader as SimulatedMember;
}

function slowDown(members: readonly SimulatedMember[], syncMillis: number): void {
  for (const { disk } of members) disk.conditions = { ...GOOD_DISK, syncMillis };
}

describe('a lease', () => {
  it('ends at the first check after its TTL, and checks are 500 ms apart', () =>
    onCluster(async (scene, [member]) => {
      const ends: Promise<number>[] = [];
      for (let id = 1n; id <= 30n; id++) {
        await scene.grant(member, id, 2);
        ends.push(
          untilEnded(scene, member, id).then((lasted) => {
            expectBetween(lasted, 2000, 2500 + COMMIT_MILLIS);
            return scene.now;
          }),
        );
        await scene.sleep(50);
      }
      const times = await Promise.all(ends);
      const checks = new Set(
        times.map((time) => 10 * Math.round((time - Math.min(...times)) / 10)),
      );
      expect([...checks].slice(0, 4)).toEqual([0, 500, 1000, 1500]);
    }, ALONE));

  it('has at least 2 s, and its whole TTL again after a renewal', () =>
    onCluster(async (scene, [member]) => {
      await scene.grant(member, 1n, 1);
      await scene.sleep(1999);
      expect(remainingMillis(member, 1n)).toBeCloseTo(1);
      await running(member).leases.renew(1n, NEVER_ABORTED);
      expect(remainingMillis(member, 1n)).toBeCloseTo(2000);
    }, ALONE));

  it('has its TTL and an election timeout when its leader has died, as in etcd', () =>
    onCluster(async (scene, [leader]) => {
      await scene.grant(leader, 1n, 3);
      scene.switchOff('keep', leader);
      expect(remainingMillis(await nextLeader(scene, leader), 1n)).toBeCloseTo(4000);
    }));

  it('is renewed and asked for at the next leader, as soon as that replaces a frozen one', () =>
    onCluster(async (scene, [leader, ...followers]) => {
      await scene.grant(leader, 1n, 6);
      await scene.sleep(100);
      leader.process?.pause(20_000);
      const answers: unknown[] = [];
      for (const { leases } of followers.map(running)) {
        void leases.renew(1n, NEVER_ABORTED).then((ttl) => answers.push(ttl));
        void leases.timeToLive(1n, false).then((time) => answers.push(time?.grantedTtlSeconds));
      }
      await nextLeader(scene, leader);
      await scene.until('the calls are answered', () => answers.length === 4, 100);
      expect(answers).toEqual([6, 6, 6, 6]);
    }));

  it('loses at most 750 ms while the process is paused', () =>
    onCluster(async (scene, [member]) => {
      await scene.grant(member, 1n, 3);
      member.process?.pause(10_000);
      await scene.sleep(10_001);
      expectBetween(remainingMillis(member, 1n), 2249, 2750);
    }, ALONE));

  it.each([1, 3])(
    'gains nothing from syncs of 2 s, while another is renewed (%i members)',
    (count) =>
      onCluster(
        async (scene, members) => {
          const [leader, other = leader] = members;
          await scene.grant(leader, 2n, 2);
          await scene.grant(leader, 1n, 8);
          slowDown(members, 1900);
          slowDown([leader], 2000);
          const end = scene.repeat(500, () => {
            void scene.write(leader);
            void scene.send({ kind: 'keepAlive', lease: 2n }, other);
          });
          await scene.sleep(7900);
          expect(remainingMillis(leader, 1n)).toBeCloseTo(100);
          expectBetween(await untilEnded(scene, leader, 1n), 2100, 4600 + COMMIT_MILLIS);
          expectBetween(remainingMillis(leader, 2n), 1490, 2000);
          end();
        },
        { members: count },
      ),
  );

  it('gains nothing from disks that pause together', () =>
    onCluster(async (scene, [leader]) => {
      await scene.grant(leader, 1n, 8);
      const end = scene.repeat(300, () => void scene.write(leader));
      for (const _ of [1, 2]) {
        await scene.pauseDisks(2000);
        await scene.sleep(1500);
      }
      expect(remainingMillis(leader, 1n)).toBeCloseTo(1000);
      end();
    }));

  it('gains the time in which a renewal waits for the disk, except for the first second', () =>
    onCluster(async (scene, [member]) => {
      await scene.grant(member, 1n, 2);
      await scene.grant(member, 2n, 5);
      member.disk.hang = 'all';
      await scene.sleep(2500);
      // This waits for the revocation, and so would all later renewals of its stream.
      void scene.send({ kind: 'keepAlive', lease: 1n }, member);
      await scene.sleep(10_000);
      expectBetween(remainingMillis(member, 2n), 1500, 2500);
    }, ALONE));
});

describe('a lease on a leader whose disk hangs', () => {
  it('keeps its remaining time under the next leader, but gets at least 1 s', () =>
    onCluster(async (scene, [leader, follower]) => {
      await scene.grant(leader, 2n, 2);
      await scene.grant(leader, -1n, 4);
      leader.disk.hang = 'all';
      void scene.write(follower);
      const waited = await scene.until('it resigns', () => scene.leader !== leader);
      const next = await nextLeader(scene, leader);
      expect(remainingMillis(next, -1n)).toBeCloseTo(4000 - waited);
      expect(remainingMillis(next, 2n)).toBeCloseTo(1000);

      // The third member has those times too, but this leader may have renewed the lease since.
      await scene.sleep(COMMIT_MILLIS);
      const third = scene.members.find((member) => member !== leader && member !== next);
      await running(next).transferLeadership(third?.id ?? 0n);
      expect(remainingMillis(await nextLeader(scene, next), -1n)).toBeCloseTo(5000);
    }));

  it('is renewed through a follower without delay, unless that has applied its revocation', () =>
    onCluster(async (scene, [leader, follower]) => {
      await scene.grant(leader, 1n, 3);
      const { leases } = running(follower);
      await leases.renew(1n, NEVER_ABORTED);
      leader.disk.hang = 'all';
      await scene.write(follower);
      const asked = scene.now;
      expect(await leases.renew(1n, NEVER_ABORTED)).toBe(3);
      expectBetween(scene.now - asked, 0, 4);
      await scene.send({ kind: 'revoke', lease: 1n }, follower);
      await expect(leases.renew(1n, NEVER_ABORTED)).rejects.toThrow('lease not found');
    }));

  it('does not pass its time on to a new lease with its id', () =>
    onCluster(async (scene, [leader, follower]) => {
      await scene.grant(leader, 1n, 2);
      leader.disk.hang = 'all';
      const request = { ID: 1n };
      await running(follower).propose(
        'leaseRevoke',
        request,
        LeaseRevokeRequest.encode(request).finish(),
      );
      await scene.grant(follower, 1n, 3);
      expect(remainingMillis(await nextLeader(scene, leader), 1n)).toBeCloseTo(4000);
    }));
});

describe('an election', () => {
  it('begins 10 to 19 ticks of 100 ms after the last word of a leader', () =>
    onCluster(async (scene, [leader, follower, other]) => {
      scene.switchOff('keep', leader, other);
      await scene.sleep(COMMIT_MILLIS);
      const core = follower.life?.opened.node.raft.core;
      const waits = new Set<number>();
      const untilCampaign = () =>
        scene.until('it campaigns', () => core?.role === Role.PreCandidate);
      await untilCampaign();
      for (let round = 0; round < 100; round++) {
        core?.becomeFollower(core.term, leader.id);
        waits.add(Math.round(await untilCampaign()));
      }
      expect([...waits].sort()).toEqual([
        1000, 1100, 1200, 1300, 1400, 1500, 1600, 1700, 1800, 1900,
      ]);
    }));

  it('is not needed if the leader hands over', () =>
    onCluster(async (scene, [leader]) => {
      const start = scene.now;
      void running(leader).handOver();
      await nextLeader(scene, leader);
      expectBetween(scene.now - start, 0, 2 * COMMIT_MILLIS);
    }));

  it('succeeds although each sync takes longer than its timeout', () =>
    onCluster(async (scene, [leader, ...others]) => {
      slowDown(others, 2000);
      // Equal timeouts would split the vote, which takes another round.
      for (const [at, { life }] of others.entries()) {
        Object.assign(life?.opened.node.raft.core ?? {}, {
          randomizedElectionTimeout: 12 + 5 * at,
        });
      }
      scene.switchOff('keep', leader);
      const start = scene.now;
      await nextLeader(scene, leader);
      // The timeout, the candidate's sync, at most two of its voter, and one for the first entry.
      expectBetween(scene.now - start, 900 + 3 * 2000, 1900 + 4 * 2000 + 2 * COMMIT_MILLIS);
    }));
});

describe('a leader steps down', () => {
  const untilDown = (scene: Scene, leader: SimulatedMember): Promise<number> =>
    scene.until('it steps down', () => !running(leader).isLeader);

  it('one election timeout after the last check that found a majority', () =>
    onCluster(async (scene, [leader, ...others]) => {
      const core = leader.life?.opened.node.raft.core;
      await scene.until('it is about to check', () => core?.electionElapsed === 9);
      scene.switchOff('keep', ...others);
      expect(await untilDown(scene, leader)).toBeCloseTo(100 + 1000);
    }));

  it.each(['all', 'database'] as const)(
    'at the first tick after 1 s if its disk hangs: %s',
    (hang) =>
      onCluster(async (scene, [leader]) => {
        leader.disk.hang = hang;
        void scene.write(leader);
        expectBetween(await untilDown(scene, leader), 1000, 1100 + COMMIT_MILLIS);
      }),
  );

  it('at the first tick after 5 s if all disks hang', () =>
    onCluster(async (scene, [leader]) => {
      void scene.pauseDisks(6000);
      void scene.write(leader);
      expectBetween(await untilDown(scene, leader), 5000, 5100 + COMMIT_MILLIS);
    }));

  it('one or two election timeouts after the disks of its followers have hung for 5 s', () =>
    onCluster(async (scene, [leader, ...others]) => {
      void scene.pauseDisks(8000, others);
      void scene.write(leader);
      expectBetween(await untilDown(scene, leader), 5900, 7100);
    }));
});

describe('a request without a majority', () => {
  it.each([
    [
      'write',
      7100,
      (member: SimulatedMember) =>
        running(member).propose('leaseRevoke', { ID: 0n }, Buffer.alloc(0)),
    ],
    ['read', 7000, (member: SimulatedMember) => running(member).linearizableRead()],
  ])('times out after 7 s: %s', (_, latest, send) =>
    onCluster(async (scene, [leader, ...others]) => {
      scene.switchOff('keep', ...others);
      const start = scene.now;
      await expect(send(leader)).rejects.toThrow('timed out');
      expectBetween(scene.now - start, 7000, latest);
    }),
  );

  it('is not held up by the check of an unknown token', () =>
    onCluster(async (scene, [leader, other, last]) => {
      scene.switchOff('keep', leader, other);
      await scene.until('the leader is lost', () => running(last).leaderId === 0n);
      const start = scene.now;
      await running(last).catchUp();
      expectBetween(scene.now - start, 0, COMMIT_MILLIS);
    }));

  it('waits 1 s for a leader if it is a renewal', () =>
    onCluster(async (scene, [leader, ...others]) => {
      scene.switchOff('keep', ...others);
      await scene.until('it steps down', () => !running(leader).isLeader);
      const start = scene.now;
      await expect(running(leader).leases.renew(1n, NEVER_ABORTED)).rejects.toThrow('no leader');
      expect(scene.now - start).toBeCloseTo(1000);
    }));
});
