const MEBIBYTE = 2 ** 20;
/** Every queue has room for several requests of the largest default size. */
const MIN_QUEUE_BYTES = 16 * MEBIBYTE;
/** With more memory the queues do not grow, because a longer queue only adds waiting time. */
const AMPLE_MEMORY_BYTES = 4096 * MEBIBYTE;

/** The sizes at which the queues of a member are full, in bytes. */
export interface QueueLimits {
  /** The entries of the requests that wait until they are applied. */
  readonly proposalBytes: number;
  /** The keys and values that wait for a commit of the database. */
  readonly commitBytes: number;
  /** Each queue of messages to a peer, and the proposals of peers that wait for a leader. */
  readonly peerBytes: number;
}

/** @param memoryBytes the memory of the machine or container; default: ample */
export function queueLimits(memoryBytes: number = AMPLE_MEMORY_BYTES): QueueLimits {
  const part = (share: number): number =>
    Math.max(MIN_QUEUE_BYTES, Math.floor(share * Math.min(memoryBytes, AMPLE_MEMORY_BYTES)));
  return { proposalBytes: part(1 / 8), commitBytes: part(1 / 32), peerBytes: part(1 / 64) };
}
