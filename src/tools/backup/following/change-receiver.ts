import { humanizeBytes } from '../../../base/go-format.js';
import { FROM_KEY_END } from '../../../base/key-range.js';
import { pause } from '../../../base/platform/time/pause.js';
import { GrpcCode, RpcError } from '../../../protocol/proto/errors.js';
import { ChainClock } from './chain-clock.js';
import { type ChangeQueue, MAX_QUEUED_BYTES } from './change-queue.js';
import type { ChangeTimes } from './change-times.js';
import type { FollowerOptions } from './follower-options.js';
import {
  HistoryLostError,
  HistoryWatch,
  OtherHistoryError,
  ReconnectedError,
} from './history-watch.js';
import type { LeaseTimes } from './lease-times.js';
import type { Stopping } from './stopping.js';

/** Pause between two requests for the cluster's current revision. */
const ASK_MILLIS = 500;
/**
 * A watch counts as stuck if it sends nothing while the cluster reports a newer revision this many
 * times in a row. Answers are counted instead of time, so that a pause of this process is not
 * blamed on the member.
 */
const MAX_OWING_ANSWERS = 120;
const NO_LEASES: ReadonlyMap<bigint, number> = new Map();

interface ReceiverOptions extends FollowerOptions {
  readonly clusterId: string;
  readonly queue: ChangeQueue;
  readonly times: ChangeTimes;
  readonly leases: LeaseTimes;
  readonly stopping: Stopping;
}

/**
 * The receiving loop of the backup follower. It watches the changes after one full backup, and puts
 * them into a queue, each with its time. Beside the watch it keeps asking the cluster for its
 * revision. The answers date the changes (`change-times.ts`), and reveal a stuck watch or a
 * restored cluster. It never waits for the store unless the queue is full.
 */
export class ChangeReceiver {
  /**
   * The hash of the rows of the last revision that was stored before the watch began. The watch
   * receives that revision again (`history-watch.ts`). Undefined until then.
   */
  startHash: number | undefined;
  readonly #options: ReceiverOptions;
  readonly #chainClock: ChainClock;
  /** The cluster's latest answer: its revision, and the time at which it was asked. */
  #answer: { readonly revision: number; readonly millis: number } | undefined;
  #owingAnswers = 0;

  constructor(options: ReceiverOptions) {
    this.#options = options;
    this.#chainClock = new ChainClock(options.clock, options.queue.open.untilMillis);
  }

