/**
 * The question behind `get` with `--from`, a time or a selection of Kubernetes objects. A running
 * cluster answers the request itself if it can. Otherwise the keys are read from the source, and
 * `range-parts.ts` makes the response that a server would give. `read.ts` explains questions.
 */
import { EMPTY_BYTES } from '../../base/bytes.js';
import { FROM_KEY_END } from '../../base/key-range.js';
import { type ReadRange, scanKeys } from '../../client/key-scan.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import {
  RangeRequest,
  type RangeResponse,
  RangeRequest_SortOrder as SortOrder,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { answerRange } from '../../protocol/proto/requests/range-answer.js';
import { limitOf, passesFilters, sortingOf } from '../../protocol/proto/requests/range-rules.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { Selection } from '../decoding/object-selector.js';
import { nothingSelected, requireKnownKinds } from '../decoding/selection-matches.js';
import { isJoined } from '../sources/abilities.js';
import { requireKnownKey } from '../sources/gaps.js';
import { selectedObjects, selectKeys } from '../sources/selected-objects.js';
import type { KeySource, SourceRange } from '../sources/source.js';
import { type SourceState, stateOf } from '../sources/source-diff.js';
import type { Moment } from '../sources/time/moment.js';
import { type TimeOptions, TimeReport } from '../sources/time/time-report.js';
import { type RangeBatches, rangeBatches, whole } from './range-parts.js';
import type { Question } from './read.js';
import { TimeDoubts } from './time-doubts.js';

/** The keys and values in one part of an answer. */
const PART_BYTES = 256 * 1024;

/** The calls to the source's cluster, if it has one. */
export interface RangeServer {
  header(): Promise<RangeResponse['header']>;
  /**
   * @param expectsCompaction whether the caller handles a compacted revision, so that no warning is
   *   due
   */
  range(request: RangeRequest, expectsCompaction: boolean): Promise<RangeResponse>;
}

interface RangeQuestionOptions extends Pick<TimeOptions, 'onNotice'> {
  readonly scope: SourceRange;
  readonly request: RangeRequest;
  /**
   * If set, these Kubernetes objects are read in place of the range in `request`, as far as their
   * keys begin with `prefix`.
   */
  readonly selection: Selection | undefined;
  readonly prefix: Buffer;
  /** Reads the keys as they were at this time (`--time`). */
  readonly moment: Moment | undefined;
  /** With `until`: keeps only the keys whose last change was in this period. */
  readonly since: Moment | undefined;
  readonly until: Moment | undefined;
  readonly decoding: DecodeOptions;
  readonly server: RangeServer;
}

/**
 * Consecutive keys of a response. Only the last part has its `count` and `more`. No part is empty,
 * unless it is the only one.
 */
