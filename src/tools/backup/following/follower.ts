import { doublingMillis } from '../../../base/backoff.js';
import { isError } from '../../../base/errors.js';
import { isoText } from '../../../base/period.js';
import { isSystemError } from '../../../base/platform/errno.js';
import { pause } from '../../../base/platform/time/pause.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { diagnosedMessage } from '../../../client/errors.js';
import { RpcError } from '../../../protocol/proto/errors.js';
import { SnapshotSaveError } from '../../files/snapshots/snapshot-save.js';
import { StoreError } from '../../stores/store.js';
import { MissingEncryptionError } from '../plain-backups.js';
import { segmentEncryption } from '../segments/segment-keys.js';
import { BackupChoice, type ExtendedBackup } from './backup-choice.js';
import { ChangeQueue } from './change-queue.js';
import { ChangeReceiver } from './change-receiver.js';
import { ChangeTimes } from './change-times.js';
import type { FollowerOptions } from './follower-options.js';
import { HistoryLostError, OtherHistoryError, ReconnectedError } from './history-watch.js';
import { LeaseTimes } from './lease-times.js';
import { GaveUpError, Outage } from './outage.js';
import { SegmentWriter } from './segment-writer.js';
import { Stopping } from './stopping.js';

/** Interval at which an empty segment is published to record that nothing has changed. */
const IDLE_MILLIS = 60_000;
const FIRST_PAUSE_MILLIS = 500;
const MAX_PAUSE_MILLIS = 30_000;

/** The state of adding segments to one full backup. */
interface Extension {
  readonly extended: ExtendedBackup;
  readonly queue: ChangeQueue;
  readonly receiver: ChangeReceiver;
  readonly writer: SegmentWriter;
  /** Ends the receiving. What is in the queue is still stored. */
  readonly stop: AbortController;
  /** Whether the store has been asked for something that it has not done yet. */
  isWaitingForStore: boolean;
}

/**
 * The backup follower, which `backup follow` runs. It stores all changes of a cluster after its
 * last full backup, as segments. It makes a new full backup when the last one cannot be extended,
 * or when its segments have become too large. Several backup followers can use the same store.
 *
 * Two loops run side by side, with a queue between them: one receives changes, one stores them.
 */
export class Follower {
  /** Its signal is {@link Stopping.ended}, so that all parts work on until they have caught up. */
  readonly #options: FollowerOptions;
  readonly #stopping: Stopping;
  readonly #backups: BackupChoice;
  readonly #leases: LeaseTimes;
  readonly #outage: Outage;
  #times = new ChangeTimes();
  #queue: ChangeQueue | undefined;
  #extended: ExtendedBackup | undefined;
  /** Failed attempts since the store was last known to be up to date. */
  #failures = 0;
  #hasWatched = false;
  #hasStored = false;
  #hasWarnedOfUntidy = false;
  #hasWarnedOfIndex = false;
  /** Writes the last indexes of the backup that was extended before. */
  #finishing: Promise<void> = Promise.resolve();

