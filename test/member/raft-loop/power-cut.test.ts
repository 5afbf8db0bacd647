import { describe, expect, it } from 'vitest';
import { encodeConfChange } from '../../../src/raft/confchange/codec.js';
import { ConfChangeType } from '../../../src/raft/confchange/conf-change.js';
import { type Entry, MessageType } from '../../../src/raft/types.js';
import { requireNoLostEntries } from '../../../src/storage/wal/lost-entries.js';
import { newestSnapshot, readWal, type WalContents } from '../../../src/storage/wal/reader.js';
import { seededRandom } from '../../support/seeded-random.js';
import { SimulatedFs } from '../../support/simulated-fs.js';
import { Follower, put, until } from './follower.js';

const SEGMENT = '/wal/0000000000000000-0000000000000000.wal';
const SECTOR_BYTES = 512;

/** Reads a log as a start does. */
async function started(fs: SimulatedFs): Promise<WalContents> {
  const contents = await readWal(fs, '/wal', await newestSnapshot(fs, '/wal'));
  await requireNoLostEntries(fs, '/wal', contents);
  return contents;
}

function entries(first: number, last: number): Entry[] {
  const data = Buffer.alloc(200, 'x');
  return Array.from({ length: last - first + 1 }, (_, at) => ({
    ...put(first + at),
    term: 2,
    data,
  }));
}

/** Starts a follower with the entries 1 and 2 in its log. */
async function newFollower() {
  const disk = { syncs: 0 };
  const fs = new SimulatedFs({
    pace: async (operation) => {
      if (operation === 'sync') disk.syncs++;
    },
  });
  const follower = await Follower.start({}, fs);
  const settled = (index: number): Promise<void> =>
    until(
      () =>
        follower.failures.length > 0 ||
        follower.sent.some((sent) => sent.type === MessageType.AppResp && sent.index === index),
    );
  const append = (batch: readonly Entry[], commit: number): Promise<void> => {
    follower.append(batch, commit);
    return settled(batch.at(-1)?.index ?? 0);
  };
  /** Ends the follower without closing its log, which would sync it. */
  const cutPower = async (mode: 'lose' | 'tear', seed = 1): Promise<SimulatedFs> => {
    const left = fs.crash(seededRandom(seed), mode);
    await follower.loop.stop(new Error('no power'));
    return left;
  };
  await follower.wal.save(undefined, [put(1)]);
  await append([put(2)], 1);
  return { fs, disk, follower, settled, append, cutPower };
}

describe('a follower that lags behind the commit index', () => {
  it('needs one sync for a write', async () => {
    const { disk, follower, append } = await newFollower();
    disk.syncs = 0;
    await append(entries(3, 9), 9);
    await append(entries(10, 19), 15);
    expect(disk.syncs).toBe(2);
    await follower.stop();
  });

  it('starts with any sectors of its last write', async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const { fs, append, cutPower } = await newFollower();
      await append(entries(3, 5), 5);
      fs.failNext({ operation: 'sync', code: 'EIO' });
      await append(entries(6, 14), 5 + (seed % 10));
      const { tail } = await started(await cutPower('tear', seed));
      expect(tail.lastIndex, `seed ${seed}`).toBeGreaterThanOrEqual(5);
    }
  });

  it.each([2, 9])(
    'notices a hole from a synced write into the last (commit: %i)',
    async (commit) => {
      const { fs, append, cutPower } = await newFollower();
      await append(entries(3, 9), commit);
      const { offset } = (await started(fs)).tail;
      await append(entries(10, 19), 19);
      const left = await cutPower('lose');
      const file = await left.open(SEGMENT, { write: true });
      const start = offset - (offset % SECTOR_BYTES) - SECTOR_BYTES;
      await file.write([Buffer.alloc(3 * SECTOR_BYTES)], start);
      await expect(started(left)).rejects.toThrow('but entry 9 was committed');
    },
  );

  it('notices a hole in a synced write that did not change the commit index', async () => {
    const { append, cutPower } = await newFollower();
    await append(entries(3, 3), 1);
    await append(entries(4, 12), 1);
    await append(entries(13, 14), 14);
    const left = await cutPower('lose');
    const file = await left.open(SEGMENT, { write: true });
    await file.write([Buffer.alloc(SECTOR_BYTES)], 2 * SECTOR_BYTES);
    await expect(started(left)).rejects.toThrow('records of later writes follow');
  });

  it('still knows after a power cut that a change of the members is committed', async () => {
    const { append, cutPower } = await newFollower();
    const change = { id: 1n, type: ConfChangeType.AddNode, nodeId: 4n, context: Buffer.alloc(0) };
    await append([{ ...encodeConfChange(change), term: 2, index: 3 }], 3);
    expect((await started(await cutPower('lose'))).hardState?.commit).toBe(3);
  });
});

describe('a snapshot from the leader', () => {
  it('survives a power cut once it is acknowledged, also in a term that is known', async () => {
    const { follower, settled, cutPower } = await newFollower();
    follower.receiveSnapshot();
    await settled(10);
    expect((await started(await cutPower('lose'))).tail.lastIndex).toBe(10);
  });

  it('leaves no gap if the entries behind it are torn', async () => {
    for (let seed = 1; seed <= 30; seed++) {
      const { fs, follower, append, cutPower } = await newFollower();
      fs.failNext({ operation: 'sync', code: 'EIO', skip: seed % 3 });
      follower.receiveSnapshot();
      await append(entries(11, 16), 16);
      const { tail } = await started(await cutPower('tear', seed));
      expect(tail.lastIndex, `seed ${seed}`).toBeGreaterThanOrEqual(2);
    }
  });
});
