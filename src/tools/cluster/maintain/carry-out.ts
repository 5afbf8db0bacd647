import { humanizeBytes } from '../../../base/go-format.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import type { CallOptions } from '../../../client/caller.js';
import { errorText } from '../../../client/errors.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  type ConnectedMember,
  fullMembers,
  readMembers,
  UnhealthyClusterError,
} from './members.js';
import type { Step } from './plan.js';

/*
 * Carries out the plans of `maintain defrag` and `maintain recover-space` (`plan.ts`). A member
 * serves no requests while it is defragmented, so the next step begins only when the whole cluster
 * is healthy again, and anything unexpected stops the work.
 */

/** Pause between two polls of the members. */
const POLL_MILLIS = 200;
/**
 * The work stops if the members make no progress for this long. If the time limit of a call
 * (`--command-timeout`) is longer, that counts instead.
 */
const PATIENCE_MILLIS = 30_000;
/**
 * A compaction counts as finished once it frees less than this fraction of a database per second.
 */
const COMPACTION_IS_OVER = 0.002;
/** The interval at which the sizes of the databases are read during a compaction. */
const COMPACTION_LOOK_MILLIS = 1_000;

/** A step that was carried out. */
export interface StepResult {
  readonly step: Step;
  readonly tookMillis: number;
  /** Sizes of the database before and after a defragmentation. */
  readonly bytes?: { readonly before: number; readonly after: number } | undefined;
}

export interface CarryOutOptions {
  /** Id of the leader for which the plan was made. */
  readonly leader: bigint;
  readonly members: readonly ConnectedMember[];
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  /** Returns the options of a short call that starts now. */
  readonly callOptions: () => CallOptions;
  /** If this signal is aborted, the work ends after the current step. */
  readonly signal: AbortSignal;
  /** Called before each step. */
  readonly onStep: (step: Step) => void;
}

/**
 * Carries out the steps of a plan, one after another. After each step, waits until all members have
 * caught up.
 * @yields the result of each step
 * @throws UnhealthyClusterError as soon as the cluster is in an unexpected state; also the errors
 *   of the calls
 */
export async function* carryOut(
  steps: readonly Step[],
  options: CarryOutOptions,
): AsyncGenerator<StepResult> {
  const worker = new Worker(options);
  await worker.start();
  for (const step of steps) {
    if (options.signal.aborted) throw new UnhealthyClusterError('interrupted');
    options.onStep(step);
    const started = options.clock.monotonicMillis();
    const bytes = await worker.do(step);
    yield { step, tookMillis: options.clock.monotonicMillis() - started, bytes };
  }
}

/** How far the members have come while the work waits for them. The indexes are Raft's. */
interface CatchUp {
  /** The entry that all members must apply: the highest that any had applied at the first poll. */
  targetIndex: number | undefined;
  /** The highest entry that all members were seen to have applied. */
  reachedIndex: number;
  /** When the slowest member last made progress, on the monotonic clock. */
  progressMillis: number;
}

/** Carries out single steps, and keeps track of which member should be the leader. */
class Worker {
  readonly #options: CarryOutOptions;
  /** Id of the member that must lead. */
  #leader: bigint;

  constructor(options: CarryOutOptions) {
    this.#options = options;
    this.#leader = options.leader;
  }

  /** Waits until the members are ready for the first step. */
  start(): Promise<void> {
    return this.#untilSettled();
  }

  async do(step: Step): Promise<StepResult['bytes']> {
    switch (step.action) {
      case 'compact':
        await this.#compact(step.revision);
        return undefined;
      case 'defragment':
        return this.#defragment(this.#memberNamed(step.member));
      case 'move-leader':
        await this.#moveLeader(this.#memberNamed(step.from), this.#memberNamed(step.to));
        return undefined;
      case 'disarm':
        await this.#disarm();
        return undefined;
    }
  }

