import {
  agreement,
  contradiction,
  type HistoryEvidence,
  judgeHistory,
} from '../../../base/history-match.js';
import { FROM_KEY_END } from '../../../base/key-range.js';
import { InterruptedError, RevisionFeed } from '../../../client/feed/revision-feed.js';
import { isEtcdError, unlessCompacted } from '../../../protocol/proto/errors.js';
import { type Event, Event_EventType } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { encodeKeyValue, encodeTombstone } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { encodeRevisionKey } from '../../../storage/mvcc/revision-key.js';
import { backlogOf } from '../../past/backlog.js';
import type { Position } from '../segments/segment.js';
import { hashRow } from '../segments/segment-content.js';
import type { FollowerOptions } from './follower-options.js';

type Cluster = Pick<FollowerOptions, 'client' | 'callOptions' | 'onEvent'>;

const COMPACTED = 'the cluster has compacted changes that are not stored yet';

/** Changes of one revision. */
export interface RevisionPart {
  readonly revision: number;
  readonly rows: readonly Row[];
  /** Leases of the keys in `rows`. */
  readonly leases: ReadonlySet<bigint>;
  /**
   * True if these are known to be the last changes of the revision. If false, the next part
   * continues this revision, though it may have no rows.
   */
  readonly isComplete: boolean;
}

/**
 * The stored changes cannot be continued, for example because the cluster has compacted the next
 * ones, so a new full backup is necessary.
 */
export class HistoryLostError extends Error {
  override readonly name = 'HistoryLostError';
}

/** The same revisions stand for other changes in the cluster than in the store. */
export class OtherHistoryError extends HistoryLostError {}

/** The watch must begin again, because the endpoint may now lead to another member or cluster. */
export class ReconnectedError extends Error {
  override readonly name = 'ReconnectedError';
}

/**
 * The backup follower's watch on all keys. It yields every change after a position, as the rows
 * that etcd writes for them. If the store ends with revision 150, the watch begins with 150, not
 * 151. The rows of 150 are thus received again, and their hash must equal the stored one. That
 * proves that the cluster has not been restored to another history meanwhile.
 *
 * If the answer is unknown, nothing is appended to the stored changes, and a full backup follows.
 */
export class HistoryWatch {
  /** Throws HistoryLostError, ReconnectedError or RpcError. */
  readonly changes: AsyncGenerator<RevisionPart, void>;
  /**
   * The hash of the revision with which the watch begins; undefined until its rows are received.
   */
  startHash: number | undefined;
  readonly #feed: RevisionFeed;
  readonly #cluster: Cluster;

  constructor(cluster: Cluster, start: Position) {
    this.#cluster = cluster;
    const { caller } = cluster.client;
    const backlog = backlogOf(caller, (problem) => cluster.onEvent({ kind: 'problem', problem }));
    const options = { after: start.revision, repeatsStart: true, inParts: true, backlog };
    this.#feed = new RevisionFeed(caller, { ...options, range: 'every-revision' });
    this.changes = this.#changes(start);
  }

  /** See {@link RevisionFeed.isReadingBacklog}. */
  get isReadingBacklog(): boolean {
    return this.#feed.isReadingBacklog;
  }

  /** Ends `changes`. */
  cancel(): void {
    this.#feed.end();
  }

  async *#changes(start: Position): AsyncGenerator<RevisionPart, void> {
    /** The number of the next change within its revision, which is a part of its row's key. */
    let sub = 0;
    // Without a hash, the caller has proved the start in another way.
    let isProven = start.hash === undefined;
    try {
      for await (const parts of this.#feed) {
        for (const { revision, events, isComplete } of parts) {
          const rows = events.map((event) => rowOf(event, revision, sub++));
          const isStart = revision === start.revision;
          if (isComplete) sub = 0;
          if (isStart) this.#hashStart(rows);
          // Compare as soon as the first revision is whole. Waiting for the next one would not do:
          // a restored cluster may be idle, and be at the same revision by chance.
          if (!isProven && (isComplete || !isStart)) {
            await this.#requireSameHistory(start);
            isProven = true;
          }
          if (!isStart) yield { revision, rows, leases: leasesOf(events), isComplete };
        }
      }
    } catch (error) {
      throw watchError(error);
    }
  }

  #hashStart(rows: readonly Row[]): void {
    for (const row of rows) this.startHash = hashRow(row, this.startHash);
  }

  async #requireSameHistory(start: Position): Promise<void> {
    const { kind, reason } = judgeHistory(start.revision, [await this.#compareStart(start)]);
    if (kind === 'different') throw new OtherHistoryError(reason);
    if (kind === 'unknown') throw new HistoryLostError(COMPACTED);
  }

  async #compareStart({ revision, hash }: Position): Promise<HistoryEvidence> {
    if (hash === this.startHash) return agreement(revision);
    // The rows also differ if a compaction at this very revision has removed those of its deletions.
    // The revision before it cannot be read then.
    const { client, callOptions } = this.#cluster;
    const request = { key: FROM_KEY_END, keysOnly: true, revision: revision - 1 };
    const before = await unlessCompacted(
      client.kv.range(request, { ...callOptions(), expected: 'any' }),
    );
    return before && contradiction('the cluster has another history than the backups');
  }
}

/** Translates an error of the watch into one that tells the backup follower what to do next. */
function watchError(error: unknown): unknown {
  if (error instanceof InterruptedError) return new ReconnectedError('the watch was interrupted');
  if (!isEtcdError(error, 'Compacted')) return error;
  return new HistoryLostError(COMPACTED);
}

function leasesOf(events: readonly Event[]): Set<bigint> {
  return new Set(events.flatMap(({ kv }) => (kv?.lease ? [kv.lease] : [])));
}

/** Returns the row that etcd writes to the bucket `key` for an event. */
function rowOf({ type, kv }: Event, revision: number, sub: number): Row {
  if (kv === undefined) throw new Error('an event has no key');
  const isDeletion = type === Event_EventType.DELETE;
  const value = isDeletion ? encodeTombstone(kv.key) : encodeKeyValue(kv);
  return [encodeRevisionKey(revision, sub, isDeletion), value];
}
