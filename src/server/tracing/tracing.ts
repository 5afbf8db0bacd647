import type { RpcObserver } from '../../protocol/grpc/rpc-observer.js';
import type { RpcMethod } from '../../protocol/grpc/transport.js';

/** Sends traces of the requests to a collector. */
export interface Tracing {
  /**
   * Wraps an observer to add a span for each traced call. The wrapped observer's `started` must not
   * return negative numbers, because the wrapper uses them to identify traced calls.
   */
  observe(observer: RpcObserver): RpcObserver;
  /** Wraps methods so that spans created by their handlers become children of the call's span. */
  traceCalls(methods: readonly RpcMethod[]): RpcMethod[];
  /** Wraps methods so that their requests get the same spans as in etcd. */
  traceRequests(methods: readonly RpcMethod[]): RpcMethod[];
  /** Records the start and the result of a proposal in the span of its request. */
  readonly onProposed: (result: Promise<unknown>) => void;
  /** Sends the remaining spans; gives up after a few seconds if the collector does not answer. */
  close(): Promise<void>;
}
