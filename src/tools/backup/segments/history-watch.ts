import { FROM_KEY_END } from '../../../base/key-range.js';
import { InterruptedError, RevisionFeed } from '../../../client/feed/revision-feed.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import { type Event, Event_EventType } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { encodeKeyValue, encodeTombstone } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { encodeRevisionKey } from '../../../storage/mvcc/revision-key.js';
import type { FollowerOptions } from './follower-options.js';
import type { Position } from './segment.js';
import { hashRow } from './segment-content.js';

type Cluster = Pick<FollowerOptions, 'client' | 'callOptions'>;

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

/** The cluster can no longer continue a history, so a new full backup is necessary. */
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
 * All changes after a position, as the rows that etcd writes for them. The watch begins with the
 * revision of the position itself: its rows prove that the cluster has the same history.
 */
export class HistoryWatch {
  /** Throws HistoryLostError, ReconnectedError or RpcError. */
  readonly changes: AsyncGenerator<RevisionPart, void>;
  /** The hash of the position's revision; undefined until its rows are received. */
  startHash: number | undefined;
  readonly #feed: RevisionFeed;
  readonly #cluster: Cluster;

  constructor(cluster: Cluster, start: Position) {
    this.#cluster = cluster;
    const options = { after: start.revision, repeatsStart: true, inParts: true };
    this.#feed = new RevisionFeed(cluster.client.caller, { ...options, range: 'every-revision' });
    this.changes = this.#changes(start);
  }

  /** Ends `changes`. */
  cancel(): void {
    this.#feed.end();
  }

  /** A compaction at a revision may remove its deletions. Then other rows prove nothing. */
  async #requireUncompacted(revision: number): Promise<void> {
    const { client, callOptions } = this.#cluster;
    await client.kv.range(
      { key: FROM_KEY_END, keysOnly: true, revision },
      { ...callOptions(), expected: 'any' },
    );
  }

  async *#changes(start: Position): AsyncGenerator<RevisionPart, void> {
    let sub = 0;
    try {
      for await (const parts of this.#feed) {
        for (const { revision, events, isComplete } of parts) {
          const rows = events.map((event) => rowOf(event, revision, sub++));
          const isStart = revision === start.revision;
          if (isComplete) sub = 0;
          if (isStart) for (const row of rows) this.startHash = hashRow(row, this.startHash);
          // Do not wait for the next revision: an idle cluster may be at the same one by chance.
          if ((isComplete || !isStart) && (start.hash ?? this.startHash) !== this.startHash) {
            await this.#requireUncompacted(start.revision - 1);
            throw new OtherHistoryError('the cluster has another history than the backups');
          }
          const leases = new Set(events.flatMap(({ kv }) => (kv?.lease ? [kv.lease] : [])));
          if (!isStart) yield { revision, rows, leases, isComplete };
        }
      }
    } catch (error) {
      if (error instanceof InterruptedError)
        throw new ReconnectedError('the watch was interrupted');
      if (!isEtcdError(error, 'Compacted')) throw error;
      throw new HistoryLostError('the cluster has compacted changes that are not stored yet');
    }
  }
}

/** Returns the row that etcd writes to the bucket `key` for an event. */
function rowOf({ type, kv }: Event, revision: number, sub: number): Row {
  if (kv === undefined) throw new Error('an event has no key');
  const isDeletion = type === Event_EventType.DELETE;
  const value = isDeletion ? encodeTombstone(kv.key) : encodeKeyValue(kv);
  return [encodeRevisionKey(revision, sub, isDeletion), value];
}
