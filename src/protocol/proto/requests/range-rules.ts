import {
  type RangeRequest,
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../gen/etcdserverpb/rpc.js';
import type { WithOnly } from './with-only.js';

/*
 * The filters, the order and the limit of a range request (etcd: server/etcdserver/txn/range.go).
 * The server, the proxy and the readers of files hold keys in different forms, but all take the
 * same steps: read up to `fetchLimitOf` keys in key order, keep those that pass the filters, sort
 * them, and return the first `limitOf`. No function here allocates, because each read calls them.
 */

/** The fields that say which keys are read, and from which state. */
type SourceField = 'key' | 'rangeEnd' | 'revision' | 'serializable';
type FilterField = `${'min' | 'max'}${'Mod' | 'Create'}Revision`;
type ResponseField = 'sortTarget' | 'sortOrder' | 'limit' | 'keysOnly' | 'countOnly';

/** A new field that changes the response must also make {@link isPlainRange} false. */
type KnownRange = WithOnly<RangeRequest, SourceField | FilterField | ResponseField>;

/** Whether the response contains the complete rows in key order, up to the limit. */
export function isPlainRange(request: KnownRange): boolean {
  return (
    !request.countOnly && !request.keysOnly && sortingOf(request) === 'key' && !hasFilters(request)
  );
}

/** Returns the maximum number of keys in the response, which may be infinite. */
export function limitOf({ limit }: KnownRange): number {
  return limit > 0 ? limit : Number.POSITIVE_INFINITY;
}

/**
 * Returns how many keys to read in key order before sorting, which may be infinite. The one key
 * beyond the limit determines `more`. With sort order NONE, etcd stops there even if the request
 * has a sort target. So limit 1 with target CREATE returns the older of the first two keys by name.
 */
export function fetchLimitOf(request: KnownRange): number {
  if (request.countOnly) return 0;
  const needsAll = !hasDefaultOrder(request) || hasFilters(request);
  return needsAll ? Number.POSITIVE_INFINITY : limitOf(request) + 1;
}

/** Whether the request has no sort order or the default order, ascending by key. */
export function hasDefaultOrder(request: KnownRange): boolean {
  return request.sortOrder === SortOrder.NONE || sortingOf(request) === 'key';
}

export function hasFilters(request: KnownRange): boolean {
  return (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  );
}

/** Whether the revisions of a key are within the request's bounds. A bound of 0 means none. */
export function passesFilters(request: KnownRange, modified: number, created: number): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request;
  return (
    (maxModRevision === 0 || modified <= maxModRevision) &&
    (minModRevision === 0 || modified >= minModRevision) &&
    (maxCreateRevision === 0 || created <= maxCreateRevision) &&
    (minCreateRevision === 0 || created >= minCreateRevision)
  );
}

/**
 * Says how the keys are sorted: by name, by ascending {@link rankOf}, or by value in the direction
 * of {@link signOf}. Keys with the same rank or value stay in key order.
 */
export function sortingOf(request: KnownRange): 'key' | 'reverse-key' | 'rank' | 'value' {
  switch (request.sortTarget) {
    case SortTarget.VERSION:
    case SortTarget.CREATE:
    case SortTarget.MOD:
      return 'rank';
    case SortTarget.VALUE:
      return 'value';
    default:
      request.sortTarget satisfies typeof SortTarget.KEY;
      return signOf(request) < 0 ? 'reverse-key' : 'key';
  }
}

/** Returns the factor that turns an ascending comparison into the requested one. */
export function signOf({ sortOrder }: KnownRange): 1 | -1 {
  return sortOrder === SortOrder.DESCEND ? -1 : 1;
}

/** Returns the number by which a key is sorted if the order is `rank`. */
export function rankOf(
  request: KnownRange,
  modified: number,
  created: number,
  version: number,
): number {
  const { sortTarget } = request;
  if (sortTarget === SortTarget.VERSION) return signOf(request) * version;
  return signOf(request) * (sortTarget === SortTarget.CREATE ? created : modified);
}
