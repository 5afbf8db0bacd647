import { counted } from '../../base/counted.js';
import { errorMessage } from '../../base/errors.js';
import { humanizeBytes } from '../../base/go-format.js';
import { isSystemError } from '../../base/platform/errno.js';
import { isNoRoom } from '../../base/platform/files/no-room.js';
import { temporaryShortage } from '../../base/platform/files/temporary-directory.js';
import { isRefusedCall, RollbackError } from '../../client/errors.js';
import { PastEvents } from '../../client/feed/past-events.js';
import { BATCH_REVISIONS, isRecent } from '../../client/watch-cost.js';
import { GrpcCode, isEtcdError, RpcError } from '../../protocol/proto/errors.js';
import { Event, Event_EventType, type KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { isDatabaseDamage } from '../../storage/offline/database.js';
import { SnapshotSaveError } from '../files/snapshots/snapshot-save.js';
import { ClusterCopy } from './cluster-copy.js';
import { isOpen, KeyVersions, missingVersions } from './key-versions.js';
import { PacedWatch, type Round } from './paced-watch.js';
import { hasPut, lastFinalPut, type PastAccess, type PastRequest, readKey } from './past-access.js';
import { ReadCost } from './read-cost.js';
import { unsharedRange } from './unshared-range.js';

/** Limits of the versions of one key that are fetched by point reads, and kept in memory. */
const MAX_VERSIONS = 2000;
const MAX_VERSIONS_BYTES = 64 * 1024 * 1024;
/** Sorting the keys of the copy takes long, so the cluster answers this many point reads first. */
const READS_BEFORE_INDEX = 2000;
/** For this long, a survey is used again, and a snapshot that could not be had is not tried again. */
const KEPT_MILLIS = 300_000;

/**
 * The one place that decides how the past of a running cluster is read. DESIGN.md has the routes.
 * Each yields the same events. The owner must close the reader.
 */
export class PastReader {
  readonly #access: PastAccess;
  readonly #watch: PacedWatch;
  #survey: { readonly cost: ReadCost | undefined; readonly until: number } | undefined;
  #copy: ClusterCopy | undefined;
  #fetching: Promise<void> | undefined;
  /** Why there is no copy. */
  #obstacle: { readonly reason: string; readonly until: number; isTold: boolean } | undefined;
  /** The cost of the scans since the last copy was fetched, and the point reads since then. */
  #spent = 0;
  #pointReads = 0;
  #isClosed = false;

  constructor(access: PastAccess) {
    this.#access = access;
    this.#watch = new PacedWatch(access);
  }

  /** Whether a plain watch would hold up writes, so that a caller should ask for less if it can. */
  async isCostly(request: PastRequest): Promise<boolean> {
    if (isRecent(request) || (await this.#singleKey(request)) !== undefined) return false;
    const cost = await this.#cost(request.current);
    return cost?.isHarmless(request, cost.shareOf(request.range)) === false;
  }

  /**
   * Yields all events that are asked for, in batches of whole revisions.
   * @param earlier events that the caller has got before, whose history these must continue
   * @throws RollbackError if the cluster is restored meanwhile; the errors of `PastEvents`
   */
  async *events(request: PastRequest, earlier: readonly Event[] = []): AsyncGenerator<Event[]> {
    const { range, from, to, current } = request;
    const key = isRecent(request) ? undefined : await this.#singleKey(request);
    if (key !== undefined) return yield* laterVersions(key);
    const cost = isRecent(request) ? undefined : await this.#cost(current);
    if (cost === undefined) {
      const isOneBatch = to - from + 1 < BATCH_REVISIONS;
      const watched = (isOneBatch ? undefined : unsharedRange(range)) ?? range;
      return yield* new PastEvents(this.#access, watched, from, to);
    }
    let lastPut = lastFinalPut(earlier);
    for await (const batches of this.#steps(request, cost)) {
      // The steps are separate calls, between which the cluster may have been restored.
      if (lastPut !== undefined && (await hasPut(this.#access, lastPut)) === false)
        throw RollbackError.otherHistory(lastPut.modRevision);
      for await (const events of batches) {
        lastPut = lastFinalPut(events) ?? lastPut;
        yield events;
      }
    }
  }

  /**
   * Returns a key as it was at a revision. The copy answers if the cluster has been asked often, or has
   * compacted the revision since.
   */
  async keyAt(
    key: Buffer,
    revision: number,
    fromCluster: () => Promise<KeyValue | undefined>,
  ): Promise<KeyValue | undefined> {
    const copy = this.#copy;
    if (copy === undefined || revision < copy.first || revision > copy.last) return fromCluster();
    const fromCopy = () => copy.keyAt(key, revision);
    const isCopyFirst = ++this.#pointReads > READS_BEFORE_INDEX;
    const [first, second] = isCopyFirst ? [fromCopy, fromCluster] : [fromCluster, fromCopy];
    copy.retain();
    try {
      return await first();
    } catch (error) {
      if (!isNoRoom(error) && !isEtcdError(error, 'Compacted')) throw error;
      return await second();
    } finally {
      await copy.release();
    }
  }

  /** Lets go of the copy if a restore or a compaction has made it useless. */
  async review({ current, compacted }: { current: number; compacted: number }): Promise<void> {
    const copy = this.#copy;
    if (copy === undefined) return;
    const isRestored = current < copy.last && !(await this.#fitsCluster(copy));
    if (isRestored || compacted >= copy.last) await this.#drop(copy);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#drop(this.#copy);
  }

  /** Yields the batches of each step, and chooses the route anew with what a step has shown. */
  async *#steps(
    request: PastRequest,
    cost: ReadCost,
  ): AsyncGenerator<AsyncIterable<Event[]> | Iterable<Event[]>> {
    const { range, to } = request;
    let round: Round | undefined;
    // Revision 1 is the empty store.
    for (let from = Math.max(2, request.from); from <= to;) {
      const rest = { ...request, from };
      const share = round ? round.changedRevisions / round.revisions : cost.shareOf(range);
      const isCheap = isRecent(rest) || cost.allowsWatch(rest, share, this.#spent);
      const copy =
        (await this.#copyWith(from)) ?? (isCheap ? undefined : await this.#newCopy(rest));
      if (copy !== undefined) {
        try {
          yield copy.events(range, from, to);
          from = copy.last + 1;
        } finally {
          await copy.release();
        }
        continue;
      }
      if (!isCheap) this.#warnOfWatch(rest);
      this.#spent += isRecent(rest) ? 0 : cost.ofScan(rest);
      round = await this.#watch.round(range, from, to, round);
      cost.learn(round);
      yield round.batches;
      from = round.to + 1;
    }
  }

  /** Returns a single key that point reads can follow: it has existed throughout, with few changes. */
  async #singleKey({ range, from, to }: PastRequest): Promise<KeyVersions | undefined> {
    if (range.rangeEnd.length > 0) return undefined;
    const readAt = (revision: number) => readKey(this.#access, range.key, revision);
    const key = await KeyVersions.open(readAt, Math.max(1, from - 1), to);
    // A key that is missing at both ends may have existed in between.
    if (key.versions.length === 0) return undefined;
    const [whole] = key.stretches;
    const count = whole === undefined ? 0 : (missingVersions(whole) ?? Infinity);
    const bytes = count * Math.max(...key.versions.map(({ value }) => value.length));
    return count <= MAX_VERSIONS && bytes <= MAX_VERSIONS_BYTES ? key : undefined;
  }

  async #cost(current: number): Promise<ReadCost | undefined> {
    const now = this.#access.clock.monotonicMillis();
    if (this.#survey === undefined || this.#survey.until < now)
      this.#survey = {
        cost: await ReadCost.survey(this.#access, current),
        until: now + KEPT_MILLIS,
      };
    return this.#survey.cost;
  }

  /** Returns the copy if it has a revision, and is of the cluster's history. Release it afterwards. */
  async #copyWith(revision: number): Promise<ClusterCopy | undefined> {
    const copy = this.#copy;
    if (copy === undefined || revision <= copy.first || revision > copy.last) return undefined;
    if (!(await this.#fitsCluster(copy))) await this.#drop(copy);
    return this.#copy === copy ? copy.retain() : undefined;
  }

  /** Like {@link #copyWith}, after a new snapshot. Reads that need one at the same time share it. */
  async #newCopy(request: PastRequest): Promise<ClusterCopy | undefined> {
    if ((this.#obstacle?.until ?? 0) > this.#access.clock.monotonicMillis()) return undefined;
    this.#fetching ??= this.#fetch(request).finally(() => {
      this.#fetching = undefined;
    });
    await this.#fetching;
    const copy = await this.#copyWith(request.from);
    // The member has lagged or compacted, or a proxy shows only a part of its keys under other names.
    if (copy === undefined)
      this.#noteObstacle('the snapshot lacks these revisions, or has other keys');
    return copy;
  }

  async #fetch({ from, current }: PastRequest): Promise<void> {
    await this.#drop(this.#copy);
    const bytes = this.#survey?.cost?.snapshotBytes ?? 0;
    const shortage = await temporaryShortage(bytes);
    if (shortage !== undefined) {
      const lack = shortage === 'memory' ? 'keeps its files in memory, which has' : 'has';
      return this.#noteObstacle(`TMPDIR ${lack} no room for a snapshot of ${humanizeBytes(bytes)}`);
    }
    const revisions = counted(current - from + 1, 'revision');
    try {
      this.#copy = await ClusterCopy.fetch(this.#access, (size) =>
        this.#access.onNotice?.(
          `Reading ${revisions} from a snapshot (${humanizeBytes(size)}), because a watch would hold up writes.`,
        ),
      );
      [this.#spent, this.#pointReads] = [0, 0];
      if (this.#isClosed) await this.#drop(this.#copy);
    } catch (error) {
      this.#noteObstacle(obstacleOf(error));
    }
  }

  /** A copy without any put that the cluster still has cannot be told from another cluster's. */
  async #fitsCluster(copy: ClusterCopy): Promise<boolean> {
    copy.retain();
    const put = await copy.lastPut().finally(() => copy.release());
    return put !== undefined && (await hasPut(this.#access, put)) === true;
  }

  async #drop(copy: ClusterCopy | undefined): Promise<void> {
    if (copy !== this.#copy) return;
    this.#copy = undefined;
    await copy?.release();
  }

  /** The first reason stays until it is tried again. */
  #noteObstacle(reason: string): void {
    const now = this.#access.clock.monotonicMillis();
    if ((this.#obstacle?.until ?? 0) > now) return;
    this.#obstacle = {
      reason,
      until: now + KEPT_MILLIS,
      isTold: this.#obstacle?.reason === reason,
    };
  }

  #warnOfWatch({ from, current }: PastRequest): void {
    const obstacle = this.#obstacle;
    if (obstacle === undefined || obstacle.isTold) return;
    obstacle.isTold = true;
    this.#access.onNotice?.(
      `Warning: reading ${counted(current - from + 1, 'revision')} with a watch, because ${obstacle.reason}. Each batch holds up etcd's writes, so there are pauses between them.`,
    );
  }
}

/** Yields the versions of a key after the first as events. */
async function* laterVersions(key: KeyVersions): AsyncGenerator<Event[]> {
  while (key.stretches.some(isOpen)) await key.narrow(key.stretches.filter(isOpen));
  const events = key.versions.slice(1).map((kv) => Event.create({ type: Event_EventType.PUT, kv }));
  if (events.length > 0) yield events;
}

/**
 * Says why a snapshot could not be had.
 * @throws the error, if the user has stopped the read, or if it is unexpected
 */
function obstacleOf(error: unknown): string {
  if (error instanceof RpcError && error.code === GrpcCode.Unimplemented)
    return 'the server offers no snapshot';
  // Before 3.6, etcd passes on the words of its store of users.
  if (isRefusedCall(error) || errorMessage(error) === 'auth: permission denied')
    return 'only a user with the role root may take a snapshot';
  if (isNoRoom(error)) return 'TMPDIR has no room for a snapshot';
  if (isSystemError(error)) return `no snapshot can be saved in TMPDIR (${errorMessage(error)})`;
  const isOfCall = error instanceof RpcError && error.code !== GrpcCode.Canceled;
  if (!isOfCall && !(error instanceof SnapshotSaveError) && !isDatabaseDamage(error)) throw error;
  return `the snapshot has failed (${errorMessage(error)})`;
}
