import { doublingMillis } from '../../../base/backoff.js';
import { isError } from '../../../base/errors.js';
import { FROM_KEY_END } from '../../../base/key-range.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { pause } from '../../../base/platform/time/pause.js';
import { Pending } from '../../../base/platform/time/pending.js';
import { GrpcCode, RpcError } from '../../../protocol/proto/errors.js';
import { SnapshotSaveError } from '../../files/snapshots/snapshot-save.js';
import type { Manifest } from '../manifest.js';
import { StoreError } from '../store.js';
import { BackupChoice, type FollowedBackup } from './backup-choice.js';
import { ChainClock } from './chain-clock.js';
import type { FollowerOptions } from './follower-options.js';
import {
  HistoryLostError,
  HistoryWatch,
  OtherHistoryError,
  ReconnectedError,
  type RevisionPart,
} from './history-watch.js';
import { LeaseTimes } from './lease-times.js';
import { OpenSegment } from './open-segment.js';
import { Outage } from './outage.js';
import { ReceiptTimes } from './receipt-times.js';
import type { Position } from './segment.js';
import { segmentEncryption } from './segment-keys.js';
import { SegmentWriter } from './segment-writer.js';

/** Size at which a segment is published without waiting for the end of the interval. */
const SEGMENT_BYTES = 16 * 1024 * 1024;
/** Interval at which an empty segment is published to record that nothing has changed. */
const IDLE_MILLIS = 60_000;
/**
 * If an interruption is shorter than this, changes made during it are treated as made at the time
 * when they are received.
 */
const LATE_MILLIS = 1000;
/** Minimum interval at which an idle cluster is asked for its revision. */
const CHECK_MILLIS = 1000;
/** How long the watch may send nothing although the cluster has newer changes. */
const STALLED_MILLIS = 60_000;
const FIRST_PAUSE_MILLIS = 500;
const MAX_PAUSE_MILLIS = 30_000;

/** A segment that is ready to be published. */
interface FinishedSegment {
  readonly followed: FollowedBackup;
  readonly open: OpenSegment;
  /** Hash of the last revision before the segment. */
  readonly startHash: number | undefined;
  readonly writer: SegmentWriter;
}

/**
 * Stores all changes of a cluster after its last full backup, as segments. Makes a new full backup
 * when the last one cannot be extended, or when its segments have become too large. Several
 * followers can use the same store.
 */
export class Follower {
  readonly #options: FollowerOptions;
  readonly #backups: BackupChoice;
  readonly #leases: LeaseTimes;
  readonly #outage: Outage;
  #checkedMillis = 0;
  /** Since when the watch is known to owe a change. */
  #owedMillis: number | undefined;
  #times = new ReceiptTimes();
  /** When the follower last received a change or confirmed that there were no new changes. */
  #liveMillis = 0;
  #hasFollowed = false;
  #hasStored = false;
  #hasWarnedOfUntidy = false;
  #chainClock: ChainClock;
  #publishing: Promise<void> = Promise.resolve();

