import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';

/** Maximum number of leases whose TTL is remembered. */
const MAX_REMEMBERED = 10_000;
/** Maximum number of concurrent calls to the cluster. */
const MAX_CALLS = 32;

/**
 * Reads the TTLs of leases from the cluster, and remembers them. The backup follower needs them to
 * store a key's lease, because a watch shows only the lease's id.
 */
export class LeaseTimes {
  readonly #client: Pick<Client, 'lease'>;
  readonly #callOptions: () => CallOptions;
  readonly #seconds = new Map<bigint, number>();

  constructor(client: Pick<Client, 'lease'>, callOptions: () => CallOptions) {
    this.#client = client;
    this.#callOptions = callOptions;
  }

  /**
   * Returns the TTLs in seconds. Leases that no longer exist are omitted.
   * @throws RpcError
   */
  async read(leases: ReadonlySet<bigint>): Promise<ReadonlyMap<bigint, number>> {
    const found = new Map<bigint, number>();
    const unknown: bigint[] = [];
    for (const id of leases) {
      const seconds = this.#seconds.get(id);
      if (seconds === undefined) unknown.push(id);
      else found.set(id, seconds);
    }
    const rest = unknown.values();
    const askForRest = async (): Promise<void> => {
      for (const id of rest) {
        const answer = await this.#client.lease.timeToLive({ ID: id }, this.#callOptions());
        if (answer.TTL >= 0) found.set(id, answer.grantedTTL);
      }
    };
    await Promise.all(Array.from({ length: Math.min(MAX_CALLS, unknown.length) }, askForRest));
    for (const id of unknown) this.#remember(id, found.get(id));
    return found;
  }

  #remember(id: bigint, seconds: number | undefined): void {
    if (seconds === undefined) return;
    this.#seconds.set(id, seconds);
    const [oldest] = this.#seconds.keys();
    if (this.#seconds.size > MAX_REMEMBERED && oldest !== undefined) this.#seconds.delete(oldest);
  }
}
