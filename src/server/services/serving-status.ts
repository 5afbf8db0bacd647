import type { Logger } from '../../base/logger.js';
import { HealthCheckResponse_ServingStatus } from '../../protocol/proto/gen/health/v1/health.js';

const { SERVING, NOT_SERVING } = HealthCheckResponse_ServingStatus;

/** The status that the health service reports for the whole server. */
export class ServingStatus {
  readonly #logger: Logger;
  readonly #listeners = new Set<() => void>();
  /** Number of {@link suspend} calls in progress. */
  #suspensions = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  get current(): HealthCheckResponse_ServingStatus {
    return this.#suspensions > 0 ? NOT_SERVING : SERVING;
  }

  /** Calls `listener` after each change. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Reports NOT_SERVING until the work is done, so that load balancers use other members. */
  async suspend(reason: string, work: () => Promise<void>): Promise<void> {
    const fields = { service: '' };
    if (this.#suspensions++ === 0) {
      const status = 'NOT_SERVING';
      this.#logger.warn('grpc service status changed', { ...fields, status, reason });
      this.#tell();
    }
    try {
      await work();
    } finally {
      if (--this.#suspensions === 0) {
        this.#logger.info('grpc service status changed', { ...fields, status: 'SERVING' });
        this.#tell();
      }
    }
  }

  #tell(): void {
    for (const listener of this.#listeners) listener();
  }
}
