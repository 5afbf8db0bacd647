import { isEtcdError } from '../../protocol/proto/errors.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { CallOptions, RpcCaller } from '../caller.js';
import { type ReadRange, scanKeys } from '../key-scan.js';
import { USUAL_LIMITS } from '../packer.js';
import { type RangePeriod, recentChanges } from '../recent-changes.js';
import { operation } from '../transactions.js';

/** The cost of a count is the number of keys that the server visits, plus this. */
const COUNT_COST = 100;
/** Limit of the cost of one transaction, and of a search. A search takes at most some seconds. */
const MAX_CALL_COST = 200_000;
const MAX_SEARCH_COST = 50_000_000;

/** The revision `after` is at least 1, and not compacted. */
export interface ChangeSearch extends RangePeriod {
  readonly caller: RpcCaller;
  readonly callOptions: () => CallOptions;
}

/** A revision at or after which the range has changed, or why there is none. */
export type SearchResult = number | 'unchanged' | 'too costly';

/**
 * Finds out whether a range has changed between two revisions. Unless a short watch tells that
 * (`recent-changes.ts`), it takes only reads of that range.
 *
 * If the last change includes a put, the key is still there with that revision. Otherwise the change
 * has only deleted keys, so the number of keys is lower than at the revision before. Keys that came
 * and went show only in the counts between, so the keys are counted at every revision.
 * @throws RpcError
 */
export async function searchChange(search: ChangeSearch): Promise<SearchResult> {
  const { caller, callOptions, range, after, revision } = search;
  const read: ReadRange = (request) => caller.call(SERVICES.kv.range, request, callOptions());
  const sample = await read({ ...range, revision, limit: 1 });
  const changes = await recentChanges(caller, callOptions(), search, sample);
  if (changes !== undefined) return [...changes.values()].at(-1)?.revision ?? 'unchanged';
  for await (const kvs of scanKeys(read, { ...range, revision })) {
    const written = kvs.find(({ modRevision }) => modRevision > after);
    if (written !== undefined) return written.modRevision;
  }
  const { count } = sample;
  const cost = COUNT_COST + count;
  const isCostly = (revision - after) * cost > MAX_SEARCH_COST;
  let step = Math.max(1, Math.min(USUAL_LIMITS.operations, Math.floor(MAX_CALL_COST / cost)));
  for (let next = after; next < revision;) {
    const success = Array.from({ length: Math.min(step, revision - next) }, (_, index) =>
      operation.range({ ...range, revision: next + index, countOnly: true }),
    );
    try {
      const { responses } = await caller.call(SERVICES.kv.txn, { success }, callOptions());
      for (const index of success.keys()) {
        const response = responses[index]?.response;
        next++;
        if (response?.$case !== 'responseRange' || response.value.count !== count) return next;
      }
      // The first count alone shows whether keys that existed before were deleted.
      if (isCostly) return 'too costly';
    } catch (error) {
      if (!isEtcdError(error, 'TooManyOps') || step === 1) throw error;
      step >>= 1;
    }
  }
  return 'unchanged';
}
