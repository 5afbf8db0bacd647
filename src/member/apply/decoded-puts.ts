import { DecodeError } from '../../protocol/proto/decode-error.js';
import { PutRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  beginsWithPut,
  decodeInternalRaftRequest,
  type InternalRequest,
} from '../../protocol/proto/hot/internal-request.js';
import { type Entry, EntryType } from '../../raft/types.js';

export interface DecodedPut {
  readonly entry: Entry;
  readonly logged: InternalRequest;
  readonly request: PutRequest;
}

/**
 * The next puts of the log, decoded before their turn so that their keys can be looked up together.
 */
export class DecodedPuts {
  #puts: DecodedPut[] = [];
  #next = 0;

  /** Decodes up to `limit` entries from `start` on, until one is not a put. Returns the puts. */
  decode(entries: readonly Entry[], start: number, limit: number): PutRequest[] {
    const requests: PutRequest[] = [];
    this.#puts = [];
    this.#next = 0;
    for (let at = start; at < entries.length && requests.length < limit; at++) {
      const put = decodePut(entries[at] as Entry);
      if (put === undefined) break;
      this.#puts.push(put);
      requests.push(put.request);
    }
    return requests;
  }

  /** Takes the next put if it was decoded from `entry`. */
  take(entry: Entry): DecodedPut | undefined {
    const put = this.#next < this.#puts.length ? this.#puts[this.#next] : undefined;
    if (put?.entry !== entry) return undefined;
    if (++this.#next === this.#puts.length) this.#puts = [];
    return put;
  }
}

function decodePut(entry: Entry): DecodedPut | undefined {
  if (entry.type !== EntryType.Normal || !beginsWithPut(entry.data)) return undefined;
  try {
    const logged = decodeInternalRaftRequest(entry.data);
    return { entry, logged, request: PutRequest.decode(logged.request) };
  } catch (error) {
    // The entries before it must still be applied. It is decoded again, and fails, in its own turn.
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
