import { describe, expect, it } from 'vitest';
import { decodeConfChange } from '../../src/raft/confchange/codec.js';
import { RaftError } from '../../src/raft/errors.js';
import { MemoryStorage } from '../../src/raft/memory-storage.js';
import { RawNode } from '../../src/raft/raw-node.js';
import type { Ready, StorageAppend } from '../../src/raft/ready.js';
import { EMPTY_CONF_STATE, type Entry, EntryType, Role } from '../../src/raft/types.js';
import { memberConfig } from './support/node.js';

/** A member with a simulated disk. Raft's storage contains only what was synced. */
class Member {
  storage = new MemoryStorage();
  node: RawNode;
  readonly applied: string[] = [];
  /** Appends that were returned by Raft but not written yet. */
  readonly disk: StorageAppend[] = [];

  constructor() {
    this.node = new RawNode(memberConfig(1n, this.storage));
    this.node.bootstrap([{ id: 1n, context: Buffer.from('first') }]);
  }

  takeReady(): Ready {
    const ready = this.node.ready();
    if (ready.append !== undefined) this.disk.push(ready.append);
    if (ready.apply !== undefined) {
      for (const entry of ready.apply.entries) this.#apply(entry);
      this.node.applyDone(ready.apply);
    }
    return ready;
  }

  #apply(entry: Entry): void {
    if (entry.type === EntryType.Normal) this.applied.push(entry.data.toString());
    else this.node.applyConfChange(decodeConfChange(entry));
  }

  /** Writes the oldest append to disk. */
  sync(): void {
    const append = this.disk.shift();
    if (append === undefined) throw new Error('nothing to sync');
    this.storage.append(append.entries);
    if (append.hardState !== undefined) this.storage.setHardState(append.hardState);
    expect(this.node.appendDone(append)).toEqual([]);
  }

  settle(): void {
    while (this.node.hasReady() || this.disk.length > 0) {
      if (this.node.hasReady()) this.takeReady();
      else this.sync();
    }
  }

  /** Loses everything that is not on disk and restarts. Applies the log from the beginning. */
  crash(): void {
    const storage = new MemoryStorage();
    const last = this.storage.lastIndex();
    storage.append(this.storage.entries(1, last + 1, Number.POSITIVE_INFINITY));
    const { hardState } = this.storage.initialState();
    if (hardState !== undefined) storage.setHardState(hardState);
    this.disk.length = 0;
    this.applied.length = 0;
    this.storage = storage;
    this.node = new RawNode(memberConfig(1n, storage));
  }
}

function elected(): Member {
  const member = new Member();
  member.settle();
  member.node.campaign();
  member.settle();
  return member;
}

