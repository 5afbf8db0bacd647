import { PendingRevocations } from '../../src/member/apply/pending-revocations.js';
import { LeaseClock } from '../../src/member/lease/lease-clock.js';
import { Lessor } from '../../src/member/lease/lessor.js';
import { LocalMember } from '../../src/member/local-member.js';
import { IndexWaits } from '../../src/member/raft-loop/index-waits.js';
import { StallWatch } from '../../src/member/raft-loop/stall-watch.js';
import { WatchHub } from '../../src/member/watch/watch-hub.js';
import { WatchStream } from '../../src/member/watch/watch-stream.js';
import { RaftLog } from '../../src/raft/log.js';
import { RawNode } from '../../src/raft/raw-node.js';
import { MessageType, NONE, Role } from '../../src/raft/types.js';
import type { RowBatch, RowSource } from '../../src/storage/backend/backend.js';
import { MemoryBackend } from '../../src/storage/backend/memory.js';
import { MvccStore } from '../../src/storage/mvcc/store.js';
import { WalWriter } from '../../src/storage/wal/writer.js';
import type { Profile } from './profile.js';

/** A bug that is planted in the code and that the simulator must find. */
export interface SeededBug {
  readonly name: string;
  /**
   * The seed at which the search starts; default: 1. Setting it to a seed that is known to find the
   * bug only saves time.
   */
  readonly firstSeed?: number;
  /** Profile settings that are necessary for the bug to have an effect. */
  readonly profile?: Partial<Profile>;
  /** Plants the bug. The returned function removes it again. */
  readonly plant: () => () => void;
}

/**
 * Replaces a method of a class. `make` receives the original method and returns the new one. The
 * returned function restores the original.
 */
function replace<Owner extends object, Name extends keyof Owner>(
  prototype: Owner,
  name: Name,
  make: (original: Owner[Name]) => Owner[Name],
): () => void {
  const original = prototype[name];
  prototype[name] = make(original);
  return () => {
    prototype[name] = original;
  };
}

function both(...undo: readonly (() => void)[]): () => void {
  return () => {
    for (const each of undo) each();
  };
}

const CONSISTENT_INDEX = 'consistent_index';

