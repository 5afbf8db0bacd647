import { describe, expect, it } from 'vitest';
import { GOOD_DISK } from './disk.js';
import type { SimulatedMember } from './member.js';
import { onCluster, onNewCluster, type Three } from './scenario.js';
import { running, type Scene } from './scene.js';

/*
 * The guards of a member, and the harmless events that are most like what they guard against. The
 * simulator fails if a member exits or recovers its log without a cause, or if a write is lost.
 */

/** Empties a member's directory, and starts it while no other member can tell it that. */
async function startEmptied(scene: Scene, member: SimulatedMember): Promise<void> {
  scene.switchOff('keep', ...scene.members);
  member.empty();
  scene.parts.invariants.forgetMember(member.id);
  scene.start(member);
  await scene.sleep(100);
}

describe('a member whose directory was emptied', () => {
  it.each([
    { preVote: true, restarts: false },
    { preVote: false, restarts: false },
    { preVote: true, restarts: true },
  ])('elects no member that lacks writes, and recovers: %j', ({ preVote, restarts }) =>
    onCluster(
      async (scene, [sound, emptied, behind]) => {
        scene.switchOff('keep', behind);
        await scene.write(sound);
        await startEmptied(scene, emptied);
        if (restarts) emptied.crash('lose');
        scene.start(behind);
        await scene.sleep(8000);
        expect(scene.leader).toBeUndefined();
        await scene.serve(sound, emptied, behind);
        expect(running(emptied).store.currentRevision).toBe(2);
      },
      { preVote },
    ),
  );

  it('elects the only other voter, which has all writes', () =>
    onCluster(
      async (scene, [sound, emptied]) => {
        await scene.write(sound);
        await startEmptied(scene, emptied);
        await scene.serve(sound, emptied);
        expect(running(emptied).store.currentRevision).toBe(2);
      },
      { members: 2 },
    ));
});

describe('a new member', () => {
  it.each(['012', '021', '102', '120', '201', '210'])(
    'completes a bare majority in any order: %s',
    (order) =>
      onNewCluster(async (scene, members) => {
        const ordered: readonly unknown[] = [...order].map((at) => members[Number(at)]);
        const [first, second, last] = ordered as Three;
        scene.start(first);
        await scene.sleep(2500);
        await scene.serve(first, second);
        await scene.write(second);
        scene.switchOff('lose', first, second);
        await scene.serve(last, second);
        expect(running(last).store.currentRevision).toBe(2);
      }),
  );

  it('votes after a power cut that took all it had heard from its first leader', () =>
    onNewCluster(async (scene, [first, second, last]) => {
      await scene.serve(first, second);
      const { network } = scene.parts;
      for (const { id } of [first, second]) network.cut(id, last.id);
      scene.start(last);
      await scene.until('it knows the members', () => last.local?.appliedIndex === 3);
      last.disk.hang = 'all';
      network.mendAll();
      await scene.sleep(6000);
      expect(running(last).leaderId).toBe(scene.leader?.id);
      expect(running(last).isNew).toBe(true);
      scene.switchOff('lose', first, second, last);
      last.disk.hang = undefined;
      await scene.serve(last, second);
    }));
});

describe('after a power cut', () => {
  it.each([1, 2, 3, 4, 5, 6])('a member whose disk lagged completes a majority: seed %i', (seed) =>
    onCluster(
      async (scene, [leader, lagging, sound]) => {
        lagging.disk.conditions = { ...GOOD_DISK, syncMillis: 300 };
        const end = scene.repeat(30, () => void scene.write(leader));
        await scene.sleep(450);
        end();
        const revision = running(leader).store.currentRevision;
        scene.switchOff('tear', leader, lagging, sound);
        lagging.disk.conditions = { ...GOOD_DISK };
        await scene.serve(lagging, sound);
        expect(running(lagging).store.currentRevision).toBeGreaterThanOrEqual(revision);
      },
      { seed, valueBytes: 150 },
    ),
  );

  it('a leader does not blame a follower for entries that it had not acknowledged', () =>
    onCluster(async (scene, [leader, follower]) => {
      follower.disk.hang = 'all';
      await scene.write(leader);
      await scene.sleep(200);
      scene.switchOff('lose', follower);
      follower.disk.hang = undefined;
      await scene.serve(follower);
      expect(running(follower).store.currentRevision).toBe(2);
    }));

  it('a member starts whose database is ahead of the commit index in its log', () =>
    onCluster(
      async (scene, [member]) => {
        await scene.write(member);
        await running(member).backend.commit();
        scene.switchOff('lose', member);
        await scene.serve(member);
        expect(running(member).store.currentRevision).toBe(2);
      },
      { members: 1 },
    ));

  it('a member is repaired from one whose database is ahead of its commit index', () =>
    onCluster(async (scene, [sound, damaged, lost]) => {
      scene.switchOff('keep', damaged);
      damaged.damageDatabase();
      await scene.write(sound);
      await running(sound).backend.commit();
      scene.switchOff('lose', sound, lost);
      await scene.serve(sound, damaged);
      expect(running(damaged).store.currentRevision).toBe(2);
    }));

  it('a repair that was interrupted does not count towards the limit', () =>
    onCluster(
      async (scene, [leader, member]) => {
        for (let count = 0; count < 10; count++) await scene.write(leader);
        await scene.sleep(200);
        scene.switchOff('keep', member);
        member.damageDatabase();
        member.disk.hang = 'database';
        for (let count = 0; count < 4; count++) {
          scene.start(member);
          await scene.sleep(1500);
          scene.switchOff('lose', member);
        }
        expect(member.disk.wasRepaired).toBe(true);
        member.disk.hang = undefined;
        await scene.serve(member);
      },
      { snapshotCount: 5 },
    ));
});

describe('a leader stays', () => {
  const stays = (event: (scene: Scene, members: Three) => Promise<unknown>) => () =>
    onCluster(async (scene, members) => {
      const leader = running(members[0]);
      const { term } = leader;
      await event(scene, members);
      await scene.sleep(2000);
      expect([leader.isLeader, leader.term]).toEqual([true, term]);
    });

  it(
    'if one of its syncs takes just under a second',
    stays(async (scene, [leader]) => {
      leader.disk.conditions = { ...GOOD_DISK, syncMillis: 990 };
      await scene.write(leader);
      await scene.sleep(3000);
      // An idle cluster comes to rest.
      const { committedIndex } = running(leader);
      await scene.sleep(3000);
      expect(running(leader).committedIndex).toBe(committedIndex);
    }),
  );

  it(
    'if all disks pause, even right after its followers have synced',
    stays(async (scene, [leader, follower]) => {
      leader.disk.hang = 'all';
      await scene.write(follower);
      await scene.pauseDisks(4700);
    }),
  );

  it(
    'if the disks of its followers pause for just under 5 s',
    stays((scene, [leader, ...others]) =>
      Promise.all([scene.pauseDisks(4800, others), scene.write(leader)]),
    ),
  );

  it(
    'if its process pauses for less than an election timeout',
    stays(async (scene, [leader]) => {
      leader.process?.pause(790);
      await scene.write(leader);
    }),
  );

  it(
    'if a follower was cut off and returns',
    stays(async (scene, [leader, follower]) => {
      scene.parts.network.cut(leader.id, follower.id);
      await scene.sleep(4000);
      scene.parts.network.mendAll();
    }),
  );
});
