import { onTestFinished } from 'vitest';
import { keyText } from '../../../src/base/bytes.js';
import type { EventList } from '../../../src/member/watch/event-encoding.js';
import { WatchHub, type WatchHubOptions } from '../../../src/member/watch/watch-hub.js';
import type { WatchMessage, WatchStream } from '../../../src/member/watch/watch-stream.js';
import type { WatcherOptions } from '../../../src/member/watch/watcher-options.js';
import { WatchResponse } from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import {
  type Event,
  Event_EventType as EventType,
  KeyValue,
} from '../../../src/protocol/proto/gen/mvccpb/kv.js';
import type { MvccStore } from '../../../src/storage/mvcc/store.js';
import { openTestStore } from '../../storage/mvcc/support.js';
import { ManualClock } from '../../support/manual-clock.js';

export interface TestHub {
  readonly store: MvccStore;
  readonly hub: WatchHub;
  /** Runs all work that the hub has deferred. */
  settle(): void;
}

/** Creates a hub with an in-memory store. Both are closed when the running test ends. */
export async function openTestHub(
  options: Partial<Pick<WatchHubOptions, 'catchUpRevisions'>> = {},
): Promise<TestHub> {
  const { store, close } = await openTestStore();
  const clock = new ManualClock();
  const hub = new WatchHub({ history: store, clock, ...options });
  store.setChangeListener((change) => hub.notify(change));
  onTestFinished(async () => {
    hub.close();
    await close();
  });
  return { store, hub, settle: () => clock.advance(0) };
}

export type Watched = Partial<Omit<WatcherOptions, 'key' | 'range'>> & {
  readonly id?: bigint;
  /** End of the range; `\0` means all keys from `key` on. */
  readonly end?: string;
};

/** Creates a watcher in the same way as the watch service does. */
export function watch(stream: WatchStream, key: string, options: Watched = {}): void {
  const { id = 0n, end, ...rest } = options;
  stream.create(id, {
    key: keyText(Buffer.from(key, 'latin1')),
    range: end === undefined ? 'key' : { end: end === '\0' ? undefined : end },
    startRevision: 0,
    excludesPuts: false,
    excludesDeletes: false,
    wantsPreviousValues: false,
    wantsFragments: false,
    wantsProgress: false,
    ...rest,
  });
}

export function eventsOf({ encoded }: EventList): Event[] {
  return WatchResponse.decode(encoded).events;
}

/**
 * Formats an event as `PUT key=value@revision` or `DELETE key@revision`, with ` was value` for a
 * previous value.
 */
export function showEvent({ type, kv = KeyValue.create(), prevKv }: Event): string {
  const { key, value, modRevision } = kv;
  const was = prevKv === undefined ? '' : ` was ${prevKv.value}`;
  if (type === EventType.DELETE) return `DELETE ${key}@${modRevision}${was}`;
  return `PUT ${key}=${value}@${modRevision}${was}`;
}

/**
 * Removes all responses from a stream. Returns one line per response, with its kind, watcher,
 * header revision and events.
 */
export function drain(stream: WatchStream): string[] {
  const lines: string[] = [];
  for (let message = stream.take(); message !== undefined; message = stream.take()) {
    lines.push(showMessage(message));
  }
  return lines;
}

function showMessage(message: WatchMessage): string {
  const { watchId, revision, created, canceled, compactRevision, cancelReason, events } = message;
  const parts = [
    ...(created ? ['created'] : []),
    ...(canceled ? ['canceled'] : []),
    `#${watchId}`,
    `r=${revision}`,
    ...(compactRevision === 0 ? [] : [`compacted=${compactRevision}`]),
    ...(cancelReason === '' ? [] : [`(${cancelReason})`]),
    ...eventsOf(events).map(showEvent),
  ];
  return parts.join(' ');
}
