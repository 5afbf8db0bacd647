import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { replaceFile } from '../../../src/base/platform/files/whole-file.js';
import { CorruptionChecker } from '../../../src/member/corruption/corruption-checker.js';
import { RECOVERY_RECORD } from '../../../src/member/repair/recovery-record.js';
import { AuthRoleAddRequest } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { DIRECTORIES } from '../member.js';
import type { Profile } from '../profile.js';
import type { Three } from '../scenario.js';
import { running } from '../scene.js';
import { Generation } from './generation.js';
import { type SavedSnapshot, Site } from './site.js';

/*
 * Single orders of events that random procedures leave out or rarely reach. The site checks each
 * answer, and fails if a restored member replaces its log.
 */

const WHILE_MILLIS = 6000;
const RECORD = `${DIRECTORIES.member}/${RECOVERY_RECORD}`;

type Script = (site: Site, members: Three, saved: SavedSnapshot) => Promise<void>;

/** Runs a script on a cluster that has had writes since a snapshot was saved. */
function onUsedCluster(script: Script, changes: Partial<Profile> = {}): Promise<void> {
  const quiet = { members: 3, faults: [], preVote: true, snapshotCount: 10_000, ...changes };
  const site = new Site(1, quiet);
  site.faults.heal([]);
  return site.run(async () => {
    site.start(...site.members);
    await site.settle();
    const saved = site.save(site.members[0] as Three[0]);
    await site.settle();
    await script(site, site.members as Three, saved);
  });
}

/** Restores one member after the other, and leaves the last one running with its old data a while. */
async function restoreHostByHost(site: Site, [a, b, c]: Three, saved: SavedSnapshot) {
  const old = site.generationOf(a);
  const next = new Generation('the restore', saved.keys);
  for (const member of [a, b, c]) {
    await site.restore(member, saved, next);
    site.network.withoutHistory.delete(member.id);
    old.isOver = member !== a;
    site.start(member);
    await site.scheduler.sleep(WHILE_MILLIS);
    if (member === a) {
      expect(a.isServing).toBe(false);
      await site.serve([b, c]);
    } else {
      await site.serve([a, b]);
      expect(await site.read(c)).toBe(member === c);
    }
  }
  await site.settle();
}

describe('a restore host by host is not undone', () => {
  it.each([true, false])('by members that send no id (pre-votes: %s)', (preVote) =>
    onUsedCluster(
      async (site, members, saved) => {
        site.stop(...members);
        for (const { id } of members) site.network.withoutHistory.add(id);
        site.start(...members);
        await site.settle();
        await restoreHostByHost(site, members, saved);
      },
      { preVote },
    ),
  );

  it('by members that were restored from the same snapshot earlier', () =>
    onUsedCluster(async (site, members, saved) => {
      await restoreHostByHost(site, members, saved);
      await restoreHostByHost(site, members, saved);
    }));
});

describe('a member that was left out does not serve', () => {
  /** The new log grows beyond the old one, whose terms are the same, so Raft sees no conflict. */
  const outgrow = async (site: Site, [a, b, c]: Three): Promise<void> => {
    site.generationOf(c).isOver = true;
    site.start(a, b);
    for (let round = 0; round < 20; round++) await site.serve([a, b]);
    site.start(c);
    await site.scheduler.sleep(WHILE_MILLIS);
    await site.serve([a, b]);
    expect([c.isServing, c.local?.leaderId]).toEqual([false, 0n]);
  };

  it('after a reset', () =>
    onUsedCluster(async (site, [a, b, c]) => {
      const next = new Generation('the reset', []);
      site.stop(c);
      for (const member of [a, b]) site.empty(member, 'new', next);
      await outgrow(site, [a, b, c]);
    }));

  it('after a second restore of the same snapshot', () =>
    onUsedCluster(async (site, [a, b, c], saved) => {
      await restoreHostByHost(site, [a, b, c], saved);
      const next = new Generation('the second restore', saved.keys);
      site.stop(c);
      for (const member of [a, b]) await site.restore(member, saved, next);
      await outgrow(site, [a, b, c]);
    }));

  it('after the restore of a cluster whose first entries only an earlier release has seen', () =>
    onUsedCluster(
      async (site, [a, b, c], saved) => {
        await site.forgetHistories();
        site.start(a, b, c);
        await site.settle();
        expect(running(c).history.text).toBe('new/');
        const next = new Generation('the restore', saved.keys);
        site.stop(c);
        for (const member of [a, b]) await site.restore(member, saved, next);
        await outgrow(site, [a, b, c]);
      },
      { snapshotCount: 6, snapshotCatchUpEntries: 2 },
    ));
});

