import { crc32c } from '../base/crc32c.js';
import { compareKey, type HistoryEvidence, judgeHistory } from '../base/history-match.js';
import { FROM_KEY_END } from '../base/key-range.js';
import { isEtcdError, unlessCompacted } from '../protocol/proto/errors.js';
import type {
  RangeRequest,
  RangeResponse,
  ResponseHeader,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { type Event, Event_EventType, type KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { CallOptions, RpcCaller } from './caller.js';
import { RollbackError } from './errors.js';
import { type ReadRange, scanKeys } from './key-scan.js';
import { type RangePeriod, recentChanges } from './recent-changes.js';

/** A read of all keys of a range. `kvs` may be partial, but must include the key changed last. */
export type RangeRead = Pick<RangeResponse, 'header' | 'count'> & {
  readonly kvs: readonly KeyValue[];
  /** The last change in the range, for a reader that has not kept its key in `kvs`. */
  readonly lastChange?: Change | undefined;
};

/** The cluster that a history is compared with. */
interface Cluster {
  readonly caller: RpcCaller;
  readonly options: CallOptions;
  readonly read: ReadRange;
}

/** A change, without references to the large response that it came in. */
export interface Change {
  readonly key: Buffer;
  readonly revision: number;
  /** Undefined for a deletion. */
  readonly checksum: number | undefined;
}

/**
 * What a watch has seen of a cluster's history. After a reconnect, it tells whether the cluster
 * still has that history. etcd does not: a watch on a restored cluster just waits until the old
 * revision is reached again.
 *
 * If the answer is unknown, the watch goes on, as it would with etcd's own client. The cluster itself
 * ends a watch whose next revision is compacted.
 */
export class SeenHistory {
  readonly #range: Pick<RangeRequest, 'key' | 'rangeEnd'>;
  #clusterId = 0n;
  #revision = 0;
  /** The member that answered last, and its term. */
  #memberId = 0n;
  #term = 0;
  #lastChange: Change | undefined;
  /** The read that the watch continues, until the first event arrives. */
  #read: { readonly revision: number; readonly count: number } | undefined;

  constructor(range: Pick<RangeRequest, 'key' | 'rangeEnd'>, read: RangeRead | undefined) {
    this.#range = { ...range, key: range.key.length === 0 ? FROM_KEY_END : range.key };
    if (read?.header === undefined) return;
    this.add(read.header, []);
    this.#read = { revision: read.header.revision, count: read.count };
    const newest = newestOf(read.kvs);
    this.#lastChange = read.lastChange ?? (newest && changeOf(newest, false));
  }

  get isEmpty(): boolean {
    return this.#revision === 0;
  }

  add(header: ResponseHeader | undefined, events: readonly Event[]): void {
    const last = events.at(-1);
    if (last?.kv !== undefined) {
      this.#lastChange = changeOf(last.kv, last.type === Event_EventType.DELETE);
      this.#read = undefined;
    }
    if (header === undefined) return;
    this.#clusterId ||= header.clusterId;
    this.#revision = Math.max(this.#revision, header.revision);
    this.#memberId = header.memberId;
    this.#term = Number(header.raftTerm);
  }

  /** Whether a member with this header lags behind or belongs to another history. */
  isDoubtful(header: ResponseHeader | undefined): boolean {
    if (header === undefined) return false;
    return header.revision < this.#revision || this.#isOther(header) || this.#isEarlier(header);
  }

  /**
   * Checks that the cluster continues what was seen.
   * @param header from the member that has just created the watch
   * @param isReconnect whether the watch was created before
   * @throws RollbackError if it does not; RpcError
   */
  async check(
    header: ResponseHeader | undefined,
    isReconnect: boolean,
    caller: RpcCaller,
    options: CallOptions,
  ): Promise<void> {
    const read: ReadRange = (request) => caller.call(SERVICES.kv.range, request, options);
    if (header !== undefined && this.#isOther(header)) throw this.#replaced(header);
    // The read that the watch continues was made a moment ago, so the whole range is not read again.
    const count = isReconnect ? this.#read : undefined;
    if (!this.isDoubtful(header)) {
      try {
        // Local reads also work without a leader, as the watch does.
        const readLocally: ReadRange = (request) => read({ ...request, serializable: true });
        return await this.#compare({ caller, options, read: readLocally }, count);
      } catch (error) {
        if (!isEtcdError(error, 'FutureRev')) throw error;
      }
    }
    // Even a lagging member answers a linearizable read with the revision of the cluster.
    const { header: current } = await read({ key: this.#range.key, countOnly: true });
    if (current !== undefined) {
      if (this.#isOther(current)) throw this.#replaced(current);
      if (current.revision < this.#revision) {
        throw RollbackError.lowerRevision(this.#revision, current.revision);
      }
      if (this.#isEarlier(current)) throw RollbackError.otherHistory(this.#revision);
    }
    await this.#compare({ caller, options, read }, count);
  }

  /** Detects a restored cluster that has already passed the revision that was seen. */
  async #compare(
    cluster: Cluster,
    before: { readonly revision: number; readonly count: number } | undefined,
  ): Promise<void> {
    const change = this.#lastChange;
    if (change !== undefined) {
      const { kind } = judgeHistory(change.revision, [await lookUpChange(cluster.read, change)]);
      if (kind === 'different') throw RollbackError.otherHistory(change.revision);
    }
    if (before === undefined) return;
    const { revision, count } = before;
    const period = { range: this.#range, after: change?.revision ?? 0, revision };
    if (await unlessCompacted(hasOtherKeys(cluster, period, count))) {
      throw RollbackError.otherHistory(revision);
    }
  }

  /** Proxies may leave the cluster id out. */
  #isOther({ clusterId }: ResponseHeader): boolean {
    return clusterId !== 0n && this.#clusterId !== 0n && clusterId !== this.#clusterId;
  }

  /** A restore resets the term. The terms of different members may differ at any time. */
  #isEarlier({ memberId, raftTerm }: ResponseHeader): boolean {
    const term = Number(raftTerm);
    return memberId !== 0n && memberId === this.#memberId && term > 0 && term < this.#term;
  }

  #replaced({ clusterId }: ResponseHeader): RollbackError {
    return RollbackError.otherCluster(this.#clusterId, clusterId);
  }
}

/** Whether a range ends a period with another number of keys, or with one written in the period. */
async function hasOtherKeys(
  { caller, options, read }: Cluster,
  period: RangePeriod,
  count: number,
): Promise<boolean> {
  const { range, after, revision } = period;
  const sample = await read({ ...range, revision, limit: 1 });
  if (sample.count !== count) return true;
  const changes = await recentChanges(caller, options, period, sample);
  // A read does not show deletions, so they may have been in the history that was seen.
  if (changes !== undefined) return [...changes.values()].some(({ isDelete }) => !isDelete);
  for await (const kvs of scanKeys(read, { ...range, revision })) {
    if (kvs.some(({ modRevision }) => modRevision > after)) return true;
  }
  return false;
}

/** Returns the key that was changed last. */
export function newestOf(kvs: readonly KeyValue[]): KeyValue | undefined {
  let newest: KeyValue | undefined;
  for (const kv of kvs) if (kv.modRevision > (newest?.modRevision ?? 0)) newest = kv;
  return newest;
}

export function changeOf(kv: KeyValue, isDelete: boolean): Change {
  const checksum = isDelete ? undefined : checksumOf(kv);
  return { key: Buffer.from(kv.key), revision: kv.modRevision, checksum };
}

function checksumOf({ value, version }: KeyValue): number {
  return crc32c(value, version >>> 0);
}

async function lookUpChange(read: ReadRange, change: Change): Promise<HistoryEvidence> {
  const { key, revision } = change;
  const then = await unlessCompacted(read({ key, revision }));
  const { header, kvs } = then ?? (await read({ key }));
  const isLater = then === undefined;
  const isLagging = isLater && (header?.revision ?? 0) < revision;
  return isLagging ? undefined : compareChange(change, { revision, after: kvs[0], isLater });
}

/**
 * Compares a change with its key as a cluster has it.
 * @param found the key at a `revision` up to which it had no further change, or at a later one
 */
export function compareChange(
  { key, revision: modRevision, checksum }: Change,
  found: { revision: number; after: KeyValue | undefined; isLater: boolean },
): HistoryEvidence {
  const before =
    checksum === undefined ? undefined : { modRevision, createRevision: 0, version: 0 };
  const hasSameValue = found.after && checksumOf(found.after) === checksum;
  return compareKey({ ...found, key, before, hasSameValue });
}
