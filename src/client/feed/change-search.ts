import { isEtcdError } from '../../protocol/proto/errors.js';
import type { CallOptions } from '../caller.js';
import type { Client } from '../client.js';
import { USUAL_LIMITS } from '../packer.js';
import { operation } from '../transactions.js';
import type { FeedRange } from './revision-feed.js';

/** The cost of a count is the number of keys that the server visits, plus this. */
const COUNT_COST = 100;
/** Limit of the cost of one transaction, and of a search. A search takes at most some seconds. */
const MAX_CALL_COST = 200_000;
const MAX_SEARCH_COST = 50_000_000;

export interface ChangeSearch {
  readonly kv: Pick<Client['kv'], 'range' | 'txn'>;
  readonly callOptions: () => CallOptions;
  readonly range: FeedRange;
  /** The search covers the revisions after this one, which is at least 1 and not compacted... */
  readonly after: number;
  /** ...up to and including this one. */
  readonly revision: number;
}

/** A revision at or after which the range has changed, or why there is none. */
export type SearchResult = number | 'unchanged' | 'too costly';

/**
 * Finds out whether a range has changed between two revisions, using only reads of that range.
 *
 * If the last change includes a put, the key is still there with that revision. Otherwise the change
 * has only deleted keys, so the number of keys is lower than at the revision before. Keys that came
 * and went show only in the counts between, so the keys are counted at every revision.
 * @throws RpcError
 */
export async function searchChange(search: ChangeSearch): Promise<SearchResult> {
  const { kv, callOptions, range, after, revision } = search;
  const { kvs, count } = await kv.range(
    { ...range, revision, minModRevision: after + 1, limit: 1, keysOnly: true },
    callOptions(),
  );
  if (kvs[0] !== undefined) return kvs[0].modRevision;
  const cost = COUNT_COST + count;
  const isCostly = (revision - after) * cost > MAX_SEARCH_COST;
  let step = Math.max(1, Math.min(USUAL_LIMITS.operations, Math.floor(MAX_CALL_COST / cost)));
  for (let next = after; next < revision; ) {
    const success = Array.from({ length: Math.min(step, revision - next) }, (_, index) =>
      operation.range({ ...range, revision: next + index, countOnly: true }),
    );
    try {
      const { responses } = await kv.txn({ success }, callOptions());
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