  /**
   * Watches the cluster from the end of the queue on, until the signal is aborted.
   * @param onWatching called when the cluster has answered
   * @throws RpcError, ReconnectedError, HistoryLostError
   */
  async run(signal: AbortSignal, onWatching: () => void): Promise<void> {
    const head = await this.#askRevision(signal);
    if (head === undefined || signal.aborted) return;
    const watch = new HistoryWatch(this.#options, this.#options.queue.open.end);
    const ended = new AbortController();
    const end = (): void => {
      ended.abort();
      watch.cancel();
    };
    signal.addEventListener('abort', end);
    this.#owingAnswers = 0;
    onWatching();
    const results = await Promise.allSettled([
      this.#receive(watch, head, ended.signal).finally(end),
      this.#keepAsking(watch, ended.signal).finally(end),
    ]);
    signal.removeEventListener('abort', end);
    this.#answer = undefined;
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    if (!signal.aborted) throw new ReconnectedError('the watch has ended');
  }

  /**
   * Called while the open segment is empty. Returns whether the cluster has confirmed, since the
   * last call, that there really are no new changes. A silent watch does not prove that, because it
   * is just as silent if the cluster is unreachable, or was restored behind a proxy.
   * @param minimumMillis the segment records the confirmed time only if that is this much later
   *   than its last one, so that an idle cluster does not cause a file at each interval
   */
  confirmIdle(minimumMillis: number): boolean {
    const { open } = this.#options.queue;
    const answer = this.#answer;
    this.#answer = undefined;
    if (answer?.revision !== open.end.revision) return false;
    if (answer.millis - open.untilMillis >= minimumMillis) {
      open.addUntimed(this.#chainClock.skipped());
      open.confirm(this.#chainClock.timeOf(answer.millis));
    }
    return true;
  }

  /** @param head the cluster's revision when the watch began */
  async #receive(watch: HistoryWatch, head: number, signal: AbortSignal): Promise<void> {
    const { clock, queue, times, leases, stopping, onEvent } = this.#options;
    const earliestMillis = queue.open.untilMillis;
    let hasWarned = false;
    for await (const part of watch.changes) {
      const now = clock.wallMillis();
      const arrival = times.arrivalOf(part.revision, now, earliestMillis);
      this.startHash ??= watch.startHash;
      this.#owingAnswers = 0;
      const ttls = part.leases.size === 0 ? NO_LEASES : await leases.read(part.leases);
      // A part of a later revision would keep the whole segment from being stored.
      if (stopping.ended.aborted && queue.open.isComplete) return;
      queue.open.addUntimed(this.#chainClock.skipped());
      const millis = this.#chainClock.timeOf(Math.min(arrival.millis, now));
      const time = { millis, sinceMillis: millis - arrival.lateMillis };
      queue.open.add(part, time, ttls, part.revision < head);
      queue.added();
      if (part.isComplete) stopping.received(part.revision);
      if (!queue.isFull) continue;
      if (!hasWarned) {
        const problem = `Warning: ${humanizeBytes(MAX_QUEUED_BYTES)} of changes wait for the store, so later ones are fetched when it has taken them, and may have no times`;
        onEvent({ kind: 'problem', problem });
      }
      hasWarned = true;
      await queue.waitForRoom(signal);
    }
  }

  async #keepAsking(watch: HistoryWatch, signal: AbortSignal): Promise<void> {
    const { queue } = this.#options;
    for (;;) {
      await this.#pauseBeforeAsking(signal);
      const revision = await this.#askRevision(signal);
      if (revision === undefined) return;
      const received = queue.open.end.revision;
      if (revision <= received || queue.isFull || watch.isReadingBacklog) this.#owingAnswers = 0;
      else if (++this.#owingAnswers >= MAX_OWING_ANSWERS) {
        const problem = `the cluster does not send its changes after revision ${received}`;
        throw new RpcError(GrpcCode.Unavailable, problem);
      }
    }
  }

  /** The signal to stop ends the pause, because the next answer says what is still owed. */
  async #pauseBeforeAsking(signal: AbortSignal): Promise<void> {
    const { clock, stopping } = this.#options;
    if (stopping.needsAnswer || signal.aborted) return;
    const woken = new AbortController();
    const wake = (): void => woken.abort();
    const wakers = [signal, stopping.requested];
    for (const each of wakers) each.addEventListener('abort', wake);
    await pause(ASK_MILLIS, { clock, signal: woken.signal });
    for (const each of wakers) each.removeEventListener('abort', wake);
  }

  /**
   * Returns the current revision of the cluster, or undefined if the signal is aborted. The read is
   * linearizable, so a member that is cut off from the others cannot answer it.
   * @throws RpcError; HistoryLostError if the cluster has gone back, or is another one
   */
  async #askRevision(signal: AbortSignal): Promise<number | undefined> {
    const { client, callOptions, clock, clusterId, queue, times, stopping } = this.#options;
    if (signal.aborted) return undefined;
    const { needsAnswer } = stopping;
    const [millis, received] = [clock.wallMillis(), queue.open.end.revision];
    const answer = await client.kv
      .range(
        { key: FROM_KEY_END, keysOnly: true },
        { ...callOptions(), signal, requireLeader: true, expected: 'any' },
      )
      .catch((error: unknown) => {
        if (!signal.aborted) throw error;
      });
    if (answer === undefined) return undefined;
    const revision = answer.header?.revision ?? 0;
    const id = (answer.header?.clusterId ?? 0n).toString(16);
    if (id !== clusterId) {
      throw new HistoryLostError(`the cluster has another history: its id is now ${id}`);
    }
    if (revision < received) {
      throw new OtherHistoryError(`the cluster has gone back to revision ${revision}`);
    }
    times.addAnswer(revision, millis);
    this.#answer = { revision, millis };
    if (needsAnswer) stopping.owe(revision);
    if (queue.open.isComplete) stopping.received(queue.open.end.revision);
    return revision;
  }
}
