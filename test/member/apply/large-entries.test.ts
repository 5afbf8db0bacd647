import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { LocalMember } from '../../../src/member/local-member.js';
import {
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import type { MvccChange } from '../../../src/storage/mvcc/types.js';
import { type MemberDisks, newDisks, startMember } from '../../support/in-memory-member.js';

const KEYS = 3000;
const PREFIX = { key: Buffer.from('k/'), rangeEnd: Buffer.from('k0') };

let disks: MemberDisks;
let member: LocalMember;
let changes: MvccChange[];

/** Starts a member that interrupts a large entry after each step. */
async function start(): Promise<void> {
  ({ member } = await startMember(disks, { applySliceMillis: 0 }));
  changes = [];
  member.store.setChangeListener((change) => changes.push(change));
}

beforeEach(async () => {
  disks = newDisks();
  await start();
});

afterEach(() => member.stop());

async function put(keys: number, lease = 0n): Promise<void> {
  const success = Array.from({ length: keys }, (_, n) => {
    const key = Buffer.from(`k/${String(n).padStart(5, '0')}`);
    return { request: { $case: 'requestPut' as const, value: PutRequest.create({ key, lease }) } };
  });
  const request = TxnRequest.create({ success });
  await member.propose('txn', request, TxnRequest.encode(request).finish());
}

function deleteAll() {
  const request = DeleteRangeRequest.create(PREFIX);
  return member.propose('deleteRange', request, DeleteRangeRequest.encode(request).finish());
}

function count(): number {
  const { reader } = member.store;
  return reader.count('k/', 'k0', reader.revision);
}

/** Calls `look` in each turn of the event loop until `work` is done, and counts the turns. */
async function watchTurns(work: Promise<unknown>, look: () => void): Promise<number> {
  let isDone = false;
  const done = work.finally(() => {
    isDone = true;
  });
  let turns = 0;
  for (; !isDone; turns++) {
    await nextTurn();
    if (!isDone) look();
  }
  await done;
  return turns;
}

describe('a large entry', () => {
  it('takes many turns, during which readers see the previous state', async () => {
    await put(KEYS);
    const { currentRevision } = member.store;
    const applied = member.appliedIndex;
    const seen = new Set<string>();
    const turns = await watchTurns(deleteAll(), () => {
      const { store, appliedIndex } = member;
      const known = [...store.changesFrom(currentRevision + 1)].length;
      seen.add([store.currentRevision, appliedIndex, count(), changes.length, known].join());
    });
    expect(turns).toBeGreaterThan(KEYS / 100);
    expect([...seen]).toEqual([[currentRevision, applied, KEYS, 1, 0].join()]);
    expect(count()).toBe(0);
    expect(changes.at(-1)).toMatchObject({ revision: currentRevision + 1 });
    expect(changes.at(-1)?.events).toHaveLength(KEYS);
  });

  it('does not block the Raft loop, and later writes wait until it is applied', async () => {
    await put(KEYS);
    const { committedIndex } = member;
    const order: string[] = [];
    const request = PutRequest.create({ key: Buffer.from('later') });
    const work = Promise.all([
      deleteAll().then(() => order.push('delete')),
      member.propose('put', request, PutRequest.encode(request).finish()).then(() => {
        order.push('put');
      }),
    ]);
    let isCommittedBefore = false;
    await watchTurns(work, () => {
      const isCommitted = member.committedIndex === committedIndex + 2;
      isCommittedBefore ||= isCommitted && member.appliedIndex === committedIndex;
    });
    expect(isCommittedBefore).toBe(true);
    expect(order).toEqual(['delete', 'put']);
  });

  it('keeps the keys of a lease visible until the lease is deleted', async () => {
    const grant = LeaseGrantRequest.create({ ID: 7n, TTL: 1000 });
    await member.propose('leaseGrant', grant, LeaseGrantRequest.encode(grant).finish());
    await put(KEYS, 7n);
    const sizes = new Set<number | undefined>();
    const revoke = { ID: 7n };
    const revoked = member.propose(
      'leaseRevoke',
      revoke,
      LeaseRevokeRequest.encode(revoke).finish(),
    );
    expect(
      await watchTurns(revoked, () => sizes.add(member.lessor.get(7n)?.keys.size)),
    ).toBeGreaterThan(KEYS / 100);
    expect([...sizes]).toEqual([KEYS]);
    expect(member.lessor.get(7n)).toBeUndefined();
    expect(count()).toBe(0);
  });

  it('is completed when the member stops, and no part of it is on disk before it is complete', async () => {
    await put(KEYS);
    await member.backend.commit();
    const { currentRevision } = member.store;
    const applied = member.appliedIndex;
    const deleted = deleteAll();
    while (member.committedIndex === applied) await nextTurn();
    await nextTurn();
    // The commit waits until the entry is complete, so a crash now would leave nothing of it.
    void member.backend.commit();
    const left = disks.backend.load().tables;
    const rowsOfDelete = [...rowsFrom(left.key, currentRevision + 1)];
    expect(member.appliedIndex).toBe(applied);
    expect(rowsOfDelete).toEqual([]);
    await member.stop();
    expect(await deleted).toMatchObject({ deleted: KEYS });
    await start();
    expect([member.store.currentRevision, count()]).toEqual([currentRevision + 1, 0]);
  });
});

function* rowsFrom(
  rows: ReturnType<MemberDisks['backend']['load']>['tables']['key'],
  revision: number,
): Generator<string> {
  const start = Buffer.alloc(8);
  start.writeBigUInt64BE(BigInt(revision));
  const cursor = rows.cursor(start.toString('latin1'));
  for (; cursor.key !== undefined; cursor.advance()) yield cursor.key;
}
