import { DecodeError } from '../../../protocol/proto/decode-error.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { decodeInternalRaftRequest } from '../../../protocol/proto/hot/internal-request.js';

// A request id consists of 16 bits for the member, 40 bits of milliseconds, and an 8-bit counter.
const COUNTER_BITS = 8n;
const COUNTER_MASK = 0xffn;
const MEMBER_SHIFT = 48n;
/** Maximum number of requests that a member gets in a millisecond, on average. */
const MAX_PER_MILLISECOND = 16;

/**
 * Detects whether the request ids in a log contain the times of the requests, which `wal replay`
 * needs to send them at their original pace. In etcdkit they do, and the counter in the id restarts
 * every millisecond. In etcd, the ids contain the time at which the member started, and the counter
 * overflows into the bits of that time.
 */
export class RequestTimes {
  readonly #last = new Map<bigint, bigint>();
  #restarted = 0;
  #continued = 0;

  add(id: bigint): void {
    if (id === 0n) return;
    const member = id >> MEMBER_SHIFT;
    const last = this.#last.get(member);
    this.#last.set(member, id);
    if (last === undefined) return;
    const isSameMillisecond = id >> COUNTER_BITS === last >> COUNTER_BITS;
    if (!isSameMillisecond && (id & COUNTER_MASK) === 1n) this.#restarted += 1;
    else this.#continued += 1;
  }

  /** Whether most of the ids seen so far contain times. */
  get areKnown(): boolean {
    // Even in etcdkit, only the first request of each millisecond restarts the counter. So one
    // restart outweighs as many ids without a restart as a busy member gets in a millisecond.
    return this.#restarted * MAX_PER_MILLISECOND > this.#continued;
  }
}

/**
 * Returns whether the entries of a log record when their requests were sent.
 * @param read passes all entries to a function
 */
export async function logHasTimes(
  read: (take: (entry: EntryFields) => void) => Promise<void>,
): Promise<boolean> {
  const times = new RequestTimes();
  await read(({ type, data }) => {
    if (type !== 0) return;
    try {
      times.add(decodeInternalRaftRequest(data).id);
    } catch (error) {
      // An entry that does not decode is a request to etcd's old v2 store, and is skipped.
      if (!(error instanceof DecodeError)) throw error;
    }
  });
  return times.areKnown;
}