  constructor(options: FollowerOptions) {
    this.#options = options;
    this.#chainClock = new ChainClock(options.clock, 0);
    this.#outage = new Outage(options);
    this.#backups = new BackupChoice({
      ...options,
      onEvent: (event) => {
        if (event.kind === 'backup') this.#outage.stored();
        options.onEvent(event);
      },
    });
    this.#leases = new LeaseTimes(options.client, options.callOptions);
  }

  /**
   * Follows until the signal is aborted. Failures of the cluster and of the store are reported and
   * retried.
   * @throws a cluster error if the cluster has never been followed successfully; a store error if
   *   nothing has been stored yet; any permanent error; StoreError if the last changes cannot be
   *   stored; GaveUpError if nothing could be stored for `giveUpMillis`
   */
  async run(): Promise<void> {
    const { signal, onEvent } = this.#options;
    try {
      for (let failures = 0; !signal.aborted; ) {
        const before = this.#liveMillis;
        try {
          await this.#followNext();
          failures = 0;
        } catch (error) {
          // A new watch or a new backup follows. If that fails, it counts as a failure.
          const isRestart = error instanceof HistoryLostError || error instanceof ReconnectedError;
          if (!isRestart && this.#isFinal(error)) throw error;
          if (signal.aborted) break;
          if (isRestart) onEvent({ kind: 'problem', problem: error.message });
          else this.#outage.failed(error);
          failures = before === this.#liveMillis ? failures + 1 : 0;
          if (failures > 0)
            await pause(Math.min(pauseMillis(failures), this.#outage.leftMillis), this.#options);
        }
      }
      this.#outage.requireStored();
    } finally {
      await this.#backups.close();
    }
  }

  #isFinal(error: unknown): boolean {
    const { signal } = this.#options;
    // A store error during shutdown is final: the last changes could not be stored.
    if (error instanceof StoreError) return signal.aborted || !this.#hasStored;
    return !signal.aborted && !(this.#hasFollowed && isTemporary(error));
  }

  /** Chooses a backup and extends it. */
  async #followNext(): Promise<void> {
    const followed = await this.#backups.next();
    if (!followed.isContinued) {
      // The same revision numbers may now belong to other, later changes.
      this.#times = new ReceiptTimes();
      this.#liveMillis = 0;
    }
    try {
      await this.#follow(followed);
      if (this.#options.signal.aborted) await this.#backups.finish(followed);
    } catch (error) {
      this.#backups.distrust();
      if (error instanceof HistoryLostError) {
        this.#backups.giveUp(followed, error instanceof OtherHistoryError);
      }
      throw error;
    } finally {
      await Promise.allSettled([this.#publishing]);
      this.#publishing = Promise.resolve();
    }
  }

  /** Extends a backup until a newer one replaces it or the signal is aborted. */
  async #follow(followed: FollowedBackup): Promise<void> {
    const { clock, store, signal, intervalMillis, onEvent } = this.#options;
    const { manifest, end, untilMillis, idleFile } = followed;
    const keys = await segmentEncryption(store, manifest.name, this.#options.keys);
    const writer = new SegmentWriter({ store, manifest, keys, idleFile, onUntidy: this.#onUntidy });
    this.#chainClock = new ChainClock(clock, untilMillis);
    if (this.#liveMillis > clock.wallMillis()) this.#liveMillis = 0;
    const head = await this.#revision(manifest, end);
    const sinceMillis = Math.max(untilMillis, this.#liveMillis);
    const isShort = clock.wallMillis() - sinceMillis < LATE_MILLIS;
    const missed = { revision: head, sinceMillis: isShort ? undefined : sinceMillis };
    const watch = new HistoryWatch(this.#options, end);
    this.#hasFollowed = true;
    this.#owedMillis = undefined;
    onEvent({ kind: 'following', backup: manifest.name, revision: end.revision });
    let open = new OpenSegment(end, untilMillis);
    let due = clock.monotonicMillis() + intervalMillis;
    const publish = async (): Promise<void> => {
      const startHash = open.start.hash ?? watch.startHash;
      open = await this.#publish({ followed, open, startHash, writer });
      // End the watch if the store fails, so that the failure is not hidden for a whole interval.
      this.#publishing.catch(() => watch.cancel());
      due = clock.monotonicMillis() + intervalMillis;
    };
    try {
      let next = new Pending(watch.changes.next());
      while (!signal.aborted && !(open.isEmpty && this.#backups.isReplaced(open.end))) {
        const left = Math.max(0, due - clock.monotonicMillis());
        const received = await next.within(left, this.#options);
        if (received === undefined) {
          if (open.isEmpty) await this.#confirm(manifest, open);
          // The rest of a large revision is still to come.
          if (!open.isComplete) due = clock.monotonicMillis() + intervalMillis;
          else if (!signal.aborted) await publish();
          continue;
        }
        const { done, value } = received.value;
        if (done === true) {
          await this.#publishing;
          throw new ReconnectedError('the watch has ended');
        }
        next = new Pending(watch.changes.next());
        this.#owedMillis = undefined;
        const isNext = value.revision > open.end.revision;
        const isDue = open.buffer.bytes >= SEGMENT_BYTES || clock.monotonicMillis() >= due;
        if (isNext && isDue) {
          await publish();
          if (this.#backups.isReplaced(open.end)) break;
        }
        await this.#add(open, value, missed);
      }
      if (open.isComplete && !open.isEmpty) await publish();
      await this.#publishing;
    } catch (error) {
      // Try to publish what was received: if the cluster is lost, this is the only copy.
      if (open.isComplete && !open.isEmpty) await publish().catch(() => {});
      throw error;
    } finally {
      watch.cancel();
    }
  }

  /**
   * @param missed describes the changes made while the follower was not watching. `revision` is
   *   the cluster's revision when the watch began. `sinceMillis` is a lower bound for the time of
   *   those changes.
   */
  async #add(
    open: OpenSegment,
    part: RevisionPart,
    missed: { readonly revision: number; readonly sinceMillis: number | undefined },
  ): Promise<void> {
    const { revision, leases } = part;
    const now = this.#options.clock.wallMillis();
    const known = this.#times.of(revision);
    this.#times.add(revision, now);
    open.addUntimed(this.#chainClock.skipped());
    const millis = this.#chainClock.timeOf(Math.min(known ?? now, now));
    const isMissed = known === undefined && revision <= missed.revision;
    const sinceMillis = isMissed ? Math.min(missed.sinceMillis ?? millis, millis) : millis;
    const isBehind = revision < missed.revision;
    open.add(part, { millis, sinceMillis }, await this.#leases.read(leases), isBehind);
    if (!isBehind) this.#liveMillis = now;
  }

  /**
   * Starts publishing a segment in the background, and returns the next segment to collect.
   * @throws StoreError if the previous segment could not be published
   */
  async #publish(finished: FinishedSegment): Promise<OpenSegment> {
    await this.#publishing;
    this.#publishing = this.#store(finished);
    // The error is reported later, when the promise is awaited.
    this.#publishing.catch(() => {});
    return new OpenSegment(finished.open.end, finished.open.untilMillis);
  }

  async #store({ followed, open, startHash, writer }: FinishedSegment): Promise<void> {
    if (!open.isEmpty || open.untilMillis - followed.untilMillis >= IDLE_MILLIS) {
      const segment = await writer.publish(open, startHash);
      this.#hasStored = true;
      this.#backups.add(followed, segment);
      this.#outage.stored();
      followed.bytes -= await writer.tidy();
      this.#options.onEvent({ kind: 'segment', segment });
    }
    await this.#backups.review(followed);
  }

  readonly #onUntidy = ({ message }: StoreError): void => {
    if (this.#hasWarnedOfUntidy) return;
    this.#hasWarnedOfUntidy = true;
    const problem = `Warning: small files of changes stay in the store; backup prune removes those that are replaced: ${message}`;
    this.#options.onEvent({ kind: 'problem', problem });
  };

  /**
   * Asks the cluster whether it is really idle, and if so, records that in the segment. A watch is
   * just as silent if the cluster is unreachable, or was restored behind a proxy.
   */
  async #confirm(manifest: Manifest, open: OpenSegment): Promise<void> {
    const { clock, signal } = this.#options;
    if (signal.aborted || clock.monotonicMillis() - this.#checkedMillis < CHECK_MILLIS) return;
    this.#checkedMillis = clock.monotonicMillis();
    const now = clock.wallMillis();
    if ((await this.#revision(manifest, open.end)) > open.end.revision) {
      this.#owedMillis ??= this.#checkedMillis;
      if (this.#checkedMillis - this.#owedMillis < STALLED_MILLIS) return;
      const problem = `the cluster does not send its changes after revision ${open.end.revision}`;
      throw new RpcError(GrpcCode.Unavailable, problem);
    }
    await this.#publishing;
    this.#outage.idle();
    this.#liveMillis = now;
    if (now - open.untilMillis < IDLE_MILLIS) return;
    open.addUntimed(this.#chainClock.skipped());
    open.confirm(this.#chainClock.timeOf(now));
  }

  /**
   * Returns the current revision of the cluster.
   * @throws RpcError; HistoryLostError if the cluster's revision is lower than `end.revision`, or
   *   if it is another cluster
   */
  async #revision({ clusterId }: Manifest, end: Position): Promise<number> {
    const request = { key: FROM_KEY_END, keysOnly: true };
    const { header } = await this.#options.client.kv.range(request, this.#options.callOptions());
    const revision = header?.revision ?? 0;
    const id = (header?.clusterId ?? 0n).toString(16);
    if (id !== clusterId) {
      throw new HistoryLostError(`the cluster has another history: its id is now ${id}`);
    }
    if (revision >= end.revision) return revision;
    throw new OtherHistoryError(`the cluster has gone back to revision ${revision}`);
  }
}

function pauseMillis(failures: number): number {
  return doublingMillis(FIRST_PAUSE_MILLIS, MAX_PAUSE_MILLIS, failures - 1);
}

/** Whether an error may go away without intervention. */
function isTemporary(error: unknown): boolean {
  const isKnown = error instanceof RpcError || error instanceof SnapshotSaveError;
  return isKnown || isSystemError(error) || (isError(error) && isTemporary(error.cause));
}
