import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { shownKey } from '../../base/shown-key.js';
import { type ReadRange, scanKeys } from '../../client/key-scan.js';
import type { Lessor } from '../../member/lease/lessor.js';
import { RangeRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { passesFilters } from '../../protocol/proto/requests/range-rules.js';
import type { FollowParts } from './follow-parts.js';
import { rangeFields } from './followed-keys.js';

/** Number of keys that a message names. */
const NAMED_KEYS = 10;

/** Counts changes, and keeps the first few of their keys for a message. */
export class NamedKeys {
  count = 0;
  readonly #keys = new Set<KeyText>();
  #hasMore = false;

  add(key: KeyText): void {
    this.count++;
    if (this.#keys.size < NAMED_KEYS) this.#keys.add(key);
    else this.#hasMore ||= !this.#keys.has(key);
  }

  get text(): string {
    const shown = [...this.#keys].map((key) => shownKey(keyBytes(key))).join(', ');
    return this.#hasMore ? `${shown} and more` : shown;
  }
}

/** Returns the first keys of some leases. */
export function keysOfLeases(lessor: Pick<Lessor, 'get'>, ids: Iterable<bigint>): NamedKeys {
  const named = new NamedKeys();
  for (const id of ids) {
    for (const key of lessor.get(id)?.keys ?? []) {
      named.add(key);
      if (named.count > NAMED_KEYS) return named;
    }
  }
  return named;
}

export type KeyFilter = Partial<
  Pick<RangeRequest, 'revision' | 'minModRevision' | 'maxModRevision'>
>;

/**
 * Names the first of the source's moved keys that pass a filter. If none does, `total` is the number
 * of all its moved keys.
 * @param named gets the names
 */
export async function movedKeysAtSource(
  { source, keys }: FollowParts,
  filter: KeyFilter,
  signal?: AbortSignal,
  named = new NamedKeys(),
): Promise<{ readonly total: number; readonly named: NamedKeys }> {
  const read: ReadRange = (request) => source.range(request, signal);
  const request = RangeRequest.create(filter);
  let total = 0;
  for (const range of keys.moved) {
    const found: KeyText[] = [];
    for await (const kvs of scanKeys(read, { ...rangeFields(range), revision: request.revision })) {
      total += kvs.length;
      for (const { key, modRevision, createRevision } of kvs) {
        if (passesFilters(request, modRevision, createRevision)) found.push(keyText(key));
      }
      if (found.length > NAMED_KEYS) break;
    }
    for (const key of found.slice(0, NAMED_KEYS + 1)) named.add(key);
  }
  return { total, named };
}
