import { CallContext } from '../../../client/call-context.js';
import type { TransportCall } from '../../../client/transport/transport.js';
import type { RpcMethod, ServerStream } from '../../../protocol/grpc/transport.js';
import type { RpcDefinition } from '../../../protocol/proto/services.js';
import { callOptions, type Upstream } from '../cluster/upstream.js';

type AnyMethod = Pick<RpcDefinition<never, never>, 'path' | 'kind'>;

/** Creates methods that forward requests and responses unchanged. */
export function forwardedMethods(
  upstream: Upstream,
  definitions: readonly AnyMethod[],
): RpcMethod[] {
  return definitions.map(({ path, kind }): RpcMethod => {
    if (kind === 'unary') {
      return { path, kind, handle: (request, context) => upstream.call(path, request, context) };
    }
    return { path, kind, handle: (stream) => forwardStream(upstream, path, stream) };
  });
}

/** Forwards a request and streams its responses back, only as fast as the client reads them. */
function forwardStream(upstream: Upstream, path: string, stream: ServerStream): void {
  const { caller } = upstream.identityOf(stream);
  const options = callOptions(stream.context);
  const context = new CallContext(caller.clock, options);
  let call: TransportCall | undefined;
  let isOver = false;
  stream.onClose(() => {
    isOver = true;
    context.dispose();
    call?.cancel();
  });
  stream.onDrain(() => call?.resume());
  const listener = {
    onMessage: (response: Buffer) => {
      if (!stream.send(response)) call?.pause();
    },
    onClose: (error: unknown) => stream.end(error),
  };
  let hasRequest = false;
  stream.onMessage((request) => {
    if (hasRequest) return;
    hasRequest = true;
    caller.openCall(path, options, context, listener).then(
      (opened) => {
        call = opened;
        if (isOver) {
          opened.cancel();
          return;
        }
        opened.send(request);
        opened.halfClose();
      },
      (error: unknown) => stream.end(error),
    );
  });
}
