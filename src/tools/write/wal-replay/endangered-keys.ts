import { type KeyText, keyBytes, keyText } from '../../../base/bytes.js';
import { FROM_KEY } from '../../../base/key-range.js';
import { isOneKey, type RangeBounds } from '../../../base/range-bounds.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { shownKey } from '../../../base/shown-key.js';
import { isRefusedCall } from '../../../client/errors.js';
import { Packer } from '../../../client/packer.js';
import { operation } from '../../../client/transactions.js';
import type { LogOutcomes } from '../../../member/replay/outcomes/log-outcomes.js';
import { LeaseRevokeRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { LogReader } from '../../../storage/offline/log-reader.js';
import { decoded, type LogReplayOptions, writeOf } from './log-replay.js';
import { writtenKeys } from './translated-request.js';

/*
 * The plan of `wal replay`. A replay sends the writes of a log without any guard, so it first looks
 * for keys of the other cluster that they would replace or delete.
 */

/** The search ends when it has found more than this many keys. */
const NAMED_KEYS = 5;
/** Number of ranges that are collected before the cluster is asked for them. */
const BATCH_RANGES = 10_000;
/** Estimated size of one read in a transaction, without its keys. */
const READ_BYTES = 40;

type Cluster = Pick<LogReplayOptions, 'client' | 'callOptions'>;

/**
 * Returns a conflict if a replay of the entries from the index `from` on would change keys that the
 * cluster has, or if the user may not find that out.
 * @throws RpcError
 */
export async function replayConflicts(
  reader: LogReader,
  outcomes: LogOutcomes,
  from: number,
  cluster: Cluster,
): Promise<Shortfall[]> {
  const search = new Search(cluster);
  try {
    await reader.entries(
      async (entry) => {
        if (search.hasEnough || entry.type !== 0 || !entry.isVerified) return;
        if (!outcomes.isCommitted(entry) || outcomes.of(entry).kind === 'refused') return;
        const request = decoded(entry.data);
        const write = request && writeOf(request);
        if (write !== undefined) await search.addRanges(writtenKeys(write));
        else if (request?.kind === 'leaseRevoke')
          await search.addLease(LeaseRevokeRequest.decode(request.request).ID);
      },
      { from },
    );
    await search.flush();
  } catch (error) {
    if (!isRefusedCall(error)) throw error;
    const text = 'the user may not read all keys that the replay would replace or delete';
    return [{ kind: 'unchecked', text }];
  }
  if (search.found.size === 0) return [];
  const names = [...search.found].slice(0, NAMED_KEYS).map((key) => shownKey(keyBytes(key)));
  const text = `the replay would replace or delete keys of that cluster: ${names.join(', ')}${search.hasEnough ? ', ...' : ''}`;
  return [{ kind: 'conflict', text }];
}

class Search {
  readonly found = new Set<KeyText>();
  readonly #cluster: Cluster;
  readonly #packer = new Packer();
  /** The ranges that the cluster has not been asked for yet, each only once. */
  readonly #waiting = new Map<string, RangeBounds>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  get hasEnough(): boolean {
    return this.found.size > NAMED_KEYS;
  }

  async addRanges(ranges: readonly RangeBounds[]): Promise<void> {
    for (const range of ranges) this.#waiting.set(JSON.stringify(range), range);
    if (this.#waiting.size >= BATCH_RANGES) await this.flush();
  }

  /** A cluster that was restored from a backup has the log's leases, and loses their keys. */
  async addLease(ID: bigint): Promise<void> {
    const { client, callOptions } = this.#cluster;
    const { keys } = await client.lease.timeToLive({ ID, keys: true }, callOptions());
    for (const key of keys.slice(0, NAMED_KEYS + 1)) this.found.add(keyText(key));
  }

  async flush(): Promise<void> {
    const { client, callOptions } = this.#cluster;
    const answers = this.#packer.results([[...this.#waiting.values()]], {
      sizeOf: ({ start }) => ({ operations: 1, bytes: READ_BYTES + 2 * start.length }),
      send: (ranges) => client.kv.txn({ success: ranges.map(readOf) }, callOptions()),
    });
    this.#waiting.clear();
    for await (const { responses } of answers) {
      for (const { response } of responses) {
        const kvs = response?.$case === 'responseRange' ? response.value.kvs : [];
        for (const { key } of kvs) this.found.add(keyText(key));
      }
      if (this.hasEnough) return;
    }
  }
}

function readOf(range: RangeBounds): ReturnType<typeof operation.range> {
  const rangeEnd = keyBytes(isOneKey(range) ? '' : (range.end ?? FROM_KEY));
  const key = keyBytes(range.start || FROM_KEY);
  return operation.range({ key, rangeEnd, keysOnly: true, limit: NAMED_KEYS + 1 });
}
