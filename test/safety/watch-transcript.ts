import { expect } from 'vitest';
import type { WatchResponse } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';

const ALL_WATCHERS = -1n;

interface Watched {
  /** The number of the next event that it must get. */
  next: number;
  isCanceled: boolean;
}

/**
 * Checks each response of a stream whose watchers all watch every change. The server must number them
 * from 0, in the order of their requests.
 */
export class WatchTranscript {
  /** The revision and key of each event that the test has caused, in order. */
  readonly changes: { readonly revision: number; readonly key: string }[] = [];
  /** How often each kind of response has come, so that a test can require them. */
  readonly counts = { fragments: 0, periodic: 0, requested: 0, canceled: 0 };
  readonly #starts: number[] = [];
  readonly #watchers = new Map<bigint, Watched>();
  /** The watcher whose response goes on in the next fragment. */
  #unfinished: bigint | undefined;

  /** Notes the request for a watcher, and returns its id. */
  request(startRevision: number): bigint {
    return BigInt(this.#starts.push(startRevision) - 1);
  }

  /** Whether each watcher was created, and is cancelled or has all changes. */
  get isComplete(): boolean {
    const watchers = [...this.#watchers.values()];
    return (
      watchers.length === this.#starts.length &&
      watchers.every(({ next, isCanceled }) => isCanceled || next === this.changes.length)
    );
  }

  take(response: WatchResponse): void {
    const { watchId, created, canceled, events, fragment } = response;
    const revision = response.header?.revision ?? 0;
    if (this.#unfinished !== undefined) {
      expect([watchId, events.length > 0], 'the next fragment').toEqual([this.#unfinished, true]);
    }
    this.#unfinished = fragment ? watchId : undefined;
    if (created) {
      const start = this.#starts[Number(watchId)] || revision + 1;
      const next = this.changes.filter((change) => change.revision < start).length;
      this.#watchers.set(watchId, { next, isCanceled: false });
    } else if (watchId === ALL_WATCHERS) {
      this.counts.requested++;
      for (const each of this.#watchers.values()) this.#expectAllUpTo(revision, each);
    } else {
      const watcher = this.#watchers.get(watchId) ?? expect.fail('a response precedes "created"');
      expect(watcher.isCanceled, 'a response follows "canceled"').toBe(false);
      watcher.isCanceled = canceled;
      if (canceled) this.counts.canceled++;
      else if (events.length > 0) this.#takeEvents(response, watcher);
      else {
        this.counts.periodic++;
        this.#expectAllUpTo(revision, watcher);
      }
    }
  }

  #takeEvents({ header, events, fragment }: WatchResponse, watcher: Watched): void {
    const got = events.map(({ kv }) => `${kv?.modRevision} ${kv?.key}`);
    const due = this.changes.slice(watcher.next, watcher.next + events.length);
    expect(got.join(), 'the events').toBe(due.map((at) => `${at.revision} ${at.key}`).join());
    watcher.next += events.length;
    const last = due.at(-1)?.revision ?? 0;
    expect(header?.revision, 'the header of events').toBeGreaterThanOrEqual(last);
    if (fragment) this.counts.fragments++;
    else this.#expectAllUpTo(last, watcher);
  }

  /** A client resumes after the revision that it was told, so it would never get a missing event. */
  #expectAllUpTo(revision: number, { next, isCanceled }: Watched): void {
    if (isCanceled) return;
    const missing = this.changes[next]?.revision ?? Number.POSITIVE_INFINITY;
    expect(missing, 'the revision of the first event that is still due').toBeGreaterThan(revision);
  }
}
