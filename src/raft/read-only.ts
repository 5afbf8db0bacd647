import { RaftInvariantError } from './errors.js';
import type { JointConfig } from './quorum/joint.js';
import type { Message } from './types.js';

/** A read request, and the index at which it can be answered once the leadership is confirmed. */
export interface PendingRead {
  readonly request: Message;
  readonly index: number;
}

/**
 * Read requests that wait until a quorum confirms the leadership, in order of arrival. Each
 * heartbeat contains the sequence number of the newest request as a token, so one response also
 * counts for all earlier requests. The caller limits the length of the queue.
 */
export class ReadOnlyQueue {
  #confirmed = 0;
  #unconfirmed: PendingRead[] = [];
  readonly #acked = new Map<bigint, number>();

  /** Number of waiting requests. */
  get length(): number {
    return this.#unconfirmed.length;
  }

  add(index: number, request: Message): void {
    this.#unconfirmed.push({ request, index });
  }

  /**
   * Returns the token for heartbeats (8 bytes, little-endian), or undefined if no request is
   * waiting.
   */
  token(): Buffer | undefined {
    if (this.#unconfirmed.length === 0) return undefined;
    const token = Buffer.alloc(8);
    token.writeBigUInt64LE(BigInt(this.#confirmed + this.#unconfirmed.length));
    return token;
  }

  /** Records that a member has returned `token`. */
  acknowledge(id: bigint, token: Buffer): void {
    if (token.length < 8) {
      throw new RaftInvariantError(`read-index token of ${token.length} bytes, want 8`);
    }
    const ordinal = Number(token.readBigUInt64LE(0));
    this.#acked.set(id, Math.max(this.#acked.get(id) ?? 0, ordinal));
  }

  /** Removes and returns the requests that a quorum has confirmed, oldest first. */
  takeConfirmed(voters: JointConfig): readonly PendingRead[] {
    const ordinal = voters.committedIndex((id) => this.#acked.get(id));
    const count = Math.min(ordinal - this.#confirmed, this.#unconfirmed.length);
    if (count <= 0) return [];
    this.#confirmed += count;
    return this.#unconfirmed.splice(0, count);
  }
}
