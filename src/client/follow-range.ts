import type { Event, KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';
import type { Client } from './client.js';
import { CompactedError, RollbackError } from './errors.js';
import { RevisionFeed } from './feed/revision-feed.js';
import { type BytesInput, bytesOf } from './request-fields.js';
import { newestOf } from './seen-history.js';
import type { WatchBounds } from './watcher.js';

/** The keys of a range at a revision, or what has changed since the last update. */
export type RangeUpdate =
  | { readonly type: 'keys'; readonly revision: number; readonly kvs: readonly KeyValue[] }
  | { readonly type: 'events'; readonly revision: number; readonly events: readonly Event[] };

/**
 * Yields all keys of a range, then each change. If changes were compacted before they arrived, for
 * example after a long interruption, or if the cluster was restored or replaced, yields all keys
 * again. Ends when `options.signal` is aborted or the client is closed.
 * @throws RpcError if the keys cannot be read or watched
 */
export async function* followRange(
  client: Pick<Client, 'kv' | 'watch'>,
  { key, rangeEnd = '' }: { readonly key: BytesInput; readonly rangeEnd?: BytesInput },
  options: WatchBounds = {},
): AsyncGenerator<RangeUpdate, void> {
  const range = { key: bytesOf(key), rangeEnd: bytesOf(rangeEnd) };
  for (;;) {
    const response = await client.kv.range(range, options).catch((error: unknown) => {
      if (options.signal?.aborted !== true) throw error;
      return undefined;
    });
    if (response === undefined) return;
    const { header, kvs } = response;
    const revision = header?.revision ?? 0;
    const newest = newestOf(kvs);
    const read = { header, count: response.count, kvs: newest === undefined ? [] : [newest] };
    yield { type: 'keys', revision, kvs };
    const feed = new RevisionFeed(client.watch, { ...options, range, after: revision, read });
    try {
      for await (const revisions of feed) {
        const events = revisions.flatMap((each) => each.events);
        yield { type: 'events', revision: revisions.at(-1)?.revision ?? revision, events };
      }
      return;
    } catch (error) {
      if (!(error instanceof CompactedError || error instanceof RollbackError)) throw error;
    }
  }
}