  constructor(options: FollowerOptions) {
    this.#stopping = new Stopping(options);
    this.#options = { ...options, signal: this.#stopping.ended };
    this.#outage = new Outage(options);
    this.#backups = new BackupChoice({
      ...this.#options,
      onEvent: (event) => {
        if (event.kind === 'backup') this.#outage.stored();
        options.onEvent(event);
      },
    });
    this.#leases = new LeaseTimes(options.client, options.callOptions);
  }

  /** Says which received changes are not stored; undefined if all are. */
  get unstoredText(): string | undefined {
    const waiting = this.#queue?.waiting;
    if (waiting === undefined) return undefined;
    const { first, last, sinceMillis } = waiting;
    const revisions = first === last ? `revision ${first}` : `revisions ${first} to ${last}`;
    return `the changes after ${isoText(sinceMillis)} (${revisions}) are not stored`;
  }

  /** After the signal: what the store lacks of the cluster as it was then. */
  get shortfalls(): Shortfall[] {
    const extended = this.#extended;
    return [
      ...this.#stopping.shortfalls(extended?.end.revision),
      ...(extended === undefined ? [] : this.#backups.shortfalls(extended)),
    ];
  }

  /**
   * Stores the cluster's changes up to the signal. Failures of the cluster and of the store are
   * reported and retried. Afterwards the caller must check {@link shortfalls}.
   * @throws a cluster error if the cluster has never been watched successfully; a store error if
   *   nothing has been stored yet; any permanent error; StoreError if the last changes cannot be
   *   stored; GaveUpError if nothing could be stored for `giveUpMillis`
   */
  async run(): Promise<void> {
    const { signal, onEvent } = this.#options;
    try {
      while (!signal.aborted) {
        try {
          await this.#extendNext();
        } catch (error) {
          // These errors only call for a new watch or a new backup, so they do not count as an
          // outage.
          const isRestart = error instanceof HistoryLostError || error instanceof ReconnectedError;
          if (!isRestart && this.#isFinal(error)) throw error;
          if (signal.aborted) break;
          if (isRestart) onEvent({ kind: 'problem', problem: error.message });
          else this.#outage.failed(error);
          await this.#pauseAfterFailure();
        }
      }
      this.#outage.requireStored();
    } finally {
      this.#stopping.end();
      await this.#finishing.finally(() => this.#backups.close());
    }
  }

  /**
   * Whether an error ends the program. Before the first success every error does, because it is
   * probably a wrong setting. Later, errors that may pass are retried.
   */
  #isFinal(error: unknown): boolean {
    const { signal } = this.#options;
    if (error instanceof GaveUpError || error instanceof MissingEncryptionError) return true;
    // A store error during shutdown is final: the last changes could not be stored.
    if (error instanceof StoreError) return this.#stopping.requested.aborted || !this.#hasStored;
    if (signal.aborted) return this.#queue?.oldest !== undefined;
    return !(this.#hasWatched && isTemporary(error));
  }

  /** The first failure is retried at once. After the signal, no other is. */
  async #pauseAfterFailure(): Promise<void> {
    if (this.#failures++ === 0) return;
    const { requested } = this.#stopping;
    if (requested.aborted) return this.#stopping.end();
    const millis = doublingMillis(FIRST_PAUSE_MILLIS, MAX_PAUSE_MILLIS, this.#failures - 2);
    await pause(Math.min(millis, this.#outage.leftMillis), { ...this.#options, signal: requested });
  }

  /** Chooses a backup and extends it. */
  async #extendNext(): Promise<void> {
    await this.#options.chooseMember?.();
    const extended = await this.#backups.next();
    this.#extended = extended;
    this.#options.onExtending?.(extended.manifest);
    // In another history the same revisions stand for other changes, so their times are forgotten.
    if (!extended.isContinued) {
      this.#times = new ChangeTimes();
      this.#stopping.forgetOwed();
    }
    try {
      await this.#extend(extended);
      if (!this.#options.signal.aborted) return;
      await this.#options.storeFiles?.(extended.manifest.name, extended.end.revision);
      await this.#backups.finish(extended);
    } catch (error) {
      this.#backups.distrust();
      if (error instanceof HistoryLostError) {
        this.#backups.giveUp(extended, error instanceof OtherHistoryError);
      }
      throw error;
    }
  }

  /** Extends a backup until a newer one replaces it or the signal is aborted. */
  async #extend(extended: ExtendedBackup): Promise<void> {
    const { store, signal } = this.#options;
    const { manifest, end, untilMillis, idleFile } = extended;
    const keys = await segmentEncryption(store, manifest.name, this.#options.keys);
    if (signal.aborted) return;
    const queue = new ChangeQueue(end, untilMillis);
    const shared = { clusterId: manifest.clusterId, times: this.#times, leases: this.#leases };
    const extension: Extension = {
      extended,
      queue,
      receiver: new ChangeReceiver({
        ...this.#options,
        ...shared,
        queue,
        stopping: this.#stopping,
      }),
      writer: new SegmentWriter({
        store,
        manifest,
        keys,
        idleFile,
        onUntidy: this.#onUntidy,
        onUnindexed: this.#onUnindexed,
      }),
      stop: new AbortController(),
      isWaitingForStore: false,
    };
    this.#queue = queue;
    const stop = (): void => extension.stop.abort();
    signal.addEventListener('abort', stop);
    // What was received is stored even if the cluster fails, because it may be the only copy.
    const results = await Promise.allSettled([
      this.#keepStoring(extension).finally(stop),
      this.#keepReceiving(extension).finally(() => queue.end()),
    ]);
    signal.removeEventListener('abort', stop);
    if (results[0].status === 'fulfilled') await this.#finishBeside(extension.writer);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  /**
   * Runs the receiving loop. If the watch fails, the error is normally thrown, and the backup to
   * extend is chosen anew. But choosing needs the store. So during an outage of the store, the
   * watch is restarted here instead, from the last received revision. The hash of that revision
   * proves that the cluster still has the same history.
   */
  async #keepReceiving(extension: Extension): Promise<void> {
    const { clock, chooseMember, onEvent } = this.#options;
    const { extended, queue, receiver } = extension;
    const { signal } = extension.stop;
    let hasReported = false;
    const onWatching = (): void => {
      this.#hasWatched = true;
      hasReported = false;
      const { revision } = queue.open.end;
      onEvent({ kind: 'following', backup: extended.manifest.name, revision });
    };
    for (let isRepeated = false; !signal.aborted; isRepeated = true) {
      try {
        if (isRepeated) await chooseMember?.();
        await receiver.run(signal, onWatching);
      } catch (error) {
        const canGoOn = queue.open.isComplete && queue.open.end.hash !== undefined;
        const mayPass = error instanceof ReconnectedError || isTemporary(error);
        if (!(extension.isWaitingForStore && canGoOn && mayPass)) throw error;
        this.#backups.distrust();
        if (!hasReported) onEvent({ kind: 'problem', problem: diagnosedMessage(error) });
        hasReported = true;
        await pause(FIRST_PAUSE_MILLIS, { clock, signal });
      }
    }
  }

  /**
   * The storing loop. It stores the received changes at each interval, until the queue has ended.
   */
  async #keepStoring(extension: Extension): Promise<void> {
    const { clock, intervalMillis } = this.#options;
    const { queue } = extension;
    let due = clock.monotonicMillis() + intervalMillis;
    for (;;) {
      await queue.waitForSegment(Math.max(0, due - clock.monotonicMillis()), clock);
      if (queue.hasEnded && queue.oldest === undefined) return;
      due = clock.monotonicMillis() + intervalMillis;
      if (queue.oldest === undefined) this.#sealInterval(extension);
      await this.#storeUntilDone(extension);
      if (this.#backups.isReplaced(queue.open.end)) extension.stop.abort();
    }
  }

  /**
   * Closes the open segment at the end of an interval, so that it can be stored. If nothing has
   * changed, an empty segment records that, but only every {@link IDLE_MILLIS}.
   */
  #sealInterval({ queue, receiver }: Extension): void {
    const { open } = queue;
    if (open.isEmpty && receiver.confirmIdle(IDLE_MILLIS)) {
      this.#failures = 0;
      this.#outage.idle();
    }
    if (!open.isEmpty || open.untilMillis > open.startMillis) queue.seal();
  }

  /** Repeats {@link #store} while the store fails. After the signal to stop, it tries once more. */
  async #storeUntilDone(extension: Extension): Promise<void> {
    extension.isWaitingForStore = true;
    for (let isRepeated = false; extension.isWaitingForStore; isRepeated = true) {
      try {
        // After an outage, check that the store still has the full backup and its earlier segments.
        if (isRepeated) await this.#backups.search(extension.extended);
        await this.#store(extension);
        extension.isWaitingForStore = false;
      } catch (error) {
        if (!(error instanceof StoreError) || this.#isFinal(error)) throw error;
        this.#outage.failed(error);
        await this.#pauseAfterFailure();
      }
    }
  }

  /**
   * Publishes the oldest sealed segment, if there is one, and checks whether a full backup is due.
   */
  async #store({ extended, queue, receiver, writer }: Extension): Promise<void> {
    const sealed = queue.oldest;
    // The files go first, so that no stored value lacks its at-rest key.
    await this.#options.storeFiles?.(extended.manifest.name, queue.open.end.revision);
    if (sealed !== undefined) {
      await this.#backups.checkUsers(extended, sealed.end.revision, queue.open.end.revision);
      const segment = await writer.publish(sealed, sealed.start.hash ?? receiver.startHash);
      queue.removeOldest();
      this.#hasStored = true;
      this.#failures = 0;
      this.#backups.add(extended, segment);
      this.#outage.stored();
      extended.bytes -= await writer.tidy();
      this.#options.onEvent({ kind: 'segment', segment });
    }
    if (!this.#stopping.requested.aborted) await this.#backups.review(extended);
  }

  /**
   * Lets a writer finish its last indexes in the background. The watch for the next backup must
   * start at once, because the changes that are made while nobody watches cannot be dated.
   */
  async #finishBeside(writer: SegmentWriter): Promise<void> {
    await this.#finishing;
    this.#finishing = writer.finish();
    // Prevents an unhandled rejection. The next call of this method, or the end of `run`, still
    // throws the error.
    this.#finishing.catch(() => {});
  }

  readonly #onUnindexed = ({ message }: StoreError): void => {
    if (this.#hasWarnedOfIndex) return;
    this.#hasWarnedOfIndex = true;
    const problem = `Warning: some changes have no index, and are slower to read; backup verify --reindex adds it: ${message}`;
    this.#options.onEvent({ kind: 'problem', problem });
  };

  readonly #onUntidy = ({ message }: StoreError): void => {
    if (this.#hasWarnedOfUntidy) return;
    this.#hasWarnedOfUntidy = true;
    const problem = `Warning: small incremental backups stay in the store; backup prune removes those that are replaced: ${message}`;
    this.#options.onEvent({ kind: 'problem', problem });
  };
}

/** Whether an error may go away without intervention. */
function isTemporary(error: unknown): boolean {
  // A ToolError says that the endpoints do not agree on a cluster.
  const isKnown = [RpcError, SnapshotSaveError, ToolError].some((kind) => error instanceof kind);
  return isKnown || isSystemError(error) || (isError(error) && isTemporary(error.cause));
}
