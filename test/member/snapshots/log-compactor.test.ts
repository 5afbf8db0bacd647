import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { LogCompactor, MAX_KEPT_LOG_BYTES } from '../../../src/member/snapshots/log-compactor.js';
import { MemoryStorage } from '../../../src/raft/memory-storage.js';
import { EMPTY_CONF_STATE, EntryType } from '../../../src/raft/types.js';

const CATCH_UP = 50;
/** All entries share this buffer, so the test needs little memory. */
const DATA = Buffer.alloc(1024 * 1024);
const ENTRIES = MAX_KEPT_LOG_BYTES / DATA.length;

function setUp(needsLog: boolean, confState = EMPTY_CONF_STATE, catchUpBytes?: number) {
  const storage = new MemoryStorage();
  const compactor = new LogCompactor(
    {
      storage,
      logger: silentLogger,
      snapshotCatchUpEntries: CATCH_UP,
      catchUpBytes,
      needsLog: () => needsLog,
      confState: () => confState,
    },
    0,
  );
  const apply = (count: number): void => {
    for (let entry = 0; entry < count; entry++) {
      const index = storage.lastIndex() + 1;
      storage.append([{ type: EntryType.Normal, term: 1, index, data: DATA }]);
      compactor.onApplied(index);
    }
  };
  return { storage, apply };
}

describe('the log in memory', () => {
  it('is compacted every hundred entries, and keeps the entries that lagging members need', () => {
    const { storage, apply } = setUp(false);
    apply(100);
    expect(storage.firstIndex()).toBe(1);
    apply(1);
    expect(storage.firstIndex()).toBe(101 - CATCH_UP + 1);
    apply(101);
    expect(storage.firstIndex()).toBe(202 - CATCH_UP + 1);
    expect(storage.snapshot().index).toBe(202);
  });

  it('keeps only a few large entries if there is no other member', () => {
    const { storage, apply } = setUp(false, { ...EMPTY_CONF_STATE, voters: [1n] });
    apply(16);
    expect(storage.firstIndex()).toBe(1);
    apply(1);
    expect(storage.firstIndex()).toBe(18);
    expect(storage.term(17)).toBe(1);
    apply(300);
    expect(storage.bytes).toBeLessThanOrEqual(DATA.length);
  });

  it('keeps as many of the newest large entries for other members as its memory allows', () => {
    const { storage, apply } = setUp(false, EMPTY_CONF_STATE, 20 * DATA.length);
    apply(20);
    for (let entry = 0; entry < 300; entry++) {
      apply(1);
      expect(storage.bytes).toBeGreaterThanOrEqual(10 * DATA.length);
      expect(storage.bytes).toBeLessThanOrEqual(20 * DATA.length);
    }
  });

  it('is kept while a member is receiving a snapshot, up to the memory limit', () => {
    const { storage, apply } = setUp(true);
    apply(ENTRIES);
    expect(storage.firstIndex()).toBe(1);
    apply(200);
    expect(storage.firstIndex()).toBeGreaterThan(1);
    const first = storage.firstIndex();
    apply(ENTRIES / 2);
    expect(storage.firstIndex()).toBe(first);
    expect(storage.bytes).toBeLessThan(MAX_KEPT_LOG_BYTES);
  });
});
