import { nodeClock } from '../../base/platform/time/node-clock.js';
import { pause } from '../../base/platform/time/pause.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { Event_EventType } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { CallOptions } from '../caller.js';
import type { ConcurrencyClient } from './session.js';

/** Pause before a watch that the server has ended is started again. */
const REWATCH_MILLIS = 1000;

/** The key with which a lease holds a lock, or leads an election. */
export interface HeldKey {
  readonly key: Buffer;
  readonly createRevision: number;
}

/**
 * Returns the current revision if the key has existed without a break, and otherwise undefined.
 * @throws RpcError
 */
export async function heldAt(
  client: ConcurrencyClient,
  { key, createRevision }: HeldKey,
  options: CallOptions = {},
): Promise<number | undefined> {
  const { header, kvs } = await client.kv.range({ key }, options);
  return kvs[0]?.createRevision === createRevision ? (header?.revision ?? 0) : undefined;
}

/**
 * Resolves with true as soon as the key is deleted, which can happen while its lease lives, and
 * with false when the signal is aborted.
 * @param seenRevision a revision at which the key exists
 */
export async function isLostBefore(
  signal: AbortSignal,
  client: ConcurrencyClient,
  held: HeldKey,
  seenRevision: number,
): Promise<boolean> {
  for (let seen: number | undefined = seenRevision; seen !== undefined;) {
    try {
      const updates = client.watch.watch({ key: held.key, startRevision: seen + 1 }, { signal });
      for await (const { events } of updates) {
        if (events.some(({ type }) => type === Event_EventType.DELETE)) return true;
      }
      await pause(REWATCH_MILLIS, { clock: nodeClock, signal });
      if (!signal.aborted) seen = await heldAt(client, held, { signal });
    } catch (error) {
      // A cluster that stays out of reach ends the lease, which the session notices.
      if (!(error instanceof RpcError) && !signal.aborted) throw error;
      await pause(REWATCH_MILLIS, { clock: nodeClock, signal });
    }
    if (signal.aborted) return false;
  }
  return true;
}
