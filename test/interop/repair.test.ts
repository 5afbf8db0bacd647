import { expect, it, onTestFinished } from 'vitest';
import { type ClusterMember, ClusterProcesses } from '../support/cluster-processes.js';
import { flipText, REPAIRED, rebuildPair, timesLogged } from '../support/damaged-member.js';
import { describeReleases } from '../support/describe-releases.js';
import { tempDir } from '../support/temp-dir.js';

/** Until its first snapshot, after this many entries, etcd has its whole log. */
const SNAPSHOT_ENTRIES = 500;

describeReleases('a damaged member', ['main', 4], (release) => {
  it('gets the state from etcd, as entries or as a snapshot', async () => {
    const flagsOf = (name: string) => [
      `--snapshot-count=${name === 'm2' ? 100 : SNAPSHOT_ENTRIES}`,
    ];
    const plan = { kinds: 'rro', release, flagsOf };
    const cluster = await ClusterProcesses.start(await tempDir(), plan);
    onTestFinished(() => cluster.stop());
    const [first, second, ours] = cluster.members as [ClusterMember, ClusterMember, ClusterMember];
    const client = cluster.client([first]);
    const write = async (count: number): Promise<void> => {
      for (let done = 0; done < count; done += 250) {
        const keys = Array.from({ length: 250 }, (_, n) => Buffer.from(`key-${done + n}`));
        await Promise.all(keys.map((key) => client.kv.put({ key, value: key })));
      }
    };
    const repair = async (times: number): Promise<void> => {
      await cluster.moveLeader(first);
      await client.kv.put({ key: Buffer.from('k'), value: Buffer.from(`balance=${times}`) });
      const before = await cluster.requireEqualHashes();
      await ours.end('SIGTERM');
      expect(flipText(ours, `balance=${times}`)).toBe(true);
      ours.start();
      await ours.until('is repaired', () => timesLogged(ours, REPAIRED) === times);
      await ours.untilServing();
      expect(await cluster.requireEqualHashes()).toEqual(before);
      const members = async (each: ClusterMember) =>
        (await each.client.cluster.memberList(true)).members;
      expect(await members(ours)).toEqual(await members(first));
    };

    await write(250);
    await repair(1);
    // Newer releases shorten their log in memory before their first snapshot on disk.
    const snapshots = release.minor >= 6 ? 1 : 0;
    expect(timesLogged(ours, 'received the state')).toBe(snapshots);

    // Without a successor, the leader must be elected again, with the vote of the damaged member.
    await write(SNAPSHOT_ENTRIES);
    await cluster.requireEqualHashes();
    await second.end();
    await repair(2);
    expect(timesLogged(ours, 'received the state')).toBe(snapshots + 1);
  });

  it('says why it waits if the only other voter has a shorter log, and its advice works', async () => {
    const plan = { kinds: 'ro', release, flagsOf: () => ['--snapshot-count=10'] };
    const cluster = await ClusterProcesses.start(await tempDir(), plan);
    onTestFinished(() => cluster.stop());
    const [real, ours] = cluster.members as [ClusterMember, ClusterMember];
    const row = { key: Buffer.from('k'), value: Buffer.from('balance=1') };
    await cluster.moveLeader(ours);
    await ours.client.kv.put(row);
    await cluster.requireEqualHashes();
    // The entry reaches only the leader's log. It must be there before the leader steps down, so
    // the put does not wait for the killed process to be gone.
    const ended = real.end();
    const bounds = { deadlineMillis: ours.client.deadlineIn(1000) };
    await expect(ours.client.kv.put({ key: Buffer.from('lost') }, bounds)).rejects.toThrow();
    await ended;
    await ours.end('SIGTERM');
    expect(flipText(ours, 'balance=1')).toBe(true);
    real.start();
    ours.start();
    await ours.until('gives the reason', () => ours.log.includes('has a shorter log'));
    await rebuildPair(real, ours);
    expect((await ours.client.kv.range({ key: row.key })).kvs).toMatchObject([row]);
  });
});
