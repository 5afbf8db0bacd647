/**
 * Answers a range request from a source as a server does, but in parts, so that an answer of any size
 * can be printed. Names and revisions decide which keys are in the answer, and only those are read with
 * their values.
 */
import type { RangeRequest, RangeResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { answerRange } from '../../protocol/proto/requests/range-answer.js';
import {
  hasFilters,
  limitOf,
  passesFilters,
  sortingOf,
} from '../../protocol/proto/requests/range-rules.js';
import { eachKey, keyPages, withValues } from '../sources/source.js';
import type { SourceState } from '../sources/source-diff.js';

/** The fields of a response that follow its keys. */
type RangeEnd = Pick<RangeResponse, 'count' | 'more'>;

/** The keys of a response in batches, which may be empty, and then its end. */
export type RangeBatches = AsyncGenerator<readonly KeyValue[], RangeEnd>;

/** The size of the first page. Those of files end earlier if their values are large. */
const FIRST_PAGE_KEYS = 100;

export async function* rangeBatches(state: SourceState, request: RangeRequest): RangeBatches {
  const { source, revision } = state;
  const range = { key: request.key, rangeEnd: request.rangeEnd };
  // A count of one key would not look in the places that a read of it does.
  if (range.rangeEnd.length === 0)
    return yield* whole(await answerRange(eachKey(source, { range, revision }), request));
  if (request.countOnly) return { count: await source.count(range, revision), more: false };
  return yield* (sortingOf(request) === 'key' ? inKeyOrder : sorted)(state, request);
}

/** Returns a response that is in memory as one batch. */
export async function* whole({ kvs, count, more }: Omit<RangeResponse, 'header'>): RangeBatches {
  yield kvs;
  return { count, more };
}

async function* inKeyOrder({ source, revision }: SourceState, request: RangeRequest): RangeBatches {
  const range = { key: request.key, rangeEnd: request.rangeEnd };
  const limit = limitOf(request);
  const readsLater = hasFilters(request) && !request.keysOnly;
  const keysOnly = request.keysOnly || readsLater;
  // One key beyond the limit shows that there are more.
  const firstPage = Math.min(FIRST_PAGE_KEYS, limit + 1);
  let [count, taken] = [0, 0];
  for await (const { keyValues } of keyPages(source, { range, revision, keysOnly, firstPage })) {
    count += keyValues.length;
    const passed = keyValues.filter(({ modRevision, createRevision }) =>
      passesFilters(request, modRevision, createRevision),
    );
    const kept = passed.slice(0, limit - taken);
    taken += kept.length;
    yield* readsLater ? withValues(source, kept, revision) : [kept];
    if (kept.length < passed.length)
      return { count: await source.count(range, revision), more: true };
  }
  return { count, more: false };
}

/** Sorts in memory: the names and revisions, and the values only if they decide the order. */
async function* sorted({ source, revision }: SourceState, request: RangeRequest): RangeBatches {
  const range = { key: request.key, rangeEnd: request.rangeEnd };
  const keysOnly = sortingOf(request) !== 'value';
  const answer = await answerRange(eachKey(source, { range, revision, keysOnly }), request);
  if (!keysOnly || request.keysOnly) return yield* whole(answer);
  yield* withValues(source, answer.kvs, revision);
  return answer;
}
