import type { ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type { CallContext, CallMetadata } from '../../protocol/grpc/transport.js';

/**
 * The call context that is passed to the handler. It records which user the service identifies as
 * the caller.
 */
export class AuditedCall implements CallContext {
  readonly started: number;
  username = '';
  readonly #inner: CallContext;

  /** @param started start time on the monotonic clock, ms */
  constructor(inner: CallContext, started: number) {
    this.#inner = inner;
    this.started = started;
  }

  get method(): string {
    return this.#inner.method;
  }

  get metadata(): CallMetadata {
    return this.#inner.metadata;
  }

  get peer(): string {
    return this.#inner.peer;
  }

  get account(): ClientAccount | undefined {
    return this.#inner.account;
  }

  get local(): string | undefined {
    return this.#inner.local;
  }

  get commonName(): string | undefined {
    return this.#inner.commonName;
  }

  get deadlineMillis(): number | undefined {
    return this.#inner.deadlineMillis;
  }

  get signal(): AbortSignal {
    return this.#inner.signal;
  }

  identified(username: string): void {
    this.username = username;
  }
}
