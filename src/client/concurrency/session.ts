import { DEFAULT_SESSION_TTL_SECONDS } from '../../protocol/recipes/contender.js';
import type { CallOptions } from '../caller.js';
import type { Client } from '../client.js';
import { LeaseLostError } from '../errors.js';

export { DEFAULT_SESSION_TTL_SECONDS };

/** The parts of a client that locks and elections use. */
export type ConcurrencyClient = Pick<Client, 'kv' | 'lease' | 'watch'>;

/**
 * `lost`: the lease has expired or was revoked by others, or the client was closed. `closed`: the
 * session itself has stopped renewing the lease.
 */
export type SessionState = 'alive' | 'lost' | 'closed';

/**
 * A lease that is kept alive. Keys attached to it are deleted when the lease expires or is revoked.
 */
export class Session {
  readonly client: ConcurrencyClient;
  readonly lease: bigint;
  /**
   * Aborted when the lease is lost, with a {@link LeaseLostError} as the reason, or when this session
   * no longer keeps the lease alive.
   */
  readonly lost: AbortSignal;
  readonly #responses: AsyncIterableIterator<unknown>;
  #state: SessionState = 'alive';

  private constructor(client: ConcurrencyClient, lease: bigint) {
    this.client = client;
    this.lease = lease;
    const lost = new AbortController();
    this.lost = lost.signal;
    this.#responses = client.lease.keepAlive(lease);
    const onEnd = (): void => {
      if (this.#state === 'alive') this.#state = 'lost';
      lost.abort(this.#state === 'lost' ? new LeaseLostError(lease) : undefined);
    };
    drain(this.#responses).then(onEnd, onEnd);
  }

  get state(): SessionState {
    return this.#state;
  }

  /** Grants a lease of `ttlSeconds` (60 if that is not positive) and keeps it alive. */
  static async open(
    client: ConcurrencyClient,
    ttlSeconds: number = DEFAULT_SESSION_TTL_SECONDS,
    options?: CallOptions,
  ): Promise<Session> {
    const TTL = ttlSeconds > 0 ? ttlSeconds : DEFAULT_SESSION_TTL_SECONDS;
    const { ID } = await client.lease.grant({ TTL }, options);
    return new Session(client, ID);
  }

  /** Stops keeping the lease alive, so that it expires. */
  async orphan(): Promise<void> {
    if (this.#state === 'alive') this.#state = 'closed';
    await this.#responses.return?.();
  }

  /** Stops keeping the lease alive and revokes it. */
  async close(options?: CallOptions): Promise<void> {
    await this.orphan();
    await this.client.lease.revoke(this.lease, options);
  }

  /** Closes the session at the end of the block that declares it with `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#state === 'alive') await this.close();
  }
}

async function drain(responses: AsyncIterable<unknown>): Promise<void> {
  for await (const _response of responses) {
    // The answers are not needed: only the end of the iteration matters.
  }
}
