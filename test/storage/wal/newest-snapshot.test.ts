import { expect, it } from 'vitest';
import { newestSnapshot, validSnapshots } from '../../../src/storage/wal/reader.js';
import { SimulatedFs } from '../../support/simulated-fs.js';
import { createWriter, entry, state, VOTERS, WAL } from './support.js';

it('finds the newest snapshot even when only the end of the log is read', async () => {
  const fs = new SimulatedFs();
  const writer = await createWriter(fs, { segmentBytes: 2048 });
  const check = async (newest: number) => {
    await writer.sync();
    expect((await newestSnapshot(fs, WAL))?.index).toBe(newest);
    expect((await validSnapshots(fs, WAL)).at(-1)?.index).toBe(newest);
  };
  const save = async (from: number, to: number, commit: number) => {
    for (let at = from; at <= to; at++) {
      await writer.save(state(1, commit), [entry(at, 'x'.repeat(300))]);
    }
  };
  await check(0);
  await save(1, 20, 20);
  await check(0);
  await writer.saveSnapshot({ index: 18, term: 1, confState: VOTERS });
  await check(18);
  await save(21, 40, 20);
  await check(18);
  // A snapshot from the leader, beyond the end of the log.
  await writer.saveSnapshot({ index: 100, term: 1, confState: VOTERS });
  await check(18);
  await save(101, 120, 100);
  await check(100);
  await writer.saveSnapshot({ index: 20, term: 1, confState: VOTERS });
  await check(100);
  await writer.saveSnapshot({ index: 119, term: 1, confState: VOTERS });
  await check(100);
  await save(121, 121, 119);
  await check(119);
  await writer.close();
});