it('a member whose snapshot came before the first request learns it from its leader', () =>
  onUsedCluster(async (site, [a, b, c], saved) => {
    const next = new Generation('the restore', saved.keys);
    site.stop(a, b, c);
    await site.restore(a, saved, next);
    site.start(a);
    await site.scheduler.sleep(100);
    // The leader can commit nothing, and so applies no request, until they have its snapshot.
    for (const member of [b, c]) site.empty(member, 'existing', next);
    site.start(b, c);
    await site.settle();
    const { text } = running(a).history;
    expect(text).toMatch(/\/\w+$/);
    expect([b, c].map((member) => running(member).history.text)).toEqual([text, text]);
  }));

describe('a restored member', () => {
  it('joins members that were restored with it and send no id', () =>
    onUsedCluster(async (site, [a, b, c], saved) => {
      const next = new Generation('the restore', saved.keys);
      for (const member of [a, b, c]) await site.restore(member, saved, next);
      for (const { id } of [a, b]) site.network.withoutHistory.add(id);
      site.start(a, b);
      await site.serve([a, b]);
      site.start(c);
      await site.settle();
    }));

  it('keeps away from one that was restored from another snapshot', () =>
    onUsedCluster(async (site, [a, b, c], saved) => {
      const later = site.save(a);
      const next = new Generation('the restore', saved.keys);
      await site.restore(a, saved, next);
      await site.restore(b, later, new Generation('the mistake', later.keys));
      await site.restore(c, saved, next);
      site.start(a, b);
      await site.scheduler.sleep(WHILE_MILLIS);
      expect([a.isServing, b.isServing]).toEqual([false, false]);
      site.start(c);
      await site.serve([a, c]);
      expect(b.isServing).toBe(false);
    }));

  it('starts although an earlier release has taken it for an emptied one', () =>
    onUsedCluster(async (site, members, saved) => {
      const next = new Generation('the restore', saved.keys);
      const record = JSON.stringify({ step: 'noticed', evidence: 'it has run before' });
      for (const member of members) {
        await site.restore(member, saved, next);
        await member.disk.edit((fs) => replaceFile(fs, RECORD, record));
      }
      site.start(...members);
      await site.settle();
    }));

  it('raises no alarm for the hash of a member from before', () =>
    onUsedCluster(async (site, [a, b, c], saved) => {
      const next = new Generation('the restore', saved.keys);
      for (const member of [a, b]) await site.restore(member, saved, next);
      site.start(a, b);
      await site.serve([a, b]);
      const leader = [a, b].map(running).find(({ isLeader }) => isLeader) ?? running(a);
      expect(running(c).store.currentRevision).toBeGreaterThan(leader.store.currentRevision);
      await new CorruptionChecker(leader, silentLogger).periodicCheck();
      await site.serve([a, b]);
    }));
});

describe('emptied members that have met a member from before', () => {
  const meet = async (site: Site, [a, b, c]: Three): Promise<Generation> => {
    const next = new Generation('the reset', []);
    site.stop(a, b, c);
    for (const member of [a, b]) site.empty(member, 'existing', next);
    site.start(c);
    for (const member of [a, b]) {
      site.start(member);
      await site.scheduler.sleep(WHILE_MILLIS);
      expect(await member.disk.fs.stat(RECORD)).toBeDefined();
    }
    return next;
  };

  it('wait while that member is down, even after a restart', () =>
    onUsedCluster(async (site, [a, b, c]) => {
      await meet(site, [a, b, c]);
      site.stop(a, b, c);
      for (const member of [a, b]) site.setState(member, 'new');
      site.start(a, b);
      await site.scheduler.sleep(3 * WHILE_MILLIS);
      expect([a.isServing, b.isServing]).toEqual([false, false]);
    }));

  it('go on when that member is emptied too', () =>
    onUsedCluster(async (site, [a, b, c]) => {
      const next = await meet(site, [a, b, c]);
      site.empty(c, 'new', next);
      site.start(c);
      await site.settle();
    }));
});

it('the emptied follower of two catches up with a leader that remembers it', () =>
  onUsedCluster(
    async (site, [a, b]) => {
      const follower = running(a).isLeader ? b : a;
      site.empty(follower, 'existing', site.generationOf(a));
      site.start(follower);
      await site.settle();
    },
    { members: 2 },
  ));