export const SEEDED_BUGS: readonly SeededBug[] = [
  {
    name: 'vote twice in a term',
    firstSeed: 13,
    plant: () =>
      replace(
        RawNode.prototype,
        'step',
        (step) =>
          function (this: RawNode, message) {
            const { core } = this.raft;
            if (message.type === MessageType.Vote && message.term === core.term) {
              if (core.role === Role.Follower) {
                core.vote = NONE;
                core.lead = NONE;
              }
            }
            step.call(this, message);
          },
      ),
  },
  {
    name: 'grant votes to candidates with an outdated log',
    firstSeed: 17,
    plant: () => replace(RaftLog.prototype, 'isUpToDate', () => () => true),
  },
  {
    name: 'acknowledge before the sync',
    plant: () =>
      replace(
        WalWriter.prototype,
        'save',
        (save) =>
          async function (this: WalWriter, state, entries) {
            save.call(this, state, entries).catch(() => {});
          },
      ),
  },
  {
    name: 'commit entries of an older term by counting replicas',
    firstSeed: 42,
    plant: () =>
      replace(
        RaftLog.prototype,
        'maybeCommit',
        () =>
          function (this: RaftLog, index) {
            if (index <= this.committed || index > this.lastIndex()) return false;
            this.commitTo(index);
            return true;
          },
      ),
  },
  {
    name: 'append entries without checking the previous entry',
    firstSeed: 74,
    profile: { members: 3, faults: ['isolate', 'split'], faultMillis: 300 },
    plant: () =>
      replace(
        RaftLog.prototype,
        'maybeAppend',
        (maybeAppend) =>
          function (this: RaftLog, index, term, entries, commit) {
            const isGap = index > this.lastIndex();
            return maybeAppend.call(
              this,
              index,
              isGap ? term : (this.term(index) ?? term),
              entries,
              commit,
            );
          },
      ),
  },
  {
    name: 'lose the hard state',
    plant: () =>
      replace(
        WalWriter.prototype,
        'save',
        (save) =>
          function (this: WalWriter, _state, entries) {
            return save.call(this, undefined, entries);
          },
      ),
  },
  {
    name: 'lose the vote',
    plant: () =>
      replace(
        WalWriter.prototype,
        'save',
        (save) =>
          function (this: WalWriter, state, entries) {
            const lost = state === undefined ? state : { ...state, vote: NONE };
            return save.call(this, lost, entries);
          },
      ),
  },
  {
    name: 'apply the last entry twice after a restart',
    profile: { snapshotCount: 10_000 },
    plant: () =>
      replace(
        MemoryBackend.prototype,
        'put',
        (put) =>
          function (this: MemoryBackend, bucket, key, value) {
            const isIndex = bucket === 'meta' && Buffer.from(key).toString() === CONSISTENT_INDEX;
            if (!isIndex) {
              put.call(this, bucket, key, value);
              return;
            }
            const late = Buffer.from(value);
            late.writeBigUInt64BE(late.readBigUInt64BE(0) - 1n);
            put.call(this, bucket, key, late);
          },
      ),
  },
  {
    name: 'accept puts under leases that do not exist',
    plant: () =>
      both(
        replace(MvccStore.prototype, 'hasLease', () => () => true),
        replace(
          Lessor.prototype,
          'attach',
          (attach) =>
            function (this: Lessor, id, key) {
              if (this.has(id)) attach.call(this, id, key);
            },
        ),
      ),
  },
  {
    name: 'read without ReadIndex',
    firstSeed: 11,
    plant: () => replace(LocalMember.prototype, 'linearizableRead', () => async () => {}),
  },
  {
    name: 'deliver an event twice',
    plant: () =>
      replace(
        WatchStream.prototype,
        'pushEvents',
        (pushEvents) =>
          function (this: WatchStream, watcher, revision, events) {
            pushEvents.call(this, watcher, revision, events);
            if (revision % 20 === 0) pushEvents.call(this, watcher, revision, events);
          },
      ),
  },
  {
    name: 'lose an event',
    plant: () =>
      replace(
        WatchHub.prototype,
        'notify',
        (notify) =>
          function (this: WatchHub, change) {
            if (change.revision % 20 !== 0) notify.call(this, change);
          },
      ),
  },
  {
    name: 'delete the keys of a revoked lease only on the leader',
    plant: () =>
      replace(
        Lessor.prototype,
        'revoke',
        (revoke) =>
          function (this: Lessor, id, deleteKeys) {
            const { isPrimary } = this;
            return revoke.call(this, id, function* (keys) {
              if (isPrimary) yield* deleteKeys(keys);
            });
          },
      ),
  },
  {
    name: 'acknowledge lease renewals without extending the lease',
    firstSeed: 131,
    plant: () =>
      replace(
        Lessor.prototype,
        'renew',
        () =>
          function (this: Lessor, id) {
            return this.get(id)?.ttlSeconds ?? 0;
          },
      ),
  },
  {
    name: 'never expire a lease',
    plant: () => replace(Lessor.prototype, 'takeExpired', () => () => []),
  },
  {
    name: 'omit the newest change when a snapshot is installed',
    plant: () =>
      replace(
        MemoryBackend.prototype,
        'replaceWith',
        (replaceWith) =>
          function (this: MemoryBackend, source, adopt) {
            return replaceWith.call(this, withoutLastKey(source), adopt);
          },
      ),
  },
  {
    name: 'commit half of a large entry',
    firstSeed: 37,
    profile: { keysAtOnce: 300, faults: ['crash'], faultMillis: 300 },
    plant: () => replace(MemoryBackend.prototype, 'hold', () => () => {}),
  },
  {
    name: 'treat a lagging member as one that has caught up',
    firstSeed: 28,
    plant: () => replace(IndexWaits.prototype, 'wait', () => async () => {}),
  },
  {
    name: 'let leases expire on a leader whose disk hangs',
    profile: { members: 3, faults: ['hung-disk'], holdsLease: true, durationMillis: 15_000 },
    plant: () =>
      both(
        replace(StallWatch.prototype, 'look', () => () => 0),
        replace(PendingRevocations.prototype, 'has', () => () => true),
        replace(Lessor.prototype, 'prolong', () => () => {}),
      ),
  },
  {
    name: 'let leases expire while the process is paused',
    profile: { members: 1, faults: ['pause'], faultMillis: 2500, holdsLease: true },
    plant: () => replace(LeaseClock.prototype, 'allow', () => () => {}),
  },
];

async function* withoutLastKey(source: RowSource): AsyncGenerator<RowBatch> {
  for await (const batch of source) {
    yield batch.bucket === 'key' ? { ...batch, rows: batch.rows.slice(0, -1) } : batch;
  }
}
