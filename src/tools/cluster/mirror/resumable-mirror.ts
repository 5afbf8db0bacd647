import { counted } from '../../../base/counted.js';
import { quoteGo } from '../../../base/go-format.js';
import { pause } from '../../../base/platform/time/pause.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import { errorFromReason, RollbackError } from '../../../client/errors.js';
import { RevisionFeed } from '../../../client/feed/revision-feed.js';
import { changeOf } from '../../../client/seen-history.js';
import { isUnanswered } from '../../../client/unanswered.js';
import { RpcError } from '../../../protocol/proto/errors.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { backlogOf } from '../../past/backlog.js';
import { ClusterSource } from '../../sources/cluster-source.js';
import { changesOf, type SourceChange } from '../../sources/source.js';
import { Checkpoint } from './checkpoint.js';
import { isRefusal, MirrorError, SideError } from './errors.js';
import { ExtraKeys } from './extra-keys.js';
import { MirroredLeases } from './mirrored-leases.js';
import { type Position, positionAfter, rangeReadOf, requireHistory } from './position.js';
import { mirroredPairs, type Sides } from './sides.js';
import { type Step, StepWriter, sizeOf, type Write } from './step-writer.js';

/*
 * `make-mirror` with etcdkit's own flags. The mirror alternates between two phases. A *comparison*
 * reads all keys of both clusters (the *sides*) and writes what differs; it is needed for the first
 * copy, and whenever changes may have been missed. After that the mirror copies the source's
 * changes revision by revision, and records its position with each write (`checkpoint.ts`).
 */

/**
 * Interval at which the mirror renews the copied leases that are due. It must be well below etcd's
 * shortest TTL, which is about two seconds.
 */
const TICK_MILLIS = 250;
/**
 * Interval at which an idle mirror checks that no other mirror has taken over its checkpoint, the
 * key in the destination that records its position.
 */
const OWNERSHIP_MILLIS = 5_000;
/**
 * If the source compacts revisions that the mirror still needs, the mirror starts over with a
 * comparison. With `--once`, it does so at most this many times.
 */
const MAX_COMPACTIONS = 10;
/** A comparison writes the differences when it has found this many, or this many bytes. */
const FOUND_WRITES = 5_000;
const FOUND_BYTES = 4 * 1024 * 1024;

export interface ResumableMirrorOptions {
  /** Whether to delete the keys that only the destination has. */
  readonly deletesExtra: boolean;
  /** For sides without leases: whether the user accepts that copies of leased keys never expire. */
  readonly dropsLeases?: boolean;
  /** Whether to end when the destination has caught up. */
  readonly isOnce: boolean;
  /** Maximum number of changes in a transaction; 0 for no limit. */
  readonly maxTxnOps: number;
  /** Ends all calls of both sides with this error. */
  readonly abort: (error: unknown) => void;
}

export interface MirrorProgress {
  /** The revision of the source up to which all changes are in the destination. */
  readonly revision: number;
  /** Whether both sides are being compared. The revision does not move meanwhile. */
  readonly isComparing: boolean;
  readonly written: number;
  readonly deleted: number;
}

function sourceFailure(error: Error): Error {
  return error instanceof RollbackError ? error : new SideError('source', error);
}

/**
 * A mirror that knows its position in the source's history, and can therefore resume. Whenever the
 * changes since that position are not available, it compares both sides and writes what differs.
 */
export class ResumableMirror {
  readonly #sides: Sides;
  readonly #options: ResumableMirrorOptions;
  readonly #checkpoint: Checkpoint;
  readonly #leases: MirroredLeases | undefined;
  readonly #writer: StepWriter;
  readonly #notify: (line: string) => void;
  #mustCompare = false;
  /** Whether this run has made sure that the destination has as many keys as it should. */
  #isCounted = false;
  /** The mirror has written nothing before this revision of the destination. */
  #firstRevision: number | undefined;

  private constructor(sides: Sides, options: ResumableMirrorOptions, checkpoint: Checkpoint) {
    const { notify } = sides.source.options;
    const leases = sides.withLeases ? new MirroredLeases(sides) : undefined;
    this.#sides = sides;
    this.#options = options;
    this.#checkpoint = checkpoint;
    this.#leases = leases;
    this.#firstRevision = checkpoint.firstRevision;
    this.#notify = notify;
    this.#writer = new StepWriter({ checkpoint, leases, maxTxnOps: options.maxTxnOps, notify });
  }