describe('a single voter', () => {
  it('bootstraps at term 1 and is elected at term 2', () => {
    const member = new Member();
    const ready = member.takeReady();
    expect(ready.hardState).toEqual({ term: 1, vote: 0n, commit: 1 });
    expect(ready.mustSync).toBe(true);
    expect(ready.apply).toBeUndefined();
    member.settle();
    expect(member.node.status()).toMatchObject({ role: Role.Follower, term: 1, applied: 1 });
    member.node.campaign();
    member.settle();
    expect(member.node.status()).toMatchObject({ role: Role.Leader, term: 2, lead: 1n, commit: 2 });
  });

  it('starts an election when the election timeout has passed', () => {
    const member = new Member();
    member.settle();
    for (let tick = 0; tick < 9; tick++) member.node.tick();
    expect(member.node.hasReady()).toBe(false);
    member.node.tick();
    member.settle();
    expect(member.node.status().role).toBe(Role.Leader);
  });

  it('does not become leader before its own vote is on disk', () => {
    const member = new Member();
    member.settle();
    member.node.campaign();
    while (member.node.hasReady()) member.takeReady();
    expect(member.node.status().role).toBe(Role.PreCandidate);
    member.sync();
    while (member.node.hasReady()) member.takeReady();
    expect(member.node.status().role).toBe(Role.Candidate);
    expect(member.disk.at(-1)).toMatchObject({ mustSync: true, hardState: { vote: 1n } });
    member.sync();
    expect(member.node.status().role).toBe(Role.Leader);
  });

  it('commits a batch of proposals when their append is on disk, not before', () => {
    const member = elected();
    member.node.propose(Buffer.from('a'));
    member.node.proposeBatch([Buffer.from('b'), Buffer.from('c')]);
    const ready = member.takeReady();
    expect(ready.append?.entries.map((entry) => entry.data.toString())).toEqual(['a', 'b', 'c']);
    expect(ready.append?.mustSync).toBe(true);
    expect(ready.messages).toEqual([]);
    expect(member.node.hasReady()).toBe(false);
    member.sync();
    const next = member.takeReady();
    expect(member.applied).toEqual(['', 'a', 'b', 'c']);
    expect(next.append).toMatchObject({ entries: [], mustSync: false, responses: [] });
  });

  it('accepts further proposals while an append is in progress', () => {
    const member = elected();
    member.node.propose(Buffer.from('a'));
    member.takeReady();
    member.node.propose(Buffer.from('b'));
    const second = member.takeReady();
    expect(second.append?.entries.map((entry) => entry.data.toString())).toEqual(['b']);
    member.sync();
    member.takeReady();
    expect(member.applied).toEqual(['', 'a']);
    member.settle();
    expect(member.applied).toEqual(['', 'a', 'b']);
  });

  it('applies at most maxCommittedSizePerReady at a time', () => {
    const member = elected();
    const batch = Array.from({ length: 3 }, () => Buffer.alloc(600 * 1024, 'x'));
    member.node.proposeBatch(batch);
    member.takeReady();
    member.sync();
    expect(member.takeReady().committedEntries).toHaveLength(1);
    expect(member.takeReady().committedEntries).toHaveLength(1);
    expect(member.takeReady().committedEntries).toHaveLength(1);
    expect(member.node.hasReady()).toBe(false);
  });

  it('loses only unsaved entries in a crash', () => {
    const member = elected();
    member.node.propose(Buffer.from('kept'));
    member.settle();
    member.node.propose(Buffer.from('lost'));
    member.takeReady();
    member.crash();
    member.settle();
    expect(member.applied).toEqual(['', 'kept']);
    expect(member.node.status()).toMatchObject({ role: Role.Follower, term: 2 });
    member.node.campaign();
    member.settle();
    expect(member.node.status()).toMatchObject({ role: Role.Leader, term: 3 });
    expect(member.applied).toEqual(['', 'kept', '']);
  });

  it('commits saved entries after a restart, although it did not know that they were committed', () => {
    const member = elected();
    member.node.propose(Buffer.from('durable'));
    const { append } = member.takeReady();
    if (append === undefined) throw new Error('no append');
    // The write succeeds, but Raft is not told about it.
    member.storage.append(append.entries);
    member.crash();
    member.settle();
    expect(member.applied).toEqual(['']);
    member.node.campaign();
    member.settle();
    expect(member.applied).toEqual(['', 'durable', '']);
  });

  it('answers a read request at once with the commit index', () => {
    const member = elected();
    member.node.readIndex(Buffer.from('12345678'));
    const ready = member.takeReady();
    expect(ready.readStates).toEqual([{ index: 2, context: Buffer.from('12345678') }]);
    expect(member.node.hasReady()).toBe(false);
  });

  it('drops proposals while it is not the leader', () => {
    const member = new Member();
    member.settle();
    expect(() => member.node.propose(Buffer.from('a'))).toThrow(RaftError);
    expect(() => member.node.propose(Buffer.from('a'))).toThrow('raft proposal dropped');
  });

  it('limits the size of uncommitted entries, but accepts one proposal of any size', () => {
    const storage = new MemoryStorage();
    const confState = { ...EMPTY_CONF_STATE, voters: [1n] };
    storage.applySnapshot({ data: Buffer.alloc(0), index: 1, term: 1, confState });
    const node = new RawNode(
      memberConfig(1n, storage, {
        maxUncommittedSize: 100,
        asyncStorageWrites: false,
        preVote: false,
      }),
    );
    const turn = (): void => {
      const ready = node.ready();
      storage.append(ready.entries);
      if (ready.hardState !== undefined) storage.setHardState(ready.hardState);
      node.advance();
    };
    node.campaign();
    while (node.hasReady()) turn();
    node.propose(Buffer.alloc(1000));
    expect(() => node.propose(Buffer.alloc(1))).toThrow('raft proposal dropped');
    node.propose(Buffer.alloc(0));
    while (node.hasReady()) turn();
    node.propose(Buffer.alloc(60));
    node.propose(Buffer.alloc(40));
    expect(() => node.propose(Buffer.alloc(1))).toThrow('raft proposal dropped');
  });
});
