import { expect, it } from 'vitest';
import type { Random } from '../../../src/base/platform/random/random.js';
import { requireNoLostEntries } from '../../../src/storage/wal/lost-entries.js';
import { readWal } from '../../../src/storage/wal/reader.js';
import { WalError } from '../../../src/storage/wal/wal-error.js';
import { WalWriter } from '../../../src/storage/wal/writer.js';
import { damageLog } from '../../support/log-damage.js';
import { ManualClock } from '../../support/manual-clock.js';
import { seededRandom } from '../../support/seeded-random.js';
import { SimulatedFs } from '../../support/simulated-fs.js';

const WAL = '/wal';
const SEEDS = Array.from({ length: 150 }, (_, at) => at + 1);

/** Writes a log as a leader does. Returns a function that makes one more write. */
async function newLog(fs: SimulatedFs, random: Random) {
  const options = { clock: new ManualClock(), segmentBytes: 8192 << random.integer(4) };
  const writer = await WalWriter.create(fs, WAL, Buffer.from('member'), options);
  const log = { term: 2, lastIndex: 0 };
  const write = async (): Promise<void> => {
    const commit = log.lastIndex;
    if (random.integer(8) === 0) log.term++;
    const state = { term: log.term, vote: 1n, commit };
    // A new commit index alone stays in memory until the next write.
    if (random.integer(3) === 0) await writer.save(state, []);
    const entries = Array.from({ length: 1 + random.integer(5) }, (_, at) => ({
      type: 0 as const,
      term: log.term,
      index: commit + 1 + at,
      data: random.bytes(random.integer(900)),
    }));
    await writer.save(state, entries);
    log.lastIndex += entries.length;
  };
  for (let count = 8 + random.integer(12); count > 0; count--) await write();
  return { log, write };
}

/** Returns the last index of a log that a member would start from, or undefined if it is refused. */
async function acceptedEnd(fs: SimulatedFs): Promise<number | undefined> {
  try {
    const contents = await readWal(fs, WAL);
    await requireNoLostEntries(fs, WAL, contents);
    return contents.tail.lastIndex;
  } catch (error) {
    if (error instanceof WalError) return undefined;
    throw error;
  }
}

it('accepts every write that a power failure has torn, even if its later sectors survived', async () => {
  for (const seed of SEEDS) {
    const random = seededRandom(seed);
    const fs = new SimulatedFs();
    const { log, write } = await newLog(fs, random);
    fs.failNext({ operation: 'sync', code: 'EIO' });
    await expect(write()).rejects.toThrow('EIO');
    const end = await acceptedEnd(fs.crash(random, 'tear'));
    expect(end, `seed ${seed}`).toBeGreaterThanOrEqual(log.lastIndex);
  }
});

it.each(['zeroed block', 'garbled block', 'flipped bit'] as const)(
  'never accepts a log that ends early at a %s',
  async (damage) => {
    let refused = 0;
    for (const seed of SEEDS) {
      const random = seededRandom(seed);
      const fs = new SimulatedFs();
      const { log } = await newLog(fs, random);
      const done = await damageLog(fs, WAL, damage, 0, random);
      const end = await acceptedEnd(fs);
      if (end === undefined) refused++;
      else expect(end, `seed ${seed}: ${done}`).toBe(log.lastIndex);
    }
    expect(refused).toBeGreaterThan(0.9 * SEEDS.length);
  },
);

it('refuses a last segment that is empty, and a commit index beyond the last entry', async () => {
  const fs = new SimulatedFs();
  const options = { clock: new ManualClock(), segmentBytes: 4096 };
  const writer = await WalWriter.create(fs, WAL, Buffer.from('member'), options);
  const check = async () => requireNoLostEntries(fs, WAL, await readWal(fs, WAL));
  const entry = { type: 0 as const, term: 2, index: 1, data: Buffer.alloc(5000, 'x') };
  await writer.save({ term: 2, vote: 1n, commit: 0 }, [entry]);
  await check();
  await writer.save({ term: 3, vote: 1n, commit: 2 }, []);
  await expect(check()).rejects.toThrow('but entry 2 was committed');
  await fs.open(`${WAL}/${writer.heldSegments.at(-1)}`, { write: true, truncate: true });
  await expect(check()).rejects.toThrow('but the file lacks its first records');
});
