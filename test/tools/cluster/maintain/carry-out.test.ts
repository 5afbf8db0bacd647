import { describe, expect, it } from 'vitest';
import { AlarmType } from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { carryOut } from '../../../../src/tools/cluster/maintain/carry-out.js';
import type { ConnectedMember } from '../../../../src/tools/cluster/maintain/members.js';
import type { Step } from '../../../../src/tools/cluster/maintain/plan.js';

/**
 * Three members that answer only the calls needed for a defragmentation. Tests change their
 * answers.
 */
class FakeCluster {
  leader = 1n;
  readonly alarms: { memberID: bigint; alarm: AlarmType }[] = [];
  /** Maps a member id to the number of entries that the member has not applied yet. */
  readonly behind = new Map<bigint, number>();
  readonly defragmented: bigint[] = [];
  onDefragment = (_id: bigint): void => {};
  readonly members = [1n, 2n, 3n].map((id): ConnectedMember => {
    const maintenance = {
      status: async () => ({
        leader: this.leader,
        raftAppliedIndex: 1000 - (this.behind.get(id) ?? 0),
        dbSize: this.defragmented.includes(id) ? 10 : 100,
        dbSizeInUse: 10,
      }),
      alarmList: async () => ({ alarms: this.alarms }),
      defragment: async () => {
        this.defragmented.push(id);
        this.onDefragment(id);
      },
      moveLeader: async (target: bigint) => {
        this.leader = target;
      },
    };
    const client = { maintenance } as unknown as ConnectedMember['client'];
    return { id, name: `m${id}`, isLearner: false, client };
  });
}

const STEPS: readonly Step[] = [
  { action: 'defragment', member: 'm2', frees: 0 },
  { action: 'move-leader', from: 'm1', to: 'm2' },
  { action: 'defragment', member: 'm1', frees: 0 },
];

/** Carries out {@link STEPS} on a clock that never waits. Returns what was done, and the error. */
async function run(cluster: FakeCluster, signal = new AbortController().signal) {
  let now = 0;
  const clock = {
    monotonicMillis: () => now,
    setTimer: (millis: number, callback: () => void) => {
      now += millis;
      setImmediate(callback);
      return { cancel: () => {} };
    },
  };
  const { leader, members } = cluster;
  const options = { leader, members, clock, callOptions: () => ({}), signal, onStep: () => {} };
  const done: string[] = [];
  try {
    for await (const { step, bytes } of carryOut(STEPS, options)) {
      done.push(bytes === undefined ? step.action : `${bytes.before} -> ${bytes.after}`);
    }
  } catch (error) {
    return { done, error: String(error) };
  }
  return { done, error: undefined };
}

describe('the steps of a plan', () => {
  it('are carried out in order', async () => {
    const cluster = new FakeCluster();
    expect(await run(cluster)).toEqual({
      done: ['100 -> 10', 'move-leader', '100 -> 10'],
      error: undefined,
    });
    expect(cluster.defragmented).toEqual([2n, 1n]);
  });

  it('wait until a member has caught up, and abort if it does not', async () => {
    const cluster = new FakeCluster();
    cluster.onDefragment = (id) => {
      cluster.behind.set(id, 300);
      if (id === 2n) setImmediate(() => cluster.behind.clear());
    };
    const { done, error } = await run(cluster);
    expect(done).toEqual(['100 -> 10', 'move-leader']);
    expect(error).toContain('m1 is not catching up');
  });

  it('abort if another member becomes the leader', async () => {
    const cluster = new FakeCluster();
    cluster.onDefragment = () => {
      cluster.leader = 3n;
    };
    const { done, error } = await run(cluster);
    expect(done).toEqual([]);
    expect(error).toContain('the leader changed from m1 to m3');
  });

  it('abort on a CORRUPT alarm, but not on a NOSPACE alarm', async () => {
    const cluster = new FakeCluster();
    cluster.alarms.push({ memberID: 1n, alarm: AlarmType.NOSPACE });
    cluster.onDefragment = (id) => {
      if (id === 1n) cluster.alarms.push({ memberID: 3n, alarm: AlarmType.CORRUPT });
    };
    const { done, error } = await run(cluster);
    expect(done).toHaveLength(2);
    expect(error).toContain('m3 has a CORRUPT alarm');
  });

  it('abort after the current step when the user interrupts', async () => {
    const cluster = new FakeCluster();
    const controller = new AbortController();
    cluster.onDefragment = () => controller.abort();
    const { done, error } = await run(cluster, controller.signal);
    expect(done).toHaveLength(1);
    expect(error).toContain('interrupted');
  });
});