export interface RangePart {
  readonly response: RangeResponse;
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

/** Asks what a server would answer to a range request. */
export function rangeQuestion(options: RangeQuestionOptions): Question<RangePart, void> {
  const { scope, selection, server } = options;
  return {
    scope,
    async *answer([source], report) {
      const doubts = new TimeDoubts();
      const request = await timedRequest(source, options, doubts);
      const isLive = source.kind === 'cluster';
      const header = isLive ? await server.header() : await headerOfFile(source);
      const served =
        isLive && !selection ? await serve(options, source, request, header) : undefined;
      const state = { source, revision: request.revision || (header?.revision ?? 0) };
      const batches = served ? whole(served) : batchesOf(state, request, options);
      // A cluster may compact the revision while a slow reader of the output holds up the listing.
      const partBytes = isLive ? Number.POSITIVE_INFINITY : PART_BYTES;
      for await (const part of inParts(served?.header ?? header, batches, partBytes)) {
        if (part.isFirst && !part.isLast) await source.holdStates?.();
        yield part;
        for (const keyValue of part.response.kvs) doubts.onListed(keyValue);
      }
      const asked = { range: scope, selection, decoding: options.decoding };
      for (const each of await doubts.shortfalls(source, asked)) report(each);
    },
  };
}

/** Joins batches to parts of at least `partBytes`. A part waits until it is known not to be the last. */
async function* inParts(
  header: RangeResponse['header'],
  batches: RangeBatches,
  partBytes: number,
): AsyncGenerator<RangePart> {
  let [kvs, bytes, isFirst] = [[] as KeyValue[], 0, true];
  for (let next = await batches.next(); ; next = await batches.next()) {
    if (next.done) {
      const { count, more } = next.value;
      return yield { response: { header, kvs, count, more }, isFirst, isLast: true };
    }
    for (const keyValue of next.value) {
      if (bytes >= partBytes) {
        yield { response: { header, kvs, count: 0, more: false }, isFirst, isLast: false };
        [kvs, bytes, isFirst] = [[], 0, false];
      }
      kvs.push(keyValue);
      bytes += keyValue.key.length + keyValue.value.length;
    }
  }
}

async function headerOfFile(source: KeySource): Promise<RangeResponse['header']> {
  return { clusterId: 0n, memberId: 0n, raftTerm: 0, revision: (await source.revisions()).current };
}

/**
 * Lets the cluster answer the request. Returns undefined if the cluster has compacted the revision,
 * but is joined with backups or a log, which may still have it.
 */
async function serve(
  { server, since, until }: RangeQuestionOptions,
  source: KeySource,
  request: RangeRequest,
  header: RangeResponse['header'],
): Promise<RangeResponse | undefined> {
  const read: ReadRange = (fields) => server.range(RangeRequest.create(fields), isJoined(source));
  // The filter that stands for a period would make etcd load the whole range at once.
  const isPaged = (since ?? until) && request.rangeEnd.length > 0 && !request.countOnly;
  try {
    if (!isPaged) return await read(request);
    const revision = request.revision || (header?.revision ?? 0);
    return { header, ...(await answerRange(pagedKeys(read, { ...request, revision }), request)) };
  } catch (error) {
    if (isJoined(source) && isEtcdError(error, 'Compacted')) return undefined;
    throw error;
  }
}

/** Yields all keys of a request's range. Only those that may be in the answer have their values. */
async function* pagedKeys(read: ReadRange, request: RangeRequest): AsyncGenerator<KeyValue> {
  const { key, rangeEnd, revision, serializable } = request;
  const passes = (each: KeyValue) => passesFilters(request, each.modRevision, each.createRevision);
  // One key beyond the limit shows that there are more.
  let missing = sortingOf(request) === 'key' ? limitOf(request) + 1 : Number.POSITIVE_INFINITY;
  for await (const kvs of scanKeys(read, { key, rangeEnd, revision, serializable })) {
    const [first, last] = [kvs.find(passes), kvs.findLast(passes)];
    if (first === undefined || last === undefined || missing <= 0) {
      yield* kvs;
      continue;
    }
    const part = { key: first.key, rangeEnd: Buffer.concat([last.key, FROM_KEY_END]) };
    const inKeyOrder = { sortOrder: 0, sortTarget: 0, limit: 0 } as const;
    const keysOnly = request.keysOnly && sortingOf(request) !== 'value';
    const found = await read({ ...request, ...part, ...inKeyOrder, keysOnly });
    missing -= found.kvs.length;
    yield* found.kvs;
    yield* kvs.filter((each) => !passes(each));
  }
}

/** Returns the request, with revisions in place of the times. */
async function timedRequest(
  source: KeySource,
  options: RangeQuestionOptions,
  { onEstimate }: TimeDoubts,
): Promise<RangeRequest> {
  const { moment, since, until, decoding, selection, onNotice } = options;
  const request = { ...options.request };
  if (!(moment ?? since ?? until)) return request;
  const how = { decoding, registryPrefix: selection?.registryPrefix, onNotice, onEstimate };
  const times = await TimeReport.of(source, how, moment, since, until);
  if (moment) request.revision = await times.actualState(source, moment);
  if (since) request.minModRevision = times.around(since, '--since').low + 1;
  if (until) request.maxModRevision = times.around(until, '--until').high;
  return request;
}

async function* batchesOf(
  state: SourceState,
  request: RangeRequest,
  options: RangeQuestionOptions,
): RangeBatches {
  const { source, revision } = state;
  // `stateOf` is called only because it throws if a file lacks the revision. A cluster is not
  // checked in advance, for two reasons. The read itself fails with etcd's own message. And if a
  // key has not changed since a compacted revision, its value at that revision can still be told.
  if (source.kind !== 'cluster') await stateOf(source, revision);
  if (options.selection !== undefined) {
    const objects = selectedKeys(state, request, options.selection, options);
    return yield* streamedRange(objects, request);
  }
  await requireKnownKey(source, { key: request.key, rangeEnd: request.rangeEnd }, revision);
  // Without an order, a server sorts only the first keys by name (`fetchLimitOf`). Here the limit
  // applies to the sorted whole.
  const sortOrder = request.sortOrder || SortOrder.ASCEND;
  return yield* rangeBatches(state, { ...request, sortOrder });
}

/** Applies the limit to keys that are in their final order. */
async function* streamedRange(keys: AsyncIterable<KeyValue>, request: RangeRequest): RangeBatches {
  const limit = request.countOnly ? 0 : limitOf(request);
  let count = 0;
  for await (const keyValue of keys) {
    if (++count > limit) continue;
    const { key } = keyValue;
    yield [
      request.keysOnly ? { ...keyValue, key: Buffer.from(key), value: EMPTY_BYTES } : keyValue,
    ];
  }
  return { count, more: !request.countOnly && count > limit };
}

async function* selectedKeys(
  state: SourceState,
  request: RangeRequest,
  selection: Selection,
  { prefix, decoding, onNotice }: RangeQuestionOptions,
): AsyncGenerator<KeyValue> {
  const { revision } = state;
  const keys = await selectKeys([state], selection, decoding);
  requireKnownKinds(keys);
  let isEmpty = true;
  for await (const { keyValue } of selectedObjects(state, keys)) {
    isEmpty = false;
    const hasPrefix = keyValue.key.subarray(0, prefix.length).equals(prefix);
    const { modRevision, createRevision } = keyValue;
    if (hasPrefix && passesFilters(request, modRevision, createRevision)) yield keyValue;
  }
  // As for a key that does not exist, the exit code is 0.
  if (isEmpty) onNotice?.(nothingSelected(keys.selector, `at revision ${revision}`).message);
}
