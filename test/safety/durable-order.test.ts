/**
 * Durable steps happen in an order that survives a power failure between any two. A member is started
 * from what the disks hold at each step, with each part of them being the slowest in turn.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import type { LocalMember } from '../../src/member/local-member.js';
import { CompactionRequest, PutRequest } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { snapshotFileName } from '../../src/storage/snap/snapshot-file.js';
import { purgeOldest } from '../../src/storage/wal/purge.js';
import { newestSnapshot } from '../../src/storage/wal/reader.js';
import { get } from '../storage/mvcc/support.js';
import { type MemberDisks, openInMemory } from '../support/in-memory-member.js';
import { MemoryCluster } from '../support/memory-cluster.js';
import { until } from '../support/until.js';
import { RecordedDisks, type SlowPart } from './recorded-disks.js';

const WAL = '/data/member/wal';
const SNAP = '/data/member/snap';
const KEYS = 3;
const SETTINGS = {
  snapshotCount: 3,
  snapshotCatchUpEntries: 2,
  walSegmentBytes: 400,
  compactionBatchLimit: 2,
  // Only the test starts an election.
  electionTicks: 1_000_000,
  initialElectionTickAdvance: false,
};

/** What the clients have been told. */
interface Acknowledged {
  revision: number;
  compactRevision: number;
}

interface Remains extends Acknowledged {
  readonly step: string;
  readonly disks: MemberDisks;
  readonly isPurged: boolean;
}

/** Overwrites a few keys in turn, so that a revision alone says what its state must be. */
class Writer {
  readonly #member: LocalMember;
  /** The applied index after each write. */
  readonly #indexes: number[] = [];

  constructor(member: LocalMember) {
    this.#member = member;
  }

  async put(): Promise<number> {
    const revision = this.#indexes.length + 2;
    const [key, value] = [Buffer.from(`k${revision % KEYS}`), Buffer.from(`${revision}`)];
    const request = PutRequest.create({ key, value });
    await this.#member.propose('put', request, PutRequest.encode(request).finish());
    this.#indexes.push(this.#member.appliedIndex);
    return revision;
  }

  revisionAt(index: number): number {
    return 1 + this.#indexes.filter((each) => each <= index).length;
  }
}

function valuesAt(revision: number): number[] {
  return Array.from({ length: KEYS }, (_, at) => revision - at).filter((each) => each > 1);
}

/** Collects what a power failure would leave at each step, if the WAL had just been purged. */
function record(disks: RecordedDisks, member: LocalMember, acknowledged: Acknowledged): Remains[] {
  const remains: Remains[] = [];
  const isHeld = (name: string): boolean => member.holdsLogSegment(name);
  disks.onStep = async (step) => {
    const left = { step, disks: disks.afterPowerFailure(), ...acknowledged };
    const purged = await purgeOldest(left.disks.fs, WAL, { suffix: '.wal', max: 1, isHeld });
    remains.push({ ...left, isPurged: purged.length > 0 });
  };
  return remains;
}

