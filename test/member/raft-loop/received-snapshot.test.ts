import { afterEach, describe, expect, it } from 'vitest';
import { encodeConfChange } from '../../../src/raft/confchange/codec.js';
import { ConfChangeType } from '../../../src/raft/confchange/conf-change.js';
import type { Entry } from '../../../src/raft/types.js';
import { Follower, Gate, LEADER, LOCAL, put, turns, until } from './follower.js';

const GONE = 4n;
const EMPTY = Buffer.alloc(0);

/** Creates an entry that adds a member. The later snapshot no longer contains that member. */
function addition(index: number): Entry {
  const change = { id: 1n, type: ConfChangeType.AddNode, nodeId: GONE, context: EMPTY };
  return { ...encodeConfChange(change), term: 1, index };
}

let follower: Follower | undefined;

afterEach(async () => {
  await follower?.stop();
  follower = undefined;
});

describe('a snapshot from the leader', () => {
  it('waits for configuration changes that are being applied', async () => {
    const gate = new Gate();
    let isOpen = false;
    follower = await Follower.start({ backpressure: () => (isOpen ? undefined : gate.passed) });
    follower.append([put(2), addition(3), put(4)], 4);
    await until(() => follower?.node.raft.core.log.applying === 4);
    follower.receiveSnapshot();
    await turns(20);
    isOpen = true;
    gate.open();
    await until(() => follower?.loop.appliedIndex === 10);
    expect(follower.applied).toEqual(['entry 2', 'entry 3', 'entry 4', 'snapshot 10']);
    expect(follower.voters).toEqual([LOCAL, LEADER, 3n]);
    expect(follower.failures).toEqual([]);
  });

  it('keeps the follower from rejecting appends that arrive before it is installed', async () => {
    const gate = new Gate();
    let isOpen = false;
    follower = await Follower.start({ backpressure: () => (isOpen ? undefined : gate.passed) });
    follower.append([put(2)], 2);
    await until(() => follower?.node.raft.core.log.applying === 2);
    follower.receiveSnapshot();
    follower.append([put(11)], 11);
    await turns(20);
    expect(follower.sent.filter(({ reject }) => reject)).toEqual([]);
    isOpen = true;
    gate.open();
    await until(() => follower?.loop.appliedIndex === 10);
    follower.append([put(11)], 11);
    await until(() => follower?.loop.appliedIndex === 11);
  });

  it("releases no log segment before the log records the snapshot's commit", async () => {
    const events: string[] = [];
    follower = await Follower.start();
    const { wal } = follower;
    const { save } = wal;
    wal.save = async (state, entries) => {
      await save.call(wal, state, entries);
      if (state !== undefined && state.commit >= 10) events.push('committed');
    };
    const { releaseTo } = wal;
    wal.releaseTo = (index) => {
      events.push(`released ${index}`);
      releaseTo.call(wal, index);
    };
    follower.receiveSnapshot();
    await until(() => follower?.loop.appliedIndex === 10);
    expect(events).toEqual(['committed', 'released 10']);
  });

  it('is installed completely before the loop stops', async () => {
    const gate = new Gate();
    const events: string[] = [];
    follower = await Follower.start({
      install: async () => {
        events.push('begins');
        await gate.passed;
        events.push('ends');
      },
    });
    follower.receiveSnapshot();
    await until(() => events.length === 1);
    const stopped = follower.loop.stop(new Error('stopped')).then(() => events.push('stopped'));
    await turns(5);
    gate.open();
    await stopped;
    expect(events).toEqual(['begins', 'ends', 'stopped']);
  });
});
