import type { CallContext, RpcMethod, ServerStream } from '../../protocol/grpc/transport.js';

/**
 * Keeps track of open streams, which may never end by themselves. The server ends all of them when
 * it stops. When the member has no leader, the server ends the streams that require one. An error
 * with code Unavailable makes clients continue on another member at once.
 */
export class OpenStreams {
  readonly #streams = new Set<ServerStream>();
  readonly #concerns: (context: CallContext) => boolean;
  /** The error for new streams once the server stops. */
  #closed: { readonly error: unknown } | undefined;

  /** @param concerns selects the streams to track; all by default */
  constructor(concerns: (context: CallContext) => boolean = () => true) {
    this.#concerns = concerns;
  }

  /** Wraps methods so that their streams are tracked. */
  track(methods: readonly RpcMethod[]): RpcMethod[] {
    return methods.map((method) => {
      if (method.kind === 'unary') return method;
      return {
        ...method,
        handle: (stream: ServerStream) => {
          if (!this.#concerns(stream.context)) {
            method.handle(stream);
            return;
          }
          if (this.#closed !== undefined) {
            stream.end(this.#closed.error);
            return;
          }
          this.#streams.add(stream);
          // Add the listener before calling the handler: if the handler throws, the stream ends at
          // once.
          stream.onClose(() => this.#streams.delete(stream));
          method.handle(stream);
        },
      };
    });
  }

  endAll(error: unknown): void {
    for (const stream of this.#streams) stream.end(error);
  }

  /** Ends all open streams, and any stream that is opened later. */
  close(error: unknown): void {
    this.#closed = { error };
    this.endAll(error);
  }
}