describe('a member that is rebuilt from a snapshot with all keys', () => {
  it.each([true, false])('joins its running cluster (ids are sent: %s)', (hasIds) =>
    onUsedCluster(async (site, [a, b, c]) => {
      site.stop(a, b, c);
      if (!hasIds) for (const { id } of [b, c]) site.network.withoutHistory.add(id);
      site.start(a, b, c);
      await site.settle();
      await site.restore(a, site.save(b), site.generationOf(b));
      a.allowRejoining();
      site.start(a);
      await site.until('it serves', () => a.isServing);
      await site.settle();
    }),
  );

  it('waits if the restore undoes a change of the roles', () =>
    onUsedCluster(async (site, [a, b]) => {
      const saved = site.save(b);
      const role = { name: 'later' };
      await running(b).propose('authRoleAdd', role, AuthRoleAddRequest.encode(role).finish());
      await site.restore(a, saved, new Generation('the restore', saved.keys));
      site.start(a);
      await site.scheduler.sleep(2 * WHILE_MILLIS);
      expect(a.isServing).toBe(false);
    }));

  it('keeps its data beside the survivor of a quorum loss', () =>
    onUsedCluster(async (site, [a, b, c]) => {
      const saved = site.save(c);
      const next = new Generation('the restore', saved.keys);
      for (const member of [a, b]) await site.restore(member, saved, next);
      site.start(a);
      await site.scheduler.sleep(2 * WHILE_MILLIS);
      site.start(b);
      await site.serve([a, b]);
    }));
});

describe('a follower that was rolled back before its leader', () => {
  const leaderFirst = (members: Three) =>
    members.toSorted((a, b) => +running(b).isLeader - +running(a).isLeader) as unknown as Three;

  it.each([true, false])('serves once all are rolled back (pre-votes: %s)', (preVote) =>
    onUsedCluster(
      async (site, members) => {
        const images = await site.imageMachines();
        const [leader, ...followers] = leaderFirst(members);
        for (const member of followers) site.rollBack(member, images, images.generation);
        site.start(...followers);
        await site.scheduler.sleep(WHILE_MILLIS);
        for (const { disk } of followers) expect(await disk.fs.stat(RECORD)).toBeDefined();
        site.rollBack(leader, images, images.generation);
        site.start(leader);
        await site.settle();
      },
      { preVote },
    ),
  );

  it('keeps its log although the next one answers before it notices its own rollback', () =>
    onUsedCluster(
      async (site, members) => {
        const images = await site.imageMachines();
        const [leader, first, second] = leaderFirst(members);
        for (const member of [first, second]) site.rollBack(member, images, images.generation);
        site.network.isBlocked = (from, to) => from === leader.id && to === second.id;
        site.start(first, second);
        await site.scheduler.sleep(WHILE_MILLIS);
        site.network.isBlocked = () => false;
        await site.scheduler.sleep(3 * WHILE_MILLIS);
        site.rollBack(leader, images, images.generation);
        site.start(leader);
        await site.settle();
      },
      { electionTicks: 80 },
    ));

  it('waits for a third member, and recovers the later writes from it', () =>
    onUsedCluster(async (site, members) => {
      const images = await site.imageMachines();
      const [leader, follower, third] = leaderFirst(members);
      site.stop(third);
      for (const member of [follower, leader]) {
        site.rollBack(member, images, site.generationOf(third));
        site.start(member);
        await site.scheduler.sleep(WHILE_MILLIS);
      }
      expect([follower.isServing, leader.isServing]).toEqual([false, false]);
      site.start(third);
      await site.settle();
    }));
});

it('a member that needs a snapshot is ready as soon as it has installed it', () =>
  onUsedCluster(
    async (site, [a, b, c]) => {
      for (let restart = 0; restart < 5; restart++) {
        site.stop(a);
        // A leader keeps its log for a while after it has sent a snapshot.
        await site.scheduler.sleep(6 * WHILE_MILLIS);
        for (let round = 0; round < 10; round++) await site.serve([b, c]);
        site.start(a);
        await site.until('it is ready', () => a.isServing, 1000);
      }
    },
    { snapshotCount: 6, snapshotCatchUpEntries: 2 },
  ));

it('a member that has recovered its log still knows its history after a restart', () =>
  onUsedCluster(async (site) => {
    const images = await site.imageMachines();
    const member = site.members.find(({ local }) => !local?.isLeader) as Three[0];
    const { text } = running(member).history;
    site.rollBack(member, images, site.generationOf(member));
    site.start(member);
    await site.settle();
    // Alone, it has no leader from which to learn the id again.
    site.stop(...site.members);
    site.start(member);
    await site.until('it runs', () => member.local !== undefined);
    expect(running(member).history.text).toBe(text);
  }));
