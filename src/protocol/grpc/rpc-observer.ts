import type { GrpcCode } from '../proto/errors.js';
import type { CallContext, MethodKind, RpcMethod } from './transport.js';

/**
 * Observes the calls of one method, for metrics and traces. `received` and `sent` run for every
 * message and must not allocate. No method may throw.
 */
export interface MethodObserver {
  /**
   * Called when a call starts. The returned number, for example the start time, is passed to {@link
   * handled}.
   */
  started(context: CallContext): number;
  /** Called when a request message of `bytes` bytes has arrived. */
  received(bytes: number): void;
  /**
   * Called when response messages were passed to the connection.
   * @param bytes their total size
   * @param messages their number; default 1
   */
  sent(bytes: number, messages?: number): void;
  /** Called once when the call has ended. */
  handled(code: GrpcCode, started: number): void;
}

/** Creates the observer of each served method when the transport is built. */
export interface RpcObserver {
  observeMethod(path: string, kind: MethodKind): MethodObserver;
}

const silentMethod: MethodObserver = {
  started: () => 0,
  received: () => {},
  sent: () => {},
  handled: () => {},
};

/** An observer that does nothing. */
export const silentRpcObserver: RpcObserver = { observeMethod: () => silentMethod };

/**
 * A check that runs before the handler: when the request of a unary call has arrived, or when a
 * stream is opened. If it throws, the call is refused with the status of the error.
 */
export type RpcCheck = (context: CallContext) => void;

export interface ServedMethod {
  readonly method: RpcMethod;
  readonly observer: MethodObserver;
}
