import { join } from 'node:path';
import { runStep } from '../../base/operation.js';
import { durationText } from '../../base/period.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import {
  type TemporaryDirectory,
  temporaryDirectory,
} from '../../base/platform/files/temporary-directory.js';
import { boundsOf } from '../../base/range-bounds.js';
import { CallError } from '../../client/errors.js';
import type { FeedRange } from '../../client/feed/revision-feed.js';
import { BATCH_REVISIONS } from '../../client/watch-cost.js';
import { GrpcCode } from '../../protocol/proto/errors.js';
import { Event, Event_EventType, KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { FileAppender } from '../../storage/file-appender.js';
import { isTombstoneKey } from '../../storage/mvcc/revision-key.js';
import type { Database } from '../../storage/offline/database.js';
import { type Keyspace, openKeyspace } from '../../storage/offline/keyspace.js';
import type { StoredChange } from '../../storage/offline/stored-change.js';
import { openDatabase } from '../files/database/database.js';
import { FileIndex } from '../files/keys/index/file-index.js';
import { downloadSnapshot, streamDestination } from '../files/snapshots/snapshot-download.js';
import type { PastAccess } from './past-access.js';

/** A batch of events ends with the revision that reaches this size. */
const BATCH_BYTES = 4 * 1024 * 1024;

/**
 * A snapshot of a running cluster, which has every revision that is not compacted. It holds every
 * secret, so it lies in a private directory that no exit of the process leaves behind.
 */
export class ClusterCopy {
  readonly #directory: TemporaryDirectory;
  readonly #database: Database;
  readonly #keyspace: Keyspace;
  readonly #index: FileIndex;
  /** The reads under way, and the owner until it lets go. The last one removes the copy. */
  #users = 1;

  private constructor(directory: TemporaryDirectory, database: Database, keyspace: Keyspace) {
    this.#directory = directory;
    this.#database = database;
    this.#keyspace = keyspace;
    this.#index = new FileIndex(database, { temporary: directory.path });
  }

  /**
   * @param onBegin is called with the size when the cluster has begun to send
   * @throws RpcError, SnapshotSaveError, the errors of the file system
   */
  static async fetch(access: PastAccess, onBegin: (bytes: number) => void): Promise<ClusterCopy> {
    const directory = await temporaryDirectory('etcdkit-past-');
    let database: Database | undefined;
    try {
      const path = join(directory.path, 'snapshot.db');
      await download(access, path, onBegin);
      database = await openDatabase(nodeFs, path);
      return new ClusterCopy(directory, database, await openKeyspace(database));
    } catch (error) {
      await database?.close();
      await directory.remove();
      throw error;
    }
  }

  /** The oldest state. The copy has the changes after it. */
  get first(): number {
    return Math.max(1, this.#keyspace.compactRevision);
  }

  get last(): number {
    return this.#keyspace.currentRevision;
  }

  /** Returns the newest put, by which the copy can be compared with the cluster. */
  async lastPut(): Promise<KeyValue | undefined> {
    for await (const rows of this.#keyspace.bucket?.rows({ reverse: true }) ?? []) {
      const row = rows.find(([key]) => !isTombstoneKey(key));
      if (row !== undefined) return KeyValue.decode(row[1]);
    }
    return undefined;
  }

  /** Yields the events that a watch would send, in batches of whole revisions. */
  async *events(range: FeedRange, from: number, to: number): AsyncGenerator<Event[]> {
    const full: Event[][] = [];
    let [batch, bytes, lastRevision] = [[] as Event[], 0, 0];
    const take = (change: StoredChange): void => {
      const isFull = batch.length >= BATCH_REVISIONS || bytes >= BATCH_BYTES;
      if (isFull && change.revision > lastRevision) {
        full.push(batch);
        [batch, bytes] = [[], 0];
      }
      batch.push(eventOf(change));
      bytes += change.end - change.start;
      lastRevision = change.revision;
    };
    for await (const _ of this.#keyspace.scan({ keys: boundsOf(range), from, to }, take))
      yield* full.splice(0);
    yield* full;
    if (batch.length > 0) yield batch;
  }

  /** Returns a key as it was at a revision. The first call indexes all keys. */
  async keyAt(key: Buffer, revision: number): Promise<KeyValue | undefined> {
    return (await this.#index.lookUp([{ key, revision }], BATCH_BYTES))[0];
  }

  /** Keeps the copy until {@link release} is called once more. */
  retain(): this {
    this.#users++;
    return this;
  }

  async release(): Promise<void> {
    if (--this.#users > 0) return;
    await this.#index.close();
    await this.#database.close();
    await this.#directory.remove();
  }
}

function eventOf(change: StoredChange): Event {
  const type = change.isDelete ? Event_EventType.DELETE : Event_EventType.PUT;
  return Event.create({ type, kv: change.keyValue() });
}

/**
 * Saves a snapshot. It may take any time, but fails if the cluster falls silent. The file is not
 * synced, because the disk may be etcd's.
 */
async function download(
  access: PastAccess,
  path: string,
  onBegin: (bytes: number) => void,
): Promise<void> {
  const { client, clock, signal, silenceMillis } = access;
  const stop = new AbortController();
  const abort = (): void => stop.abort();
  const file = await nodeFs.open(path, { write: true, create: true, mode: 0o600 });
  const appender = new FileAppender(file, { syncsEarly: false });
  const destination = streamDestination((chunk) => appender.append(chunk));
  let timer = clock.setTimer(silenceMillis, abort);
  signal?.addEventListener('abort', abort);
  try {
    await runStep('fetching the snapshot', access, async (report) => {
      const options = { signal: stop.signal, expected: 'any' } as const;
      const responses = client.caller.serverStream(SERVICES.maintenance.snapshot, {}, options);
      const onProgress = (done: number, total: number): void => {
        timer.cancel();
        timer = clock.setTimer(silenceMillis, abort);
        report(done, total);
      };
      await downloadSnapshot(responses, destination, { onBegin, onProgress });
    });
    await appender.finish();
    await destination.finish();
  } catch (error) {
    signal?.throwIfAborted();
    if (!stop.signal.aborted) throw error;
    const message = `the server has sent nothing new for ${durationText(silenceMillis)}`;
    throw new CallError(GrpcCode.DeadlineExceeded, message);
  } finally {
    timer.cancel();
    signal?.removeEventListener('abort', abort);
    await appender.settled();
    await file.close();
  }
}