  /**
   * Takes over the checkpoint, if it continues the history of the source.
   * @throws MirrorError; RollbackError if the source was restored or replaced
   */
  static async open(sides: Sides, options: ResumableMirrorOptions): Promise<ResumableMirror> {
    const { source, keys } = sides;
    const checkpoint = new Checkpoint(sides, (await source.header(keys.range.key)).clusterId);
    await checkpoint.load();
    // Check the source before the checkpoint is claimed. Claiming ends any other mirror that uses
    // the checkpoint, and a mirror that was started with the wrong source must not end the right
    // one.
    await requireHistory(source, keys.range, checkpoint.position);
    await checkpoint.claim();
    return new ResumableMirror(sides, options, checkpoint);
  }

  get progress(): MirrorProgress {
    const { revision, state } = this.#checkpoint.position;
    return { revision, isComparing: state === 'comparing', ...this.#writer.counts };
  }

  /**
   * Copies until it fails or, with `isOnce`, has caught up. Leases are renewed until the sides'
   * signal is aborted.
   * @throws MirrorError; RollbackError if the source was restored or replaced; ShortfallError
   */
  async run(): Promise<void> {
    const { source, keys } = this.#sides;
    const { state, revision } = this.#checkpoint.position;
    this.#mustCompare =
      state === 'comparing' ||
      this.#checkpoint.lacksLeases ||
      (await this.#leases?.suspectAll(revision)) === false;
    if (!this.#mustCompare) this.#notify(`resuming after revision ${revision} of the source`);
    this.#keepLeases().catch(this.#options.abort);
    for (let failures = 0; ;) {
      try {
        if (this.#mustCompare) await this.#compare();
        await this.#restoreLostKeys();
        await (this.#options.isOnce ? this.#catchUp() : this.#watchChanges());
        if (!this.#mustCompare) return;
      } catch (error) {
        await this.#recoverFrom(error, failures++);
        await requireHistory(source, keys.range, this.#checkpoint.position);
      }
    }
  }

  /**
   * Prepares the next attempt after a failure of the source: a comparison after a compaction, or a
   * pause after an outage.
   * @throws the error, if the mirror cannot go on
   */
  async #recoverFrom(error: unknown, earlierFailures: number): Promise<void> {
    if (!(error instanceof SideError) || error.side !== 'source') throw error;
    if (isRefusal(error, 'Compacted')) {
      if (this.#options.isOnce && earlierFailures >= MAX_COMPACTIONS) {
        throw new MirrorError(
          'the source is compacted faster than both sides can be compared',
          'keep more of its history, or mirror longer prefixes one by one',
        );
      }
      this.#notify(
        'the source has compacted revisions that the mirror needs; comparing both sides',
      );
      this.#mustCompare = true;
    } else if (isRefusal(error, 'FutureRev')) {
      throw RollbackError.otherHistory(this.#checkpoint.position.revision);
    } else if (isUnanswered(error.cause) && !this.#options.isOnce) {
      await this.#sides.source.waitAfter(error.cause, earlierFailures);
    } else {
      throw error;
    }
  }

  async #keepLeases(): Promise<void> {
    const { options } = this.#sides.source;
    while (this.#leases !== undefined && !options.signal.aborted) {
      await this.#leases.refreshDue();
      await pause(TICK_MILLIS, options);
    }
  }

  /** Makes the destination equal to the source's current revision. */
  async #compare(): Promise<void> {
    const { source, keys } = this.#sides;
    const { revision } = await source.header(keys.range.key);
    const { extraKeys, leftOver } = await this.#surveyExtraKeys(revision);
    const position: Position = { ...this.#checkpoint.position, state: 'comparing' };
    await this.#checkpoint.commit([], position);
    this.#leases?.beginComparison();
    let [steps, bytes] = [[] as Step[], 0];
    let [keyCount, extra, removed] = [0, 0, 0];
    let newest: KeyValue | undefined;
    for await (const pair of mirroredPairs(this.#sides, revision)) {
      const original = pair.before;
      const write = this.#writeOf(pair.key, original);
      if (original !== undefined) {
        keyCount++;
        if (original.modRevision > (newest?.modRevision ?? 0)) newest = original;
      }
      const isLeftOver = pair.kind === 'added' && (await extraKeys?.isLeftOver(pair.after));
      if (isLeftOver) removed++;
      if (original === undefined && !this.#options.deletesExtra && !isLeftOver) {
        // The key is the destination's own, and the user has not asked to delete such keys.
        extra++;
      } else if (pair.kind === 'equal' && pair.after.lease === write.content?.lease) {
        // The copy is right already. Its lease only has to be kept alive.
        if (pair.after.lease !== 0n) this.#leases?.adopt(pair.after.lease);
      } else {
        steps.push({ writes: [write], position });
        bytes += sizeOf([write]);
      }
      if (steps.length < FOUND_WRITES && bytes < FOUND_BYTES) continue;
      await this.#writer.write(steps);
      [steps, bytes] = [[], 0];
    }
    if (removed < leftOver) {
      // A compaction since the survey has taken the proof for some keys, so they are judged anew.
      await this.#writer.write(steps);
      return this.#compare();
    }
    const lastChange = newest && changeOf({ ...newest, key: keys.sourceKey(newest.key) }, false);
    const reached: Position = { ...position, revision, state: 'exact', keyCount, lastChange };
    await this.#writer.write([...steps, { writes: [], position: reached }]);
    this.#mustCompare = false;
    this.#isCounted = true;
    if (extra > 0)
      this.#notify(`keys that only the destination has: ${extra} (see --delete-extra)`);
  }

  /**
   * Counts the keys that the source has deleted without the mirror seeing it.
   * @throws ShortfallError if they cannot be told from the destination's own. The position stays, so
   *   every later run fails too until the user has decided
   */
  async #surveyExtraKeys(revision: number): Promise<{ extraKeys?: ExtraKeys; leftOver: number }> {
    const { destination, keys } = this.#sides;
    if (this.#options.deletesExtra) return { leftOver: 0 };
    if (this.#firstRevision === undefined) {
      this.#firstRevision = (await destination.header(keys.destinationRange.key)).revision + 1;
      return { leftOver: 0 };
    }
    const extraKeys = new ExtraKeys(this.#sides, this.#checkpoint.position, this.#firstRevision);
    const { leftOver, shortfalls } = await extraKeys.survey(revision);
    requireNoShortfall(shortfalls, 'the mirror does not go on');
    return leftOver === 0 ? { leftOver } : { extraKeys, leftOver };
  }

  /** Writes the changes up to the source's current revision. */
  async #catchUp(): Promise<void> {
    const { source, keys } = this.#sides;
    const { client, name, options } = source;
    const { revision } = await source.header(keys.range.key);
    const from = this.#checkpoint.position.revision + 1;
    const callOptions = () => ({ timeoutMillis: options.timeoutMillis, expected: 'any' as const });
    const reading = { callOptions, signal: options.signal, onNotice: this.#notify };
    const cluster = new ClusterSource({ client, name, scope: keys.range, ...reading });
    try {
      for await (const changes of cluster.changes({ range: keys.range, from, to: revision })) {
        await this.#writer.write(this.#stepsOf(changes, 0));
      }
    } catch (error) {
      throw error instanceof RpcError ? sourceFailure(error) : error;
    } finally {
      await cluster.close();
    }
    await this.#writer.write(this.#stepsOf([], revision));
    await this.#leases?.refreshDue();
    await this.#restoreLostKeys();
    await this.#checkKeyCount();
  }

  /**
   * Watches the source, and writes its changes as they happen. Returns only if a comparison has
   * become necessary.
   */
  async #watchChanges(): Promise<void> {
    const { source, keys } = this.#sides;
    const { clock, signal } = source.options;
    const { revision: startRevision } = await source.header(keys.range.key);
    const { position } = this.#checkpoint;
    const feed = new RevisionFeed(source.client.caller, {
      range: keys.range,
      after: position.revision,
      read: rangeReadOf(position),
      requireLeader: true,
      // Progress notifications move the position on even if none of the mirrored keys changes.
      // Otherwise the source would compact past the position, and a restart would need a
      // comparison.
      progress: 'periodic',
      backlog: backlogOf(source.client.caller, this.#notify),
    });
    let ownedMillis = clock.monotonicMillis();
    try {
      while (!this.#mustCompare) {
        const revisions = await feed.take({ millis: TICK_MILLIS, clock }).catch((error: Error) => {
          throw sourceFailure(error instanceof RpcError ? error : errorFromReason(error.message));
        });
        signal.throwIfAborted();
        if (revisions === undefined) throw sourceFailure(new Error('the watch has ended'));
        const changes = revisions.flatMap(({ events }) => changesOf(events));
        await this.#writer.write(this.#stepsOf(changes, revisions.at(-1)?.revision ?? 0));
        await this.#restoreLostKeys();
        const isIdle = revisions.length === 0;
        if (isIdle || this.#checkpoint.position.revision >= startRevision)
          await this.#checkKeyCount();
        // A write fails if another mirror has taken over the checkpoint. An idle mirror writes
        // nothing, so it reads the checkpoint from time to time instead.
        if (isIdle && clock.monotonicMillis() - ownedMillis < OWNERSHIP_MILLIS) continue;
        if (isIdle) await this.#checkpoint.requireOwnership();
        ownedMillis = clock.monotonicMillis();
      }
    } finally {
      feed.end();
    }
  }

  /**
   * Groups changes into one step for each revision, with the position after it.
   * @param completeRevision the source has no further changes up to this revision, so the position
   *   may move on to it
   */
  #stepsOf(changes: readonly SourceChange[], completeRevision: number): Step[] {
    const steps: Step[] = [];
    let { position } = this.#checkpoint;
    let first = 0;
    for (const [index, { keyValue }] of changes.entries()) {
      if (changes[index + 1]?.keyValue.modRevision === keyValue.modRevision) continue;
      const ofRevision = changes.slice(first, index + 1);
      first = index + 1;
      position = positionAfter(position, ofRevision);
      const writes = ofRevision.map(({ isDelete, keyValue: kv }) =>
        this.#writeOf(this.#sides.keys.destinationKey(kv.key), isDelete ? undefined : kv),
      );
      steps.push({ writes, position });
    }
    if (completeRevision <= position.revision) return steps;
    return [...steps, { writes: [], position: { ...position, revision: completeRevision } }];
  }

  /**
   * Returns the write that makes a key of the destination equal to the source's.
   * @param original the key in the source; undefined to delete the key
   */
  #writeOf(key: Buffer, original: KeyValue | undefined): Write {
    const { checkpointKey, withLeases } = this.#sides;
    if (checkpointKey?.equals(key)) {
      throw new MirrorError(
        `a key of the source would replace the checkpoint ${quoteGo(key)}`,
        'give --checkpoint a key that is not in use',
      );
    }
    if (key.length === 0) {
      throw new MirrorError(
        'the source has a key that is equal to --prefix, so its name would be empty at the destination',
        'use --dest-prefix instead of --no-dest-prefix',
      );
    }
    if (original === undefined) return { key, content: undefined };
    if (original.lease !== 0n && !withLeases && !this.#options.dropsLeases) {
      throw new MirrorError(
        `the copy ${quoteGo(key)} needs a lease, which cannot be mirrored within one cluster`,
        'with --with-leases=false, copies have no lease, and never expire',
      );
    }
    return { key, content: { value: original.value, lease: withLeases ? original.lease : 0n } };
  }

  /** Writes the keys again that the destination has deleted, because their lease expired there. */
  async #restoreLostKeys(): Promise<void> {
    if (!this.#leases?.hasSuspects) return;
    const { position } = this.#checkpoint;
    let count = 0;
    try {
      for await (const lost of this.#leases.lostKeys(position.revision)) {
        const writes = lost.map((kv) => this.#writeOf(this.#sides.keys.destinationKey(kv.key), kv));
        await this.#writer.write(writes.map((write) => ({ writes: [write], position })));
        count += lost.length;
      }
    } catch (error) {
      // Newer releases of etcd show the keys of a lease only to a user who may read all of them. A
      // comparison finds the lost keys without that permission.
      if (!isRefusal(error, 'PermissionDenied')) throw error;
      this.#mustCompare = true;
    }
    if (count > 0) this.#notify(`keys written again after their lease had expired: ${count}`);
  }

  /**
   * Once in a run that has resumed, counts the keys of the destination, and asks for a comparison
   * if the number is wrong. Somebody may have deleted or added keys there while no mirror ran, or
   * an earlier run without `--delete-extra` may have left some.
   */
  async #checkKeyCount(): Promise<void> {
    const { destination, keys, checkpointKey } = this.#sides;
    const { state, keyCount } = this.#checkpoint.position;
    if (this.#isCounted || state !== 'exact') return;
    const { count } = await destination.range({ ...keys.destinationRange, countOnly: true });
    const found = count - (checkpointKey && keys.isWritten(checkpointKey) ? 1 : 0);
    this.#isCounted = true;
    if (this.#options.deletesExtra ? found === keyCount : found >= keyCount) return;
    this.#notify(
      `the destination has ${counted(found, 'key')} instead of ${keyCount}; comparing both sides`,
    );
    this.#mustCompare = true;
  }
}