async function expectRecovery(remains: Remains, writer: Writer, isAlone: boolean): Promise<void> {
  const { fs } = remains.disks;
  const snapshot = await newestSnapshot(fs, WAL);
  if (snapshot?.index) {
    expect(await fs.readDirectory(SNAP)).toContain(snapshotFileName(snapshot.term, snapshot.index));
  }
  // The rows are in memory. Without this file, a leader's database would be taken for etcd's own.
  await (await fs.open(`${SNAP}/db.lmdb`, { create: true, write: true })).close();
  const { member } = await openInMemory(
    remains.disks,
    { electionTicks: SETTINGS.electionTicks, compactionSleepMillis: 0 },
    // A follower whose log has lost entries logs an error, and then waits for its peers.
    { logger: { ...silentLogger, error: (message) => expect.fail(message) } },
  );
  try {
    expect(member.isCatchingUp, 'the log has lost entries').toBe(false);
    member.start();
    if (isAlone) await member.whenLeader().then(() => member.linearizableRead());
    while (member.appliedIndex < member.committedIndex) await nextTurn();
    await member.store.whenCompactionsEnd();

    const { currentRevision, compactRevision } = member.store;
    // A follower has told no client anything, but must have what it claims to have applied.
    const due = isAlone ? remains.revision : writer.revisionAt(member.appliedIndex);
    expect(currentRevision).toBeGreaterThanOrEqual(due);
    expect(compactRevision).toBeGreaterThanOrEqual(remains.compactRevision);
    const first = Math.max(1, compactRevision);
    for (let revision = first; revision <= currentRevision; revision++) {
      const values = get(member.store, '\0', '\0', revision).map(({ value }) => Number(value));
      expect(values.sort((a, b) => b - a)).toEqual(valuesAt(revision));
    }
    const rows = [...member.backend.range('key', Buffer.of(0))];
    expect(rows).toHaveLength(valuesAt(first).length + currentRevision - first);
  } finally {
    await member.stop();
  }
}

async function expectRecoveries(all: Remains[], writer: Writer, isAlone: boolean): Promise<void> {
  expect(all.some(({ isPurged }) => isPurged)).toBe(true);
  for (const remains of all) {
    await expectRecovery(remains, writer, isAlone).catch((cause: unknown) => {
      throw new Error(`a power failure before ${remains.step}: ${cause}`, { cause });
    });
  }
}

describe.each<SlowPart>(['database', 'WAL', 'snapshot files'])('with a slow %s', (slow) => {
  it('a member keeps all that it has acknowledged, amid snapshots and a compaction', async () => {
    const disks = new RecordedDisks(slow);
    const { member } = await openInMemory(disks, SETTINGS, { openBackend: disks.openBackend });
    onTestFinished(() => member.stop());
    member.start();
    await member.whenLeader();
    const writer = new Writer(member);
    const acknowledged = { revision: 1, compactRevision: -1 };
    const remains = record(disks, member, acknowledged);
    const write = async (): Promise<void> => {
      for (let count = 0; count < 8; count++) acknowledged.revision = await writer.put();
    };

    await write();
    const request = CompactionRequest.create({ revision: acknowledged.revision - 1 });
    const payload = CompactionRequest.encode(request).finish();
    const { finished } = await member.propose('compaction', request, payload);
    acknowledged.compactRevision = request.revision;
    await Promise.all([write(), finished]);
    // Without a next write, nothing takes the commit index to the disk in passing.
    for (let count = 0; count < 8; count++) {
      acknowledged.revision = await writer.put();
      await disks.untilIdle();
    }
    await member.stop();
    await expectRecoveries(remains, writer, true);
  });

  it("a follower has its old state or all of a leader's snapshot", async () => {
    const cluster = new MemoryCluster(['a', 'b', 'late'], SETTINGS);
    onTestFinished(() => cluster.stopAll());
    const disks = new RecordedDisks(slow);
    const { member: leader } = await cluster.start('a');
    await cluster.start('b');
    const { member: late } = await cluster.start('late', disks, disks.openBackend);
    await until('there is a leader', () => {
      if (!leader.isLeader) leader.campaign();
      return leader.isLeader;
    });
    const writer = new Writer(leader);
    const write = async (count: number): Promise<void> => {
      for (let left = count; left > 0; left--) await writer.put();
    };
    const caughtUp = () =>
      until('it has caught up', () => late.appliedIndex >= leader.appliedIndex);

    await write(2);
    await caughtUp();
    cluster.network.isolate(late.cluster.localMemberId);
    await write(16);
    const remains = record(disks, late, { revision: 1, compactRevision: -1 });
    cluster.network.heal();
    await caughtUp();
    await write(1);
    await caughtUp();
    await cluster.stopAll();
    expect([...cluster.failures]).toEqual([]);
    expect(remains.map(({ step }) => step)).toContain('the replacement of the database');
    await expectRecoveries(remains, writer, false);
  });
});