  async #compact(revision: number): Promise<void> {
    const { kv } = this.#memberWith(this.#leader).client;
    // Set no deadline, because compacting a large database takes minutes.
    await kv.compact({ revision, physical: true }).catch((error: unknown) => {
      if (!isEtcdError(error, 'Compacted')) throw error;
    });
    // Only the member that answered has finished compacting, so wait for the other members.
    for (let before = await this.#usedBytes(); ;) {
      await this.#pause(COMPACTION_LOOK_MILLIS);
      const now = await this.#usedBytes();
      const isOver = before.every(
        (bytes, at) => bytes - (now[at] ?? 0) <= COMPACTION_IS_OVER * bytes,
      );
      if (isOver) break;
      before = now;
    }
    await this.#untilSettled();
  }

  async #usedBytes(): Promise<number[]> {
    const { members, callOptions } = this.#options;
    return (await readMembers(members, callOptions)).members.map(({ usedBytes }) => usedBytes);
  }

  async #defragment({ client }: ConnectedMember): Promise<StepResult['bytes']> {
    const { callOptions } = this.#options;
    const { dbSize: before } = await client.maintenance.status(callOptions());
    // Set no deadline, because defragmenting a large database takes minutes.
    await client.maintenance.defragment();
    await this.#untilSettled();
    const { dbSize: after } = await client.maintenance.status(callOptions());
    return { before, after };
  }

  async #moveLeader(from: ConnectedMember, to: ConnectedMember): Promise<void> {
    await from.client.maintenance.moveLeader(to.id, this.#options.callOptions());
    this.#leader = to.id;
    await this.#untilSettled(from.id);
  }

  async #disarm(): Promise<void> {
    const { members, callOptions } = this.#options;
    const { maintenance } = this.#memberWith(this.#leader).client;
    // The plan rests on estimates. If a database is still full, the next write raises the alarm
    // again.
    const { members: states } = await readMembers(members, callOptions);
    const over = states.find(({ bytes, quotaBytes }) => quotaBytes > 0 && bytes >= quotaBytes);
    if (over !== undefined) {
      const sizes = `${humanizeBytes(over.bytes)} of ${humanizeBytes(over.quotaBytes)}`;
      throw new UnhealthyClusterError(`the database of ${over.name} is still full: ${sizes}`);
    }
    const { alarms } = await maintenance.alarmList(callOptions());
    for (const { memberID, alarm } of alarms) {
      if (alarm !== AlarmType.NOSPACE) continue;
      await maintenance.alarm({ action: AlarmAction.DEACTIVATE, memberID, alarm }, callOptions());
    }
    const [full] = await fullMembers(members, callOptions);
    if (full !== undefined) throw new UnhealthyClusterError(`${full} is out of space again`);
  }

  /**
   * Waits until all members answer, follow the expected leader, and have applied all entries that
   * any of them had applied when the wait began.
   * @param formerLeader the previous leader, which some members may still follow
   * @throws UnhealthyClusterError if another member leads, nothing has changed for too long,
   *   or a member has a CORRUPT alarm
   */
  async #untilSettled(formerLeader?: bigint): Promise<void> {
    const { members, clock, callOptions } = this.#options;
    const callMillis = (callOptions().deadlineMillis ?? 0) - clock.monotonicMillis();
    const patienceMillis = Math.max(PATIENCE_MILLIS, callMillis);
    const catchUp: CatchUp = {
      targetIndex: undefined,
      reachedIndex: 0,
      progressMillis: clock.monotonicMillis(),
    };
    for (;;) {
      const problem = await this.#whyUnsettled(catchUp, formerLeader);
      if (problem === undefined) break;
      if (clock.monotonicMillis() - catchUp.progressMillis > patienceMillis) {
        throw new UnhealthyClusterError(problem);
      }
      await this.#pause(POLL_MILLIS);
    }
    // This throws if the step has raised a CORRUPT alarm.
    await fullMembers(members, callOptions);
  }

  /**
   * Polls the members once, and updates `catchUp`. Returns what there is still to wait for, or
   * undefined if the cluster has settled.
   * @throws UnhealthyClusterError if an unexpected member leads, because waiting would not help
   */
  async #whyUnsettled(catchUp: CatchUp, formerLeader?: bigint): Promise<string | undefined> {
    const { members, clock, callOptions } = this.#options;
    try {
      const { leader, members: states } = await readMembers(members, callOptions);
      if (leader !== this.#leader && leader !== formerLeader) {
        const [now, before] = [leader, this.#leader].map((id) => this.#memberWith(id).name);
        throw new LeaderChangedError(`the leader changed from ${before} to ${now}`);
      }
      catchUp.targetIndex ??= Math.max(...states.map(({ appliedIndex }) => appliedIndex));
      const slowest = states.reduce((a, b) => (b.appliedIndex < a.appliedIndex ? b : a));
      const hasAdvanced = slowest.appliedIndex > catchUp.reachedIndex;
      catchUp.reachedIndex = Math.max(catchUp.reachedIndex, slowest.appliedIndex);
      if (leader !== this.#leader) return 'the leader has not changed';
      if (slowest.appliedIndex >= catchUp.targetIndex) return undefined;
      if (hasAdvanced) catchUp.progressMillis = clock.monotonicMillis();
      return `${slowest.name} is not catching up with the other members`;
    } catch (error) {
      const mayPass =
        error instanceof UnhealthyClusterError && !(error instanceof LeaderChangedError);
      if (!mayPass) throw error;
      return error.message;
    }
  }

  #memberNamed(name: string): ConnectedMember {
    return this.#find((member) => member.name === name, name);
  }

  #memberWith(id: bigint): ConnectedMember {
    return this.#find((member) => member.id === id, id.toString(16));
  }

  #find(isWanted: (member: ConnectedMember) => boolean, name: string): ConnectedMember {
    const member = this.#options.members.find(isWanted);
    if (member === undefined) throw new UnhealthyClusterError(`${name} has joined the cluster`);
    return member;
  }

  #pause(millis: number): Promise<void> {
    return new Promise((resolve) => {
      this.#options.clock.setTimer(millis, resolve);
    });
  }
}

/** Thrown if an unexpected member has become the leader. Waiting longer would not help. */
class LeaderChangedError extends UnhealthyClusterError {}

/** Describes why the work stopped. */
export function stopReason(error: unknown): string {
  return error instanceof UnhealthyClusterError ? error.message : errorText(error);
}
