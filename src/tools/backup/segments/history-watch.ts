import { FROM_KEY_END } from '../../../base/key-range.js';
import type { Client } from '../../../client/client.js';
import { RollbackError } from '../../../client/errors.js';
import type { Watcher } from '../../../client/watcher.js';
import { isEtcdError } from '../../../protocol/proto/errors.js';
import { type Event, Event_EventType } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { encodeKeyValue, encodeTombstone } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { encodeRevisionKey } from '../../../storage/mvcc/revision-key.js';
import type { Position } from './segment.js';
import { hashRow } from './segment-content.js';

/**
 * Maximum number of responses queued for the reader. Each is at most about two megabytes, because
 * the server splits larger responses.
 */
const MAX_QUEUED = 4;

/** Changes of one revision. */
export interface RevisionPart {
  readonly revision: number;
  readonly rows: readonly Row[];
  /** Leases of the keys in `rows`. */
  readonly leases: ReadonlySet<bigint>;
  /**
   * True if these are known to be the last changes of the revision. If false, the next part either
   * continues this revision or starts the next one.
   */
  readonly isComplete: boolean;
}

/** The cluster can no longer continue a history, so a new full backup is necessary. */
export class HistoryLostError extends Error {
  override readonly name = 'HistoryLostError';
}

/** The watch must begin again, because the endpoint may now lead to another member or cluster. */
export class ReconnectedError extends Error {
  override readonly name = 'ReconnectedError';
}

/** The changes after a position. */
export interface HistoryWatch {
  readonly changes: AsyncGenerator<RevisionPart, void>;
  /** Ends `changes`. */
  cancel(): void;
  /** Returns the hash of the position's revision; undefined until its rows are received. */
  startHash(): number | undefined;
}

/**
 * Yields all changes after a position, as the rows that etcd writes for them. The watch begins with
 * the revision of the position itself: its rows prove that the cluster has the same history, and
 * that no compaction has removed a part of the next changes. The iteration throws HistoryLostError,
 * ReconnectedError or RpcError.
 */
export function watchHistory(client: Pick<Client, 'watch'>, position: Position): HistoryWatch {
  const watcher = client.watch.watch({
    key: FROM_KEY_END,
    rangeEnd: FROM_KEY_END,
    startRevision: Math.max(1, position.revision),
    fragment: true,
    separateFragments: true,
    maxQueued: MAX_QUEUED,
    // Require a leader, because a member that is isolated from the others would silently send
    // nothing.
    requireLeader: true,
  });
  const reader = new RevisionReader(position);
  return {
    changes: changesOf(watcher, reader),
    cancel: () => watcher.cancel(),
    startHash: () => reader.startHash,
  };
}

async function* changesOf(
  watcher: Watcher,
  reader: RevisionReader,
): AsyncGenerator<RevisionPart, void> {
  await watcher.established;
  const { header } = watcher;
  for await (const { events, error, isFragment } of watcher) {
    if (error !== undefined) {
      if (error instanceof RollbackError) throw new HistoryLostError(error.message);
      if (!isEtcdError(error, 'Compacted')) throw error;
      throw new HistoryLostError('the cluster has compacted changes that are not stored yet');
    }
    if (watcher.header !== header) throw new ReconnectedError('the watch was interrupted');
    yield* reader.take(events, isFragment === true);
  }
}

/** Groups events by revision and checks that no revision is missing. */
class RevisionReader {
  readonly #start: Position;
  #revision: number;
  /** Number of changes read so far in the current revision. */
  #changes = 0;
  /** Hash of the rows of the first revision. */
  startHash: number | undefined;

  constructor(start: Position) {
    this.#start = start;
    this.#revision = start.revision;
  }

  *take(events: readonly Event[], continues: boolean): Generator<RevisionPart> {
    let rows: Row[] = [];
    let leases = new Set<bigint>();
    for (const event of events) {
      const { kv } = event;
      if (kv === undefined || kv.modRevision < this.#start.revision) continue;
      if (kv.modRevision !== this.#revision) {
        if (rows.length > 0) {
          yield { revision: this.#revision, rows, leases, isComplete: true };
          rows = [];
          leases = new Set();
        }
        this.#begin(kv.modRevision);
      }
      const row = rowOf(event, this.#revision, this.#changes++);
      if (this.#revision === this.#start.revision) {
        this.startHash = hashRow(row, this.startHash);
        continue;
      }
      rows.push(row);
      if (kv.lease !== 0n) leases.add(kv.lease);
    }
    if (rows.length > 0) yield { revision: this.#revision, rows, leases, isComplete: !continues };
    // Do not wait for the next revision: an idle cluster may be at the same revision by chance.
    else if (!continues && events.length > 0) this.#requireSameStart();
  }

  #requireSameStart(): void {
    const { hash } = this.#start;
    const isFirst = this.#revision === this.#start.revision;
    if (isFirst && hash !== undefined && this.startHash !== hash) {
      throw new HistoryLostError('the cluster has another history than the backups');
    }
  }

  #begin(revision: number): void {
    this.#requireSameStart();
    if (revision !== this.#revision + 1) {
      throw new HistoryLostError(`the cluster did not send revision ${this.#revision + 1}`);
    }
    this.#revision = revision;
    this.#changes = 0;
  }
}

/** Returns the row that etcd writes to the bucket `key` for an event. */
function rowOf({ type, kv }: Event, revision: number, sub: number): Row {
  if (kv === undefined) throw new Error('an event has no key');
  const isDeletion = type === Event_EventType.DELETE;
  const value = isDeletion ? encodeTombstone(kv.key) : encodeKeyValue(kv);
  return [encodeRevisionKey(revision, sub, isDeletion), value];
}
